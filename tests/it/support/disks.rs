//! Per-node file systems with simulated power cuts: loop-mounted ext4 or xfs on a RAM-backed image.
//!
//! A cut loses all unsynced writes, like a power cut. First the processes are frozen, so that none
//! sees an error and reacts; then the file system is shut down without flushing its log; then the
//! processes are killed and the file system is mounted again, which replays its journal. A drive
//! that lies about a flush is not modeled.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted file system.
pub struct Disk {
    image: PathBuf,
    kind: FileSystem,
    /// The directory at which the file system is mounted.
    pub mount: PathBuf,
}

/// The file system types that gateways run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// ext4, the default of Debian and Ubuntu.
    Ext4,
    /// XFS, the default of Red Hat's distributions.
    Xfs,
}

/// Size of one image, in MiB.
const IMAGE_MIB: u64 = 768;

/// Checks whether this machine can mount a test file system, and returns the reason if not.
pub fn available(kind: FileSystem) -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("loop mounts need root".into());
    }
    if !Path::new("/dev/loop-control").exists() {
        return Err("there is no /dev/loop-control".into());
    }
    let probe = tempfile::tempdir().map_err(|error| error.to_string())?;
    let disk = Disk::make(probe.path(), "probe", kind)?;
    drop(disk);
    Ok(())
}

impl Disk {
    /// Creates a file system in a RAM image, mounted under `root`.
    pub fn make(root: &Path, name: &str, kind: FileSystem) -> Result<Self, String> {
        Self::make_sized(root, name, kind, IMAGE_MIB)
    }

    /// Creates and mounts a file system of `mib` MiB.
    pub fn make_sized(root: &Path, name: &str, kind: FileSystem, mib: u64) -> Result<Self, String> {
        let unique = format!("peat-gateway-test-{}-{name}.img", std::process::id());
        let image = Path::new("/dev/shm").join(unique);
        let file = std::fs::File::create(&image).map_err(|error| error.to_string())?;
        file.set_len(mib << 20).map_err(|error| error.to_string())?;
        let mount = root.join(name);
        std::fs::create_dir_all(&mount).map_err(|error| error.to_string())?;
        let disk = Self { image, kind, mount };
        match kind {
            FileSystem::Ext4 => run(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&disk.image))?,
            FileSystem::Xfs => run(Command::new("mkfs.xfs").args(["-q", "-f"]).arg(&disk.image))?,
        }
        disk.mount()?;
        Ok(disk)
    }

    /// Mounts what has survived a power cut.
    pub fn remount(&self) -> Result<(), String> {
        self.unmount()?;
        // A mount namespace that another program has created keeps the old file system alive. When that one ends, it
        // writes its stale blocks to the image, so the new one gets a copy.
        let copy = self.image.with_extension("copy");
        run(Command::new("cp").arg("--sparse=always").arg(&self.image).arg(&copy))?;
        std::fs::rename(copy, &self.image).map_err(|error| error.to_string())?;
        self.mount()
    }

    fn mount(&self) -> Result<(), String> {
        let device = output(Command::new("losetup").args(["--find", "--show"]).arg(&self.image))?;
        let mut mount = Command::new("mount");
        if self.kind == FileSystem::Xfs {
            // xfs may still know the UUID from before a power cut.
            mount.args(["-o", "nouuid"]);
        }
        let mounted = run(mount.arg(device.trim()).arg(&self.mount));
        // The kernel frees a detached device when it is last unmounted.
        run(Command::new("losetup").args(["--detach", device.trim()])).and(mounted)
    }

    /// Shuts the file system down, so that writes that haven't reached the image are lost.
    pub fn cut(&self) -> Result<(), String> {
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.mount))
    }

    /// Writes a filler file until only `free_mib` MiB are free, simulating another user of the disk.
    pub fn fill_up_to(&self, free_mib: u64) {
        let space = rustix::fs::statvfs(&self.mount).expect("statvfs succeeds");
        let free = space.f_bavail * space.f_frsize;
        let wanted = free.saturating_sub(free_mib << 20);
        let file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.filler())
            .expect("the filler can be created");
        let begin = file.metadata().expect("the filler is there").len();
        let flags = rustix::fs::FallocateFlags::empty();
        let filled = rustix::fs::fallocate(&file, flags, begin, wanted.max(1));
        assert!(filled.is_ok() || free_mib == 0, "the disk can be filled: {filled:?}");
        if free_mib == 0 {
            self.fill_remaining(&file);
        }
    }

    /// Fills the remaining space with progressively smaller writes, because a large allocation is all or nothing.
    fn fill_remaining(&self, mut file: &std::fs::File) {
        use std::io::Write;
        for bytes in [1 << 20, 64 << 10, 4 << 10] {
            let chunk = vec![0; bytes];
            while file.write_all(&chunk).is_ok() {}
        }
    }

    /// Removes what [`Self::fill_up_to`] wrote.
    pub fn free(&self) {
        std::fs::remove_file(self.filler()).expect("the filler can be removed");
    }

    fn filler(&self) -> PathBuf {
        self.mount.join("filler")
    }

    /// Flips a bit at the start of a file in the image only, so that the page cache keeps the good copy.
    pub fn corrupt_behind_the_cache(&self, path: &Path) {
        let cached = std::fs::read(path).expect("the file is readable");
        let extents = Command::new("filefrag").args(["-sv", "-b1024"]).arg(path).output();
        let extents = String::from_utf8(extents.expect("filefrag runs").stdout).expect("text");
        // The columns of an extent: its number, and the first and last logical and physical blocks.
        let first = extents.lines().find(|line| line.trim_start().starts_with("0:"));
        let block = first.and_then(|line| {
            line.split([' ', '.', ':']).filter_map(|word| word.parse::<u64>().ok()).nth(3)
        });
        let image = std::fs::File::options().write(true).open(&self.image).expect("the image");
        let written = image.write_all_at(&[cached[0] ^ 1], block.expect("an extent") * 1024);
        written.expect("the image is writable");
    }

    fn unmount(&self) -> Result<(), String> {
        run(Command::new("umount").arg(&self.mount))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.unmount().ok();
        std::fs::remove_file(&self.image).ok();
    }
}

fn run(command: &mut Command) -> Result<(), String> {
    output(command).map(drop)
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }
}
