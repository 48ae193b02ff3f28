//! Tracks the snapshots that are being built, sent or loaded, and their temporary files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use tokio_util::task::TaskTracker;

use super::directory::Directory;
use super::error::StoreError;
use super::log_size::LogRetention;
use super::steps::step;

/// State shared by all snapshots of one store.
#[derive(Default)]
pub(super) struct SnapshotWork {
    /// Held by the one snapshot whose rows are loaded alongside the current state.
    pub loading: Arc<tokio::sync::Mutex<()>>,
    /// Snapshots that are being built.
    pub builders: TaskTracker,
    pub kept_log: LogRetention,
    temporary_files: AtomicU64,
}

impl SnapshotWork {
    /// Creates a directory for temporary files.
    pub(super) fn temporary_directory(
        &self,
        directory: &Directory,
    ) -> Result<Temporary, StoreError> {
        let number = self.temporary_files.fetch_add(1, Ordering::Relaxed);
        let path = directory.snapshots().join(format!("{number}.tmp"));
        fs::create_dir(&path).map_err(StoreError::file("create", &path))?;
        Ok(Temporary(path))
    }
}

/// Removes a directory when dropped. If that fails, the directory is removed at the next startup.
pub(super) struct Temporary(pub PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %self.0.display(), "could not remove a directory");
        }
    }
}

/// Removes the files that unfinished transfers left in the directory. Its name invites operators to keep backups
/// there, so anything else stays.
pub(super) fn remove_unfinished(directory: &Path) -> Result<(), StoreError> {
    let listed = fs::read_dir(directory).map_err(StoreError::file("list", directory))?;
    for entry in listed {
        let path = entry.map_err(StoreError::file("list", directory))?.path();
        if !is_temporary(&path) {
            continue;
        }
        let removed =
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.map_err(StoreError::file("remove", &path))?;
        step!(StrayFileRemoved);
    }
    Ok(())
}

/// Whether [`SnapshotWork::temporary_directory`] may have chosen this name.
fn is_temporary(path: &Path) -> bool {
    let number = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".tmp"));
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}
