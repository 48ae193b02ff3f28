//! Storage errors.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use peat_gateway_state::ReadError;
use peat_gateway_state::apply::ApplyError;
use thiserror::Error;

use crate::error::StartError;
use crate::wire::entry::InvalidEntry;
use peat_gateway_host::causes::chain;

/// Why a data directory can't be opened.
#[derive(Debug, Error)]
pub(crate) enum OpenError {
    /// The data is corrupt. What to do depends on the other copies, so `repair` adds the advice.
    #[error("{0}")]
    Corrupt(String),
    /// A read never finished, and examining the directory wouldn't either.
    #[error("{0}")]
    Unresponsive(String),
    /// Any other error, with its advice.
    #[error(transparent)]
    Other(#[from] StartError),
}

/// A storage failure. The node must exit on any of these, because continuing could break a guarantee.
#[derive(Debug, Error)]
pub(crate) enum StoreError {
    /// A call to RocksDB failed.
    #[error("could not {doing}")]
    Database {
        /// The operation that failed, worded to fit into the error's message.
        doing: &'static str,
        /// The error that RocksDB returned.
        #[source]
        source: rocksdb::Error,
    },
    /// An operation on a file failed.
    #[error("could not {doing} {path}")]
    File {
        /// The operation that failed, worded to fit into the error's message.
        doing: &'static str,
        /// The file or directory that the operation failed on.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// An operation on the data directory failed.
    #[error("could not {doing}")]
    Io {
        /// The operation that failed and its object, worded to fit into the error's message.
        doing: &'static str,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A record of the log is not a valid entry.
    #[error("could not decode the stored log entry")]
    InvalidEntry(#[source] InvalidEntry),
    /// Other stored bytes are not in the format that this build writes.
    #[error("could not decode the stored {what}: {reason}")]
    Decode {
        /// What the bytes should have been, such as `vote`.
        what: &'static str,
        /// Why the bytes could not be decoded.
        reason: String,
    },
    /// A segment of the log is intact, but a newer version wrote it.
    #[error("{} has the layout {layout}, which this version can't read; start the newer version that wrote it", path.display())]
    NewerLog {
        /// The segment's file.
        path: PathBuf,
        /// The layout in its header.
        layout: u32,
    },
    /// The requested entries are not in the log.
    #[error("could not read log entries {start}..{end}: entry {missing} is not in the log")]
    MissingEntry {
        /// The first index requested.
        start: u64,
        /// One past the last index requested.
        end: u64,
        /// The index of the first missing entry.
        missing: u64,
    },
    /// The given entries don't directly follow the last entry.
    #[error("could not {doing} entry {found}: {expected} is the next index")]
    NotConsecutive {
        /// The operation that failed, worded to fit into the error's message.
        doing: &'static str,
        /// The index that was given.
        found: u64,
        /// The index that was expected.
        expected: u64,
    },
    /// A write could not be made durable. A failed sync is never retried, because the kernel may
    /// have discarded any dirty page.
    #[error("could not make a write durable")]
    Flush(#[source] FlushError),
    /// A snapshot is corrupt, or from another cluster, program or version. The state is unchanged.
    #[error("could not use the snapshot: {0}")]
    Snapshot(String),
    /// A snapshot doesn't fit beside the current state, which is unchanged.
    #[error("could not store the snapshot: the disk has too little free space")]
    SnapshotTooLarge,
    /// The directory belongs to another cluster.
    #[error("could not join cluster {wanted}: this data directory belongs to cluster {own}")]
    OtherCluster {
        /// The ID of the cluster that the directory belongs to, in hex.
        own: String,
        /// The ID of the requested cluster, in hex.
        wanted: String,
    },
    /// An entry could not be applied.
    #[error("could not apply log entry {index}")]
    Apply {
        /// The log index of the entry.
        index: u64,
        /// The state machine's error.
        #[source]
        source: ApplyError,
    },
    /// A thread of this process panicked.
    #[error("could not continue: {0} panicked")]
    Panicked(&'static str),
}

/// Why writes didn't become durable. Cheap to clone, because all later writes fail with the same error.
#[derive(Clone, Debug, Error)]
pub(crate) enum FlushError {
    #[error("could not write the log in {}", folder.display())]
    WriteLog { folder: PathBuf, source: Arc<io::Error> },
    #[error("could not sync the log in {}", folder.display())]
    SyncLog { folder: PathBuf, source: Arc<io::Error> },
    #[error("could not sync the WAL")]
    SyncWal(#[source] rocksdb::Error),
    #[error("could not write the synced mark")]
    WriteMark(#[source] Arc<io::Error>),
    #[error("could not sync the synced mark")]
    SyncMark(#[source] Arc<io::Error>),
    #[error("the flusher has stopped")]
    Stopped,
}

impl StoreError {
    /// Returns whether the error indicates corrupt data, as opposed to a failed operation. A row that can't
    /// be decoded doesn't count, because a newer version may have written it.
    pub(super) fn is_corruption(&self) -> bool {
        let corrupt = |error: &rocksdb::Error| error.kind() == rocksdb::ErrorKind::Corruption;
        match self {
            StoreError::Database { source, .. } => corrupt(source),
            StoreError::InvalidEntry(_) | StoreError::MissingEntry { .. } => true,
            StoreError::Apply {
                source: ApplyError::Read(ReadError::Store { source, .. }), ..
            } => source.downcast_ref::<rocksdb::Error>().is_some_and(corrupt),
            _ => false,
        }
    }

    /// For `map_err` on RocksDB calls.
    pub(crate) fn database(doing: &'static str) -> impl FnOnce(rocksdb::Error) -> StoreError {
        move |source| StoreError::Database { doing, source }
    }

    /// For `map_err` on file calls.
    pub(crate) fn file(
        doing: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> StoreError {
        move |source| StoreError::File { doing, path: path.into(), source }
    }

    /// For `map_err` on calls whose object `doing` already names.
    pub(super) fn io(doing: &'static str) -> impl FnOnce(io::Error) -> StoreError {
        move |source| StoreError::Io { doing, source }
    }

    /// For `map_err` on decoders.
    pub(crate) fn decode<E: ToString>(what: &'static str) -> impl FnOnce(E) -> StoreError {
        move |error| StoreError::Decode { what, reason: error.to_string() }
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        io::Error::other(error)
    }
}

/// Renders an error with its causes, and with advice if the disk is full.
pub(super) fn describe_failure(error: &(dyn Error + 'static)) -> String {
    let reason = chain(error);
    if is_full(error) { format!("{reason}; {FREE_SPACE_ADVICE}") } else { reason }
}

/// Returns whether the cause of an error is a full disk.
pub(super) fn is_full(error: &(dyn Error + 'static)) -> bool {
    system_reports(error, &["No space left on device", "Disk quota exceeded"])
}

/// Returns whether the cause of an error is a restriction of the process, which says nothing about the data.
pub(super) fn is_restriction(error: &(dyn Error + 'static)) -> bool {
    let restrictions = [
        "Permission denied",
        "Operation not permitted",
        "Read-only file system",
        "Too many open files",
        "Cannot allocate memory",
    ];
    system_reports(error, &restrictions)
}

/// Returns whether a cause from the operating system or RocksDB contains one of the operating system's
/// messages. RocksDB passes those on only as text.
fn system_reports(error: &(dyn Error + 'static), messages: &[&str]) -> bool {
    std::iter::successors(Some(error), |&error| error.source())
        .filter(|cause| {
            cause.is::<io::Error>() || cause.is::<Arc<io::Error>>() || cause.is::<rocksdb::Error>()
        })
        .map(ToString::to_string)
        .any(|text| messages.iter().any(|message| text.contains(message)))
}

/// Operator advice for a full disk.
const FREE_SPACE_ADVICE: &str =
    "the disk is full: free some space and restart the node; no acknowledged writes are lost";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_flush_on_a_full_disk_has_its_cause_and_the_advice_once() {
        let source = Arc::new(io::Error::from_raw_os_error(libc::ENOSPC));
        let error = StoreError::Flush(FlushError::WriteLog { folder: "log".into(), source });
        assert_eq!(
            describe_failure(&error),
            format!(
                "could not make a write durable: could not write the log in log: No space left on \
                 device (os error 28); {FREE_SPACE_ADVICE}"
            )
        );
    }

    #[test]
    fn only_the_cause_classifies_an_error() {
        let failed =
            |path, code| StoreError::file("read", path)(io::Error::from_raw_os_error(code));
        assert!(is_restriction(&failed("log", libc::EACCES)));
        assert!(!is_restriction(&failed("Permission denied/log", libc::EIO)));
        assert!(!is_full(&failed("No space left on device/log", libc::EIO)));
    }
}
