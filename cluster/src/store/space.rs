//! Free space on the data directory's file system, and the ballast file that is released before it runs out.
//!
//! A node needs some free space to recover from a full disk. So writes are rejected early, and a
//! ballast file reserves space. If the disk fills up anyway, removing the ballast leaves room for
//! the log while the node drains.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use rustix::fs::FallocateFlags;

use super::directory::Directory;

/// The size and free space of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// Number of bytes available to this process.
    pub free_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
}

/// The free bytes below which a node gives something up, so that it can keep accepting writes for as long as possible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceLevels {
    /// The operator is warned.
    pub warning_bytes: u64,
    /// The node's oldest backups on this disk are deleted.
    pub backups_bytes: u64,
    /// The journal is trimmed without waiting for halted sinks.
    pub trim_bytes: u64,
    /// Writes are rejected.
    pub low_bytes: u64,
}

impl SpaceLevels {
    /// Spaces the levels evenly above the one at which writes are rejected.
    pub(crate) fn above(low_bytes: u64, total_bytes: u64) -> Self {
        let step_bytes = low_bytes.min(total_bytes / 20);
        Self {
            warning_bytes: low_bytes + 3 * step_bytes,
            backups_bytes: low_bytes + 2 * step_bytes,
            trim_bytes: low_bytes + step_bytes,
            low_bytes,
        }
    }
}

/// The free space thresholds at which a node takes action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpaceLimits {
    /// Below this many free bytes, writes are rejected.
    pub low_bytes: u64,
    /// At or above this many free bytes, writes are accepted again.
    pub clear_bytes: u64,
    /// Below this many free bytes, the ballast is released.
    pub critical_bytes: u64,
    /// The size of the ballast.
    pub ballast_bytes: u64,
}

impl SpaceLimits {
    /// Computes the limits for a file system. The low threshold is the lesser of `bytes_max` and `percent`
    /// of its size.
    pub(crate) fn of(total_bytes: u64, bytes_max: u64, percent: u64, ballast_max: u64) -> Self {
        let share = u64::try_from(u128::from(total_bytes) * u128::from(percent) / 100);
        let low_bytes = bytes_max.min(share.unwrap_or(u64::MAX));
        Self {
            low_bytes,
            // The alarm clears at a higher level, so that it doesn't flap while space is freed in
            // steps.
            clear_bytes: low_bytes + low_bytes / 8,
            critical_bytes: low_bytes / 4,
            // Releasing the ballast must not clear the alarm: a quarter plus a half of the limit is
            // still below the limit.
            ballast_bytes: ballast_max.min(low_bytes / 2),
        }
    }
}

/// Measures the file system that holds `path`.
///
/// # Errors
/// The call to `statvfs` failed.
pub(crate) fn measure(path: &Path) -> io::Result<Space> {
    let found = rustix::fs::statvfs(path)?;
    Ok(Space {
        free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
        total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
    })
}

impl Directory {
    /// Creates the ballast file if it doesn't exist.
    ///
    /// # Errors
    /// The file system is full, or can't reserve space.
    pub(crate) fn take_ballast(&self, bytes: u64) -> io::Result<()> {
        let path = self.ballast();
        if bytes == 0 || fs::metadata(&path).is_ok_and(|found| found.len() >= bytes) {
            return Ok(());
        }
        let file = OpenOptions::new().create(true).truncate(true).write(true).open(&path)?;
        let reserved = rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes);
        if let Err(error) = reserved {
            // A partial ballast file is useless and takes up space.
            fs::remove_file(&path)?;
            return Err(error.into());
        }
        Ok(())
    }

    /// Deletes the ballast file. Returns whether it existed.
    ///
    /// # Errors
    /// The file exists and could not be deleted.
    pub(crate) fn drop_ballast(&self) -> io::Result<bool> {
        match fs::remove_file(self.ballast()) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Deletes the ballast on a nearly full disk, so that the database can be opened.
    pub(super) fn free_ballast_if_full(&self) {
        let Ok(ballast) = fs::metadata(self.ballast()) else { return };
        let root = self.root();
        if measure(root).is_ok_and(|space| space.free_bytes < ballast.len())
            && let Ok(true) = self.drop_ballast()
        {
            tracing::warn!("the disk is full; released the ballast file");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_follow_the_file_system_up_to_the_configured_bytes() {
        let small = SpaceLimits::of(768 << 20, 512 << 20, 5, 32 << 20);
        assert_eq!((small.low_bytes >> 20, small.ballast_bytes >> 20), (38, 19));
        let large = SpaceLimits::of(1 << 40, 512 << 20, 5, 32 << 20);
        assert_eq!((large.low_bytes >> 20, large.ballast_bytes >> 20), (512, 32));
        for limits in [small, large] {
            assert!(limits.critical_bytes + limits.ballast_bytes < limits.low_bytes);
            assert!(limits.low_bytes < limits.clear_bytes);
        }
        let off = SpaceLimits::of(1 << 40, 0, 5, 32 << 20);
        assert_eq!((off.low_bytes, off.ballast_bytes), (0, 0));
    }

    #[test]
    fn ballast_reserves_space_until_it_is_released() {
        let root = tempfile::tempdir().unwrap();
        let directory = Directory::create(root.path()).unwrap();
        directory.take_ballast(1 << 20).unwrap();
        directory.take_ballast(1 << 20).unwrap();
        assert_eq!(fs::metadata(directory.ballast()).unwrap().len(), 1 << 20);
        assert!(directory.drop_ballast().unwrap());
        assert!(!directory.drop_ballast().unwrap());
        assert!(measure(root.path()).unwrap().total_bytes > 0);
    }
}
