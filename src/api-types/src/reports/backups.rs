//! A node's backups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node's backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The backup directory on the node's own machine.
    pub directory: String,
    /// The interval between scheduled snapshots, in ms.
    pub interval_ms: u64,
    /// The number of snapshots that the node retains.
    pub keep: u64,
    /// Whether a snapshot has been requested or is being written.
    pub saving: bool,
    /// Unix time in ms at which the next snapshot is due; null while one is being written.
    pub next_at: Option<u64>,
    /// Why the last attempt failed; null after a success.
    pub failure: Option<BackupFailure>,
    /// The ID of the recovery file for which the node last saved its configuration; null if it hasn't since it started.
    #[serde(default)]
    pub recovery_file: Option<String>,
    /// The node's snapshots, newest first; at most 100.
    pub snapshots: Vec<BackupFile>,
}

/// A failed attempt to save a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupFailure {
    /// Unix time in ms at which the attempt failed.
    pub at: u64,
    /// The cause of the failure and how to fix it.
    pub reason: String,
}

/// A saved snapshot.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupFile {
    /// The file's name in the directory.
    pub name: String,
    /// The last log index that the snapshot contains.
    pub index: u64,
    /// The file's size in bytes.
    pub bytes: u64,
    /// Unix time in ms at which the file was saved, with one-second precision.
    pub saved_at: i64,
}
