//! Bounds what a node's snapshots take of its data's disk. Otherwise they would stop its writes, and then each other.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use peat_gateway_cluster::SpaceLevels;

use super::names::OwnFiles;
use super::retention::Retention;

/// The snapshots together may take one of this many parts of the disk.
const DISK_PARTS: u64 = 4;

/// One node's snapshots in a directory on its data's disk.
pub(super) struct Share {
    pub(super) own: OwnFiles,
    pub(super) retention: Arc<Retention>,
    pub(super) levels: SpaceLevels,
}

impl Share {
    /// Deletes the oldest snapshots while they exceed the share, or the disk is short of space. The newest one stays, and
    /// so do those that are ahead. Returns the free bytes afterward. Blocks.
    pub(super) fn enforce(&self, directory: &Path) -> io::Result<u64> {
        let mut files = self.own.list()?;
        let mut used_bytes: u64 = files.iter().map(|file| file.bytes).sum();
        files.retain(|file| !self.retention.timeline().is_ahead(file));
        files.pop();
        let mut oldest = files.into_iter();
        loop {
            let disk = rustix::fs::statvfs(directory)?;
            let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
            let share_bytes = disk.f_blocks.saturating_mul(disk.f_frsize) / DISK_PARTS;
            let fits = used_bytes <= share_bytes && free_bytes >= self.levels.backups_bytes;
            let Some(file) = oldest.next().filter(|_| !fits) else { return Ok(free_bytes) };
            fs::remove_file(directory.join(&file.name))?;
            used_bytes -= file.bytes;
            tracing::warn!(
                name = file.name,
                free_bytes,
                "deleted an old backup, to leave the disk to the data"
            );
        }
    }
}
