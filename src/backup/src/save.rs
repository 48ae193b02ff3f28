//! Saves one snapshot: writes a temporary file, verifies and renames the file, and removes old
//! snapshots.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use peat_gateway_cluster::backup::{self, SnapshotError};
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::ClusterSettings;
use tokio_util::sync::CancellationToken;

use super::{create, publish};

/// Bytes written between two checks for free space and for shutdown.
const CHECK_BYTES: usize = 8 << 20;
/// Bytes that a snapshot must leave free on the data directory's disk, so that the node can keep
/// running.
const FREE_BYTES_MIN: u64 = 512 << 20;
const EXTENSION: &str = "snapshot";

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
    /// How many of this node's snapshots are kept, including the new one.
    pub(super) keep: usize,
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
    pub(super) removed: Result<usize, String>,
}

impl Job {
    /// Saves the snapshot. The error message includes a remedy.
    pub(super) fn save(self) -> Result<Saved, String> {
        let directory = self.directory.clone();
        let failed = |error: io::Error| describe_io_error(&directory, &error);
        fs::create_dir_all(&directory).map_err(failed)?;
        let path = directory.join(self.name());
        let part = directory.join(format!(".{}.part", self.name()));
        let own = OwnFiles::of(&self);
        own.remove_parts()?;
        let keep = self.keep;
        if path.exists() {
            // The state hasn't changed since the existing snapshot, so only the file's time is
            // updated.
            let touched = File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
            touched.map_err(failed)?;
        } else {
            let written = self.write_and_check(&part);
            let published = written.and_then(|()| publish(&part, &path).map_err(failed));
            if let Err(reason) = published {
                drop(fs::remove_file(&part));
                return Err(reason);
            }
        }
        let bytes = fs::metadata(&path).map_err(failed)?.len();
        // Old snapshots are removed only after the new one is complete.
        let removed = own.remove_oldest(keep);
        Ok(Saved { path, bytes, removed })
    }

    /// `peat-<cluster>-<index>-<node>.snapshot`: sorts by index.
    pub(super) fn name(&self) -> String {
        let OwnFiles { prefix, suffix, .. } = OwnFiles::of(self);
        format!("{prefix}{:020}{suffix}", self.index)
    }

    fn write_and_check(self, part: &Path) -> Result<(), String> {
        let failed = |error: io::Error| describe_io_error(&self.directory, &error);
        let file = create(part).map_err(failed)?;
        let shares_disk = shares_disk(&self.directory, &self.data_dir);
        let guarded = Guarded { file, shares_disk, unchecked: CHECK_BYTES, stop: &self.stop };
        let mut to = BufWriter::with_capacity(256 << 10, guarded);
        let written = (self.write)(&mut to);
        let (guarded, rest) = to.into_parts();
        drop(rest);
        if let Err(SnapshotError::Failed(reason) | SnapshotError::Refused(reason)) = written {
            return Err(advise(&self.directory, &reason));
        }
        guarded.file.sync_all().map_err(failed)?;
        drop(guarded);
        let inspection = backup::inspect(part, &mut |_| {}).map_err(|error| {
            format!("the snapshot that was just written can't be read back: {error}")
        })?;
        if inspection.applied_index != self.index {
            return Err(
                "the snapshot that was just written has an unexpected index; is the directory shared \
                        with a node of the same ID?"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

/// Returns when this node's newest snapshot of this cluster was saved.
pub(super) fn newest(job: &Job) -> Option<SystemTime> {
    let newest = OwnFiles::of(job).list().ok()?.pop()?;
    fs::metadata(newest).ok()?.modified().ok()
}

/// Converts a time to Unix seconds.
pub(super) fn unix_seconds(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// The files of one node and cluster in a directory that may be shared.
pub(super) struct OwnFiles {
    directory: PathBuf,
    prefix: String,
    suffix: String,
}

impl OwnFiles {
    pub(super) fn of(job: &Job) -> Self {
        Self::new(&job.directory, job.cluster_id, job.node_id)
    }

    pub(super) fn new(directory: &Path, cluster_id: [u8; 16], node_id: NodeId) -> Self {
        let cluster: String = hex::encode(cluster_id).chars().take(8).collect();
        Self {
            directory: directory.to_owned(),
            prefix: format!("peat-{cluster}-"),
            suffix: format!("-{node_id}.{EXTENSION}"),
        }
    }

    /// Returns the log index in a snapshot's name.
    pub(super) fn index_in(&self, name: &str) -> Option<u64> {
        name.strip_prefix(&self.prefix)?.strip_suffix(&self.suffix)?.parse().ok()
    }

    fn names(&self, prefix: &str, suffix: &str) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            if name.is_some_and(|name| name.starts_with(prefix) && name.ends_with(suffix)) {
                found.push(path);
            }
        }
        found.sort();
        Ok(found)
    }

    /// Returns all snapshots, oldest first.
    pub(super) fn list(&self) -> io::Result<Vec<PathBuf>> {
        self.names(&self.prefix, &self.suffix)
    }

    /// Removes the partial files of interrupted attempts.
    fn remove_parts(&self) -> Result<(), String> {
        let failed = |error: io::Error| describe_io_error(&self.directory, &error);
        let (prefix, suffix) = (format!(".{}", self.prefix), format!("{}.part", self.suffix));
        for path in self.names(&prefix, &suffix).map_err(failed)? {
            fs::remove_file(path).map_err(failed)?;
        }
        Ok(())
    }

    /// Removes all but the newest `keep` snapshots, and returns how many were removed.
    fn remove_oldest(&self, keep: usize) -> Result<usize, String> {
        let failed = |error: io::Error| describe_io_error(&self.directory, &error);
        let all = self.list().map_err(failed)?;
        let old = all.len().saturating_sub(keep);
        for path in all.iter().take(old) {
            fs::remove_file(path).map_err(failed)?;
        }
        Ok(old)
    }
}

/// Whether two paths are on the same device.
fn shares_disk(one: &Path, other: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    device(one).is_some() && device(one) == device(other)
}

/// A file whose writes fail if the node's own disk is nearly full or the node is shutting down.
struct Guarded<'s> {
    file: File,
    shares_disk: bool,
    /// Bytes written since the last check.
    unchecked: usize,
    stop: &'s CancellationToken,
}

impl Write for Guarded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unchecked >= CHECK_BYTES {
            self.unchecked = 0;
            if self.stop.is_cancelled() {
                return Err(io::Error::other("the node is stopping"));
            }
            if self.shares_disk {
                let disk = rustix::fs::fstatvfs(&self.file)?;
                if disk.f_bavail.saturating_mul(disk.f_frsize) < FREE_BYTES_MIN {
                    return Err(io::Error::from(io::ErrorKind::StorageFull));
                }
            }
        }
        let count = self.file.write(bytes)?;
        self.unchecked += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn describe_io_error(directory: &Path, error: &io::Error) -> String {
    advise(directory, &error.to_string())
}

/// Returns advice for the operator about a directory that can't be written.
fn advise(directory: &Path, reason: &str) -> String {
    let full =
        ["No space left", "no storage space", "os error 28", "Quota exceeded", "quota exceeded"];
    if full.iter().any(|sign| reason.contains(sign)) {
        return format!(
            "{} is full, or the snapshot would leave the node too little disk space ({reason}): free up space, \
             keep fewer snapshots (PEAT_BACKUP_KEEP), or choose another directory (PEAT_BACKUP_DIR)",
            directory.display()
        );
    }
    format!("{reason}; check {} and its permissions", directory.display())
}
