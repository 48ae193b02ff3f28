//! Saves one snapshot: writes a temporary file, verifies and renames the file, and removes old
//! snapshots.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use peat_gateway_cluster::backup::{self, SnapshotError};
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::ClusterSettings;
use tokio_util::sync::CancellationToken;

use super::error::SaveError;
use super::names::OwnFiles;
use super::retention::Retention;
use super::share::Share;
use super::{BackupFile, create, publish};
use peat_gateway_cluster::SpaceLevels;

/// Bytes written between two checks for free space and for shutdown.
const CHECK_BYTES: usize = 8 << 20;

/// Writes a snapshot into a stream.
pub type WriteSnapshot = Box<dyn FnOnce(&mut dyn Write) -> Result<(), SnapshotError> + Send>;

/// One snapshot to save, with its directory and retention.
pub(super) struct Job {
    pub(super) directory: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) cluster_id: [u8; 16],
    pub(super) node_id: NodeId,
    pub(super) index: u64,
    /// The cluster's settings at that index, which select the key for a bucket.
    #[cfg_attr(not(feature = "s3"), expect(dead_code, reason = "only a bucket needs a key"))]
    pub(super) settings: Option<ClusterSettings>,
    /// How many of this node's snapshots are kept, including the new one. Those that are ahead don't count.
    pub(super) keep: usize,
    pub(super) retention: Arc<Retention>,
    /// The levels of the data directory's disk.
    pub(super) levels: SpaceLevels,
    /// Cancels the snapshot.
    pub(super) stop: CancellationToken,
    pub(super) write: WriteSnapshot,
}

/// A snapshot that was saved.
#[derive(Debug)]
pub(super) struct Saved {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    /// The number of old snapshots that were removed, or why one couldn't be.
    pub(super) removed: Result<usize, SaveError>,
}

impl Job {
    /// Saves the snapshot.
    pub(super) fn save(self) -> Result<Saved, SaveError> {
        let directory = self.directory.clone();
        let failed = |error| SaveError::in_directory(&directory, error);
        fs::create_dir_all(&directory).map_err(failed)?;
        let own = self.own_files();
        own.remove_parts().map_err(failed)?;
        let name = self.start(&own.list().map_err(failed)?, "").map_err(failed)?;
        let path = directory.join(&name);
        let retention = Arc::clone(&self.retention);
        let keep = self.keep;
        let share = self.share();
        if path.exists() {
            // The state hasn't changed since the existing snapshot, so only the file's time is
            // updated.
            let touched = File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
            touched.map_err(failed)?;
        } else {
            let part = own.part(&name);
            let written = self.write_and_check(&part);
            let published = written.and_then(|()| publish(&part, &path).map_err(failed));
            if let Err(error) = published {
                drop(fs::remove_file(&part));
                return Err(error);
            }
        }
        // Old snapshots are removed only after the new one is complete.
        let files = own.list().map_err(failed)?;
        let saved = files.iter().find(|file| file.name == name);
        let saved = saved.ok_or_else(|| {
            failed(io::Error::other("the snapshot that was just written is gone"))
        })?;
        let expired = retention.timeline().expire(&files, saved, keep);
        let removed = expired.iter().try_for_each(|old| fs::remove_file(directory.join(&old.name)));
        let removed =
            removed.and_then(|()| share.map(|share| share.enforce(&directory)).transpose());
        let removed = removed.map(|_| expired.len()).map_err(failed);
        Ok(Saved { path, bytes: saved.bytes, removed })
    }

    /// Enforces the snapshots' share of the data's disk, without saving one.
    pub(super) fn give_way(&self) -> io::Result<()> {
        let Some(share) = self.share() else { return Ok(()) };
        self.retention.protect(&share.own.list()?)?;
        share.enforce(&self.directory).map(drop)
    }

    /// Returns `None` unless the directory is on the data's disk.
    fn share(&self) -> Option<Share> {
        shares_disk(&self.directory, &self.data_dir).then(|| Share {
            own: self.own_files(),
            retention: Arc::clone(&self.retention),
            levels: self.levels,
        })
    }

    pub(super) fn own_files(&self) -> OwnFiles {
        OwnFiles::new(&self.directory, self.cluster_id, self.node_id)
    }

    /// Protects those of the `existing` snapshots that are ahead, and returns a name that none of those has.
    pub(super) fn start(&self, existing: &[BackupFile], extension: &str) -> io::Result<String> {
        self.retention.protect(existing)?;
        let own = self.own_files();
        let name_of = |repeat| own.name(self.index, repeat) + extension;
        Ok(self.retention.timeline().start(self.index, name_of))
    }

    fn write_and_check(self, part: &Path) -> Result<(), SaveError> {
        let failed = |error| SaveError::in_directory(&self.directory, error);
        let file = create(part).map_err(failed)?;
        let guarded = Guarded {
            file,
            directory: &self.directory,
            share: self.share(),
            unchecked: CHECK_BYTES,
            stop: &self.stop,
            failure: None,
        };
        let mut to = BufWriter::with_capacity(256 << 10, guarded);
        let written = (self.write)(&mut to);
        let (guarded, rest) = to.into_parts();
        drop(rest);
        if let Err(error) = written {
            let kind = guarded.failure.unwrap_or(io::ErrorKind::Other);
            return Err(failed(io::Error::new(kind, error)));
        }
        guarded.file.sync_all().map_err(failed)?;
        drop(guarded);
        let inspection = backup::inspect(part, &mut |_| {}).map_err(SaveError::Unreadable)?;
        if inspection.applied_index != self.index {
            return Err(SaveError::UnexpectedIndex);
        }
        Ok(())
    }
}

/// Returns when this node's newest snapshot of the current history was saved.
pub(super) fn newest(job: &Job) -> Option<SystemTime> {
    let files = job.own_files().list().ok()?;
    let newest = files.iter().rfind(|file| !job.retention.timeline().is_ahead(file))?;
    fs::metadata(job.directory.join(&newest.name)).ok()?.modified().ok()
}

/// Whether two paths are on the same device.
fn shares_disk(one: &Path, other: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    device(one).is_some() && device(one) == device(other)
}

/// A file whose writes fail if the node's own disk is nearly full or the node is shutting down.
struct Guarded<'s> {
    file: File,
    directory: &'s Path,
    /// Set if the file is on the node's own disk.
    share: Option<Share>,
    /// Bytes written since the last check.
    unchecked: usize,
    stop: &'s CancellationToken,
    /// The kind of the last failed write, which a [`SnapshotError`] doesn't carry.
    failure: Option<io::ErrorKind>,
}

impl Guarded<'_> {
    fn check_if_due(&mut self) -> io::Result<()> {
        if self.unchecked < CHECK_BYTES {
            return Ok(());
        }
        self.unchecked = 0;
        if self.stop.is_cancelled() {
            return Err(io::Error::other("the node is stopping"));
        }
        // The margin is what can be written before the next check.
        if let Some(share) = &self.share
            && share.enforce(self.directory)?.saturating_sub(CHECK_BYTES as u64)
                < share.levels.trim_bytes
        {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        Ok(())
    }
}

impl Write for Guarded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.check_if_due().and_then(|()| self.file.write(bytes));
        match &written {
            Ok(count) => self.unchecked += count,
            Err(error) => self.failure = Some(error.kind()),
        }
        written
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
