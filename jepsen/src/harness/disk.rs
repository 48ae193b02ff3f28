//! A file system for each node that supports simulated power cuts: ext4 on an in-memory image.
//!
//! As with real power loss, all unsynced writes are lost. Processes are frozen first, so that none can see
//! an I/O error and react to it. A drive that acknowledges a flush without performing it is not modeled.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::command::run;
use super::{isolation, system};
use crate::random::Random;

/// Size of a disk image. The file is sparse, so only written blocks take memory.
const IMAGE_MIB: u64 = 640;

/// Space that the file system may need for the metadata of a preallocation.
const RESERVATION_MIB: u64 = 4;

/// A mounted file system.
#[derive(Debug)]
pub struct Disk {
    /// The loop device's backing file.
    pub image: PathBuf,
    /// The directory at which the file system is mounted.
    pub mount: PathBuf,
    /// The loop device, while the file system is mounted.
    device: String,
}

impl Disk {
    /// Creates, formats and mounts an image.
    ///
    /// # Errors
    /// The image can't be created, formatted or mounted.
    pub fn create(name: &str) -> Result<Self> {
        let root = Path::new(isolation::MOUNT_ROOT);
        let image = root.join(format!("{name}.img"));
        let file = File::create(&image).context("create a disk image")?;
        file.set_len(IMAGE_MIB << 20).context("resize a disk image")?;
        let mount = root.join(name);
        std::fs::create_dir_all(&mount).context("create a mount point")?;
        run("mkfs.ext4", &["-q", "-F", "-m", "0", &image.display().to_string()])?;
        let mut disk = Self { image, mount, device: String::new() };
        disk.mount()?;
        Ok(disk)
    }

    /// Mounts the file system, which replays its journal.
    ///
    /// # Errors
    /// The file system can't be mounted.
    pub fn mount(&mut self) -> Result<()> {
        let image = self.image.display().to_string();
        self.device = run("losetup", &["--find", "--show", &image])?.trim().to_owned();
        let mount = self.mount.display().to_string();
        run("mount", &["-t", "ext4", "-o", "errors=remount-ro", &self.device, &mount])?;
        // The kernel defers the detach, so the loop device is freed at the unmount.
        run("losetup", &["--detach", &self.device])?;
        Ok(())
    }

    /// Unmounts the file system. Processes with files open on it must have exited.
    ///
    /// # Errors
    /// A process still uses the disk.
    pub fn unmount(&self) -> Result<()> {
        let mount = self.mount.display().to_string();
        let mut last = None;
        // A killed process releases its files shortly after it is reaped.
        for _ in 0..50 {
            match run("umount", &[&mount]) {
                Ok(_) => return Ok(()),
                Err(error) => last = Some(error),
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        Err(last.unwrap_or_else(|| anyhow!("unmount {mount}")))
    }

    /// Copies the disk's image for [`Self::roll_back`]. The disk's node must be stopped.
    ///
    /// # Errors
    /// The file system can't be unmounted, copied or mounted again.
    pub fn keep_copy(&mut self) -> Result<()> {
        self.unmount()?;
        let image = self.image.display().to_string();
        let copy = self.copy().display().to_string();
        run("cp", &["--sparse=always", &image, &copy])?;
        self.mount()
    }

    /// Restores the copied image, losing all later writes. The disk's node must be stopped.
    ///
    /// # Errors
    /// The file system can't be unmounted or mounted again, or there is no copy.
    pub fn roll_back(&mut self) -> Result<()> {
        self.unmount()?;
        std::fs::rename(self.copy(), &self.image).context("restore the copy of a disk image")?;
        self.mount()
    }

    fn copy(&self) -> PathBuf {
        self.image.with_extension("copy")
    }

    /// Cuts the power: writes that haven't reached the image are lost.
    ///
    /// # Errors
    /// The file system can't be shut down.
    pub fn cut(&self) -> Result<()> {
        system::shut_down(&self.mount)
            .with_context(|| format!("cut power to {}", self.mount.display()))
    }

    /// Writes a filler file until only `free_mib` MiB are free, as another user of the disk might.
    ///
    /// # Errors
    /// The file can't be created.
    pub fn fill_up_to(&self, free_mib: u64) -> Result<()> {
        let space = statvfs(&self.mount)?;
        // A preallocation needs space for its own metadata, so the remainder is filled with ordinary writes.
        let kept = free_mib.max(RESERVATION_MIB) << 20;
        let reserved = (space.f_bavail * space.f_frsize).saturating_sub(kept);
        let mut file = File::create(self.filler()).context("create the filler file")?;
        if reserved > 0 {
            fallocate(&file, FallocateFlags::empty(), 0, reserved).context("fill the disk")?;
        }
        if free_mib == 0 {
            file = File::options().append(true).open(self.filler())?;
            for bytes in [1 << 20, 64 << 10, 4 << 10] {
                let chunk = vec![0; bytes];
                while file.write_all(&chunk).is_ok() {}
            }
        }
        Ok(())
    }

    /// Removes what [`Self::fill_up_to`] wrote.
    pub fn free(&self) {
        std::fs::remove_file(self.filler()).ok();
    }

    fn filler(&self) -> PathBuf {
        self.mount.join("filler")
    }

    /// Makes the kernel treat the file system as corrupt and remount it read-only while the node is
    /// running.
    ///
    /// # Errors
    /// The kernel doesn't support this.
    pub fn fail(&self) -> Result<()> {
        let trigger = Path::new("/sys/fs/ext4").join(self.device_name()).join("trigger_fs_error");
        std::fs::write(&trigger, "1").with_context(|| format!("write to {}", trigger.display()))
    }

    /// Checks and repairs the unmounted file system, as a machine does after an error.
    ///
    /// # Errors
    /// The file system can't be repaired.
    pub fn repair(&self) -> Result<()> {
        // Exit code 1 means that errors were corrected.
        let image = self.image.display().to_string();
        run("sh", &["-c", &format!("e2fsck -fy {image} >/dev/null 2>&1 || test $? = 1")])?;
        Ok(())
    }

    /// Returns the kernel's name of the disk's loop device.
    #[must_use]
    pub fn device_name(&self) -> &str {
        self.device.trim_start_matches("/dev/")
    }

    /// Returns `major:minor` of the disk's loop device.
    ///
    /// # Errors
    /// The number can't be read from sysfs.
    pub fn device_number(&self) -> Result<String> {
        let name = self.device_name();
        let number = std::fs::read_to_string(format!("/sys/block/{name}/dev"));
        Ok(number.with_context(|| format!("find the number of {name}"))?.trim().to_owned())
    }

    /// Flips bits in one of the database's files, and returns a description that names the file.
    ///
    /// # Errors
    /// There is no such file.
    pub fn flip_bits(&self, extension: &str, random: &mut Random) -> Result<String> {
        let mut files = Vec::new();
        collect(&self.mount, extension, &mut files);
        files.sort();
        if files.is_empty() {
            return Err(anyhow!("there is no {extension} file with data"));
        }
        let path = random.one(&files);
        let length = path.metadata()?.len();
        for _ in 0..4 {
            flip_bit(path, random.below(length), random.below(8))?;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        Ok(format!("4 bits of {name} ({length} bytes)"))
    }

    /// Reads all files with this extension.
    pub(crate) fn read_all(&self, extension: &str) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
        let mut files = Vec::new();
        collect(&self.mount, extension, &mut files);
        files.into_iter().map(|path| Ok((path.clone(), std::fs::read(path)?))).collect()
    }

    /// Removes all files, as if the disk had been replaced.
    ///
    /// # Errors
    /// The file system can't be emptied.
    pub fn wipe(&self) -> Result<()> {
        for entry in std::fs::read_dir(&self.mount)?.flatten() {
            let path = entry.path();
            if path.is_dir() {
                std::fs::remove_dir_all(&path)?;
            } else {
                std::fs::remove_file(&path)?;
            }
        }
        Ok(())
    }
}

/// Flips one bit of a file, durably.
pub(crate) fn flip_bit(path: &Path, offset: u64, bit: u64) -> Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ (1 << bit)], offset)?;
    Ok(file.sync_all()?)
}

/// Packs the images of all nodes into one file, so that a failure can be examined later.
///
/// # Errors
/// The archive can't be written.
pub fn keep(archive: &Path) -> Result<()> {
    let archive = archive.display();
    let pack = format!("cd {} && tar --sparse -czf '{archive}' *.img", isolation::MOUNT_ROOT);
    run("sh", &["-c", &pack]).context("archive the disk images")?;
    Ok(())
}

fn collect(directory: &Path, extension: &str, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            collect(&path, extension, files);
        } else if path.extension().is_some_and(|found| found == extension)
            && entry.metadata().is_ok_and(|data| data.len() > 4_096)
        {
            files.push(path);
        }
    }
}
