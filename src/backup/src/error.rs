//! The errors of saving a snapshot. The status and the log show them with their causes.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use peat_gateway_cluster::backup::SnapshotError;
use thiserror::Error;
use tokio::task::JoinError;

use super::disk::NotMounted;

/// Why a snapshot couldn't be saved, or an old one deleted.
///
/// A cause that is followed by a remedy is part of the message, and therefore not a source.
#[derive(Debug, Error)]
pub(super) enum SaveError {
    #[error(
        "{} is full, or the snapshot would leave the node too little disk space ({cause}): free up space, \
         keep fewer snapshots (PEAT_BACKUP_KEEP), or choose another directory (PEAT_BACKUP_DIR)",
        directory.display()
    )]
    Full { directory: PathBuf, cause: io::Error },
    #[error("{cause}; check {} and its permissions", directory.display())]
    Directory { directory: PathBuf, cause: io::Error },
    #[error("the snapshot that was just written can't be read back")]
    Unreadable(#[source] SnapshotError),
    #[error(
        "the snapshot that was just written has an unexpected index; is the directory shared with a node of the \
         same ID?"
    )]
    UnexpectedIndex,
    #[error(transparent)]
    NotMounted(#[from] NotMounted),
    #[error("a bucket requires a configured key")]
    NoKey,
    #[error("could not back up to {url}")]
    Upload { url: String, source: io::Error },
    #[cfg(feature = "s3")]
    #[error("{name} in {url}")]
    DeleteObject { name: String, url: String, source: io::Error },
    #[error("saving a snapshot panicked")]
    Panicked(#[source] JoinError),
}

impl SaveError {
    /// Classifies the failure of an operation in the backup directory.
    pub(super) fn in_directory(directory: &Path, cause: io::Error) -> Self {
        let directory = directory.to_owned();
        match cause.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::Full { directory, cause },
            _ => Self::Directory { directory, cause },
        }
    }
}
