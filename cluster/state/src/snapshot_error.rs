//! The error of operations on a snapshot of the state. Programs can report it without linking the store.

use thiserror::Error;

/// Why writing or inspecting a snapshot, a restore or a recovery failed.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file or directory is unsuitable for the operation, or the request was rejected. Nothing was
    /// changed, and retrying will not help.
    #[error("{0}")]
    Rejected(String),
    /// A disk, a database or a connection failed.
    #[error("{0}")]
    Failed(String),
}
