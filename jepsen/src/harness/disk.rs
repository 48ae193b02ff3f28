//! A file system for each node, with a power plug: ext4 on an image in memory.
//!
//! A cut loses all unsynced writes, like a power cut. Processes are frozen first, so that none sees
//! an error and reacts. A drive that lies about a flush is not modelled.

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

/// Room that a file system may need to note what is reserved.
const RESERVATION_MIB: u64 = 4;

/// A mounted file system.
#[derive(Debug)]
pub struct Disk {
    /// The file behind the loop device.
    pub image: PathBuf,
    /// The directory at which the file system is mounted.
    pub mount: PathBuf,
    /// The loop device, while the file system is mounted.
    device: String,
}

impl Disk {
    /// Makes an image with a file system, and mounts it.
    ///
    /// # Errors
    /// The image can't be created, formatted or mounted.
    pub fn make(name: &str) -> Result<Self> {
        let root = Path::new(isolation::ROOM);
        let image = root.join(format!("{name}.img"));
        let file = File::create(&image).context("make a disk image")?;
        file.set_len(IMAGE_MIB << 20).context("size a disk image")?;
        let mount = root.join(name);
        std::fs::create_dir_all(&mount).context("make a mount point")?;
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

    /// Unmounts the file system. Processes with open files there must have ended.
    ///
    /// # Errors
    /// A process still uses the disk.
    pub fn unmount(&self) -> Result<()> {
        let mount = self.mount.display().to_string();
        let mut last = None;
        // A killed process lets go of its files a moment after it was waited for.
        for _ in 0..50 {
            match run("umount", &[&mount]) {
                Ok(_) => return Ok(()),
                Err(error) => last = Some(error),
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        Err(last.unwrap_or_else(|| anyhow!("unmount {mount}")))
    }

    /// Copies the disk's image for [`Self::set_back`]. The disk's node must be stopped.
    ///
    /// # Errors
    /// The file system can't be unmounted, copied or mounted again.
    pub fn keep_copy(&mut self) -> Result<()> {
        self.unmount()?;
        let (image, copy) = (self.image.display().to_string(), self.copy().display().to_string());
        run("cp", &["--sparse=always", &image, &copy])?;
        self.mount()
    }

    /// Restores the copied image, losing all later writes. The disk's node must be stopped.
    ///
    /// # Errors
    /// The file system can't be unmounted or mounted again, or there is no copy.
    pub fn set_back(&mut self) -> Result<()> {
        self.unmount()?;
        std::fs::rename(self.copy(), &self.image).context("put a copy of a disk back")?;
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
        system::shut_down(&self.mount).with_context(|| format!("cut {}", self.mount.display()))
    }

    /// Writes a file of no use until this many MiB are free, as another user of the disk would.
    ///
    /// # Errors
    /// The file can't be made.
    pub fn fill_up_to(&self, free_mib: u64) -> Result<()> {
        let space = statvfs(&self.mount)?;
        // What remains is written, byte by byte if need be: a reservation needs room for itself.
        let kept = free_mib.max(RESERVATION_MIB) << 20;
        let reserved = (space.f_bavail * space.f_frsize).saturating_sub(kept);
        let mut file = File::create(self.filler()).context("make the filler")?;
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

    /// Makes the kernel take the file system for damaged, and remount it read-only under the
    /// running node.
    ///
    /// # Errors
    /// This kernel can't.
    pub fn fail(&self) -> Result<()> {
        let trigger = Path::new("/sys/fs/ext4").join(self.device_name()).join("trigger_fs_error");
        std::fs::write(&trigger, "1").with_context(|| format!("write to {}", trigger.display()))
    }

    /// Checks and repairs the unmounted file system, as a machine does after an error.
    ///
    /// # Errors
    /// The file system can't be mended.
    pub fn repair(&self) -> Result<()> {
        // Exit code 1 says that something was mended.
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

    /// Flips bits in one of the database's files, and names that file.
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
        let file = File::options().read(true).write(true).open(path)?;
        let length = file.metadata()?.len();
        for _ in 0..4 {
            let at = random.below(length);
            let mut byte = [0];
            file.read_exact_at(&mut byte, at)?;
            byte[0] ^= 1 << random.below(8);
            file.write_all_at(&byte, at)?;
        }
        file.sync_all()?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        Ok(format!("4 bits of {name} ({length} bytes)"))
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

/// Packs the images of all nodes into one file, so that a failure can be examined later.
///
/// # Errors
/// The archive can't be written.
pub fn keep(archive: &Path) -> Result<()> {
    let archive = archive.display();
    let pack = format!("cd {} && tar --sparse -czf '{archive}' *.img", isolation::ROOM);
    run("sh", &["-c", &pack]).context("keep the disks")?;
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
