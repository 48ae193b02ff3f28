//! Backups: inspecting a snapshot, restoring it into a new cluster, and recovering a cluster that has lost
//! its quorum from one surviving node's data.
//!
//! ```text
//!   snapshot file ──inspect──► every checksum, every row
//!        │
//!        └──restore──► data directory of a new cluster's only node ◄──recover── a stopped node's disk
//!                       new cluster ID, new node ID, counters advanced
//! ```
//!
//! These operations are offline: no node may be running on the directories. All functions block.

mod inspect;
mod recover;
mod restore;

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

pub use peat_gateway_state::SnapshotError;
pub use peat_gateway_state::apply::restore::Backup;
use peat_gateway_state::ids::{Hash32, NodeId};
use peat_gateway_state::record::ClusterOrigin;

use crate::error::StartError;
use crate::store::StoreError;
use crate::store::restore::BuildError;
use peat_gateway_host::causes::chain;

pub use inspect::{carried_move, inspect, inspect_download, inspect_stream};
pub use recover::{RecoverOptions, preview_recovery, recover};
pub(crate) use recover::{open_survivor, survey_of};
pub use restore::{Operator, restore};

pub(crate) fn store_error(error: &StoreError) -> SnapshotError {
    let text = chain(error);
    match error {
        StoreError::Snapshot(_) => SnapshotError::Rejected(text),
        StoreError::File { doing: "open", .. } => SnapshotError::Rejected(text),
        _ => SnapshotError::Failed(text),
    }
}

fn directory_error(error: &StartError) -> SnapshotError {
    SnapshotError::Rejected(chain(error))
}

fn build_error(error: BuildError) -> SnapshotError {
    match error {
        BuildError::Store(error) => store_error(&error),
        BuildError::Start(error) => directory_error(&error),
    }
}

/// The progress of a pass over a snapshot or a disk, as reported to the caller's callback.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Rows read so far.
    pub rows: u64,
    /// Total number of rows to read, or 0 if unknown.
    pub rows_total: u64,
}

/// The description of a snapshot whose checksums and hashes were all verified.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// Format version of the file.
    pub format: u32,
    /// The cluster that was backed up, or `None` if it had no ID.
    pub cluster_id: Option<[u8; 16]>,
    /// Index of the last entry that the snapshot contains; 0 for an empty state.
    pub applied_index: u64,
    /// The term of the last entry that the snapshot contains.
    pub applied_term: u64,
    /// The members as of `applied_index`.
    pub members: Vec<SnapshotMember>,
    /// Hash of the state.
    pub state_hash: Hash32,
    /// Newest command version that the cluster had agreed on, or `None` if it was not yet initialized.
    pub command_version: Option<u16>,
    /// Cryptographically bound to every encrypted secret. A restore preserves it.
    pub seal_domain: Option<[u8; 16]>,
    /// The cluster's key check, which only its active key decrypts. Empty if the cluster was not yet initialized.
    pub key_check: Vec<u8>,
    /// Where the state came from, if its cluster was itself created by a restore.
    pub origin: Option<ClusterOrigin>,
    /// The cluster's clock as of `applied_index`, in Unix ms.
    pub clock_ms: u64,
    /// Total number of rows across all key spaces.
    pub rows: u64,
    /// Row and byte counts per kind of row, in the order of their key spaces. Kinds without rows are omitted.
    pub spaces: Vec<SpaceUse>,
    /// Size of the snapshot in bytes.
    pub bytes: u64,
}

/// A member of the cluster that was backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMember {
    /// The member's ID in the cluster that was backed up.
    pub node_id: NodeId,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    pub name: String,
    /// `host:port` of its peer listener.
    pub peer_address: String,
    /// True for a voter, false for a learner.
    pub voter: bool,
}

/// The size of one kind of row in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpaceUse {
    /// The name of the kind, which is that of its key space unless it shares one.
    pub space: &'static str,
    /// The number of rows.
    pub rows: u64,
    /// Total size of the keys and values in bytes.
    pub bytes: u64,
}

/// A new cluster that has not been started yet.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// A newly generated ID, so that nodes of the old cluster are rejected.
    pub cluster_id: [u8; 16],
    /// The ID of the new cluster's only node.
    pub node_id: NodeId,
    /// The log index of the new cluster's initial state.
    pub index: u64,
    /// The hash of the new cluster's initial state.
    pub state_hash: Hash32,
    /// The ID of the cluster that the state was taken from.
    pub from_cluster: [u8; 16],
    /// The index of the old cluster's last entry that the state contains.
    pub from_index: u64,
    /// Number of rows read.
    pub rows: u64,
    /// The subdirectory that the old data was moved to, or `None` if there was no data.
    pub retired: Option<PathBuf>,
}

/// The result of a successful restore or recovery.
#[derive(Clone, Debug)]
pub enum RestoreOutcome {
    /// A new cluster's data directory.
    New(NewCluster),
    /// An earlier attempt was interrupted while switching directories. This call finished the
    /// switch, and did nothing else.
    Completed,
}

/// The contents of a stopped node's disk, for an operator to review before a recovery.
#[derive(Clone, Debug)]
pub struct RecoveryPreview {
    /// The cluster that the node belonged to.
    pub cluster_id: [u8; 16],
    /// The ID of the node that the disk belonged to.
    pub node_id: NodeId,
    /// The latest membership recorded on the disk.
    pub members: Vec<SnapshotMember>,
    /// The last applied entry on the disk.
    pub applied_index: u64,
    /// The hash of the state at `applied_index`, recomputed from all rows.
    pub applied_hash: Hash32,
    /// The last entry that the node knew to be committed.
    pub committed_index: u64,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
    /// Number of entries that the node had acknowledged as durable but that are missing from its disk.
    pub lost_entries: u64,
    /// The log entries after `applied_index`.
    pub pending: Vec<PendingEntry>,
    /// The last entry that the new cluster will contain.
    pub kept_index: u64,
    /// The hash of the state at `kept_index`, whose first digits the operator must type.
    pub kept_hash: Hash32,
}

/// A log entry that the stopped node's stored state doesn't contain yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEntry {
    /// The entry's index in the old log.
    pub index: u64,
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// Whether the node knew that the entry is committed.
    pub committed: bool,
    /// Whether the entry becomes part of the new cluster's state.
    pub kept: bool,
    /// A human-readable description of the entry's kind, without its contents.
    pub what: String,
}

fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
