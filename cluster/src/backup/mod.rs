//! Backups: snapshots inspected, restored into a new cluster, and clusters that lost their quorum
//! recovered from what one node still has.
//!
//! ```text
//!   snapshot file ──inspect──► every checksum, every row
//!        │
//!        └──restore──► data directory of a new cluster's only node ◄──recover── a stopped node's disk
//!                       new cluster id, new node id, numbers raised
//! ```
//!
//! All of this is offline: no node runs on the directories while it happens. Everything here blocks.

mod inspect;
mod recover;
mod restore;

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

pub use peat_gateway_state::apply::restore::Backup;
use peat_gateway_state::ids::{Hash32, NodeId};
use peat_gateway_state::record::ClusterOrigin;
use thiserror::Error;

use crate::causes::chain;
use crate::error::StartError;
use crate::store::StoreError;
use crate::store::restore::BuildError;

pub use inspect::{inspect, inspect_stream};
pub use recover::{RecoverOptions, recover, survey};
pub use restore::{Operator, restore};

/// Why writing or inspecting a snapshot, a restore or a recovery failed.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file or the directory can't be used for this, or the request was not accepted. Nothing was
    /// changed, and doing it again changes nothing.
    #[error("{0}")]
    Refused(String),
    /// A disk, a database or a connection failed.
    #[error("{0}")]
    Failed(String),
}

impl SnapshotError {
    pub(crate) fn of(error: &StoreError) -> Self {
        let text = chain(error);
        match error {
            StoreError::Snapshot(_) => SnapshotError::Refused(text),
            StoreError::File { doing: "open", .. } => SnapshotError::Refused(text),
            _ => SnapshotError::Failed(text),
        }
    }

    fn of_directory(error: &StartError) -> Self {
        SnapshotError::Refused(chain(error))
    }

    fn of_build(error: BuildError) -> Self {
        match error {
            BuildError::Store(error) => Self::of(&error),
            BuildError::Start(error) => Self::of_directory(&error),
        }
    }
}

/// The progress of a pass over a snapshot or a disk, as reported to the caller's callback.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Rows read so far.
    pub rows: u64,
    /// The number of rows to read in all; 0 where unknown.
    pub rows_total: u64,
}

/// The description of a snapshot whose checksums and hashes were all verified.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// Format of the file.
    pub format: u32,
    /// The cluster that was backed up; `None` for a cluster without an id.
    pub cluster_id: Option<[u8; 16]>,
    /// Index of the last entry that the snapshot contains; 0 for an empty state.
    pub applied_index: u64,
    /// The term of the last entry that the snapshot contains.
    pub applied_term: u64,
    /// The members as of `applied_index`.
    pub members: Vec<SnapshotMember>,
    /// Hash of the state.
    pub state_hash: Hash32,
    /// Newest version of commands that the cluster had agreed on; `None` before it was initialised.
    pub command_version: Option<u16>,
    /// Bound into every sealed secret; a restore keeps it.
    pub seal_domain: Option<[u8; 16]>,
    /// Where the state came from, if its cluster was restored itself.
    pub origin: Option<ClusterOrigin>,
    /// The cluster's clock as of `applied_index`, in Unix ms.
    pub clock_ms: u64,
    /// The number of rows in all key spaces together.
    pub rows: u64,
    /// Rows and bytes by key space, empty ones left out, in key order.
    pub spaces: Vec<SpaceUse>,
    /// Bytes of the snapshot.
    pub bytes: u64,
}

/// A member of the cluster that was backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMember {
    /// The member's id in the cluster that was backed up.
    pub node_id: NodeId,
    /// The node's name for people, from `PEAT_NODE_NAME`.
    pub name: String,
    /// `host:port` of its peer listener.
    pub peer_address: String,
    /// True for a voter, false for a learner.
    pub voter: bool,
}

/// The size of one key space in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpaceUse {
    /// The name of the key space.
    pub space: &'static str,
    /// The number of rows in the key space.
    pub rows: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

/// A new cluster, not started yet.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// A fresh id, so that nodes of the old cluster are refused.
    pub cluster_id: [u8; 16],
    /// The id of the new cluster's only node.
    pub node_id: NodeId,
    /// The log index of the new cluster's first state.
    pub index: u64,
    /// The hash of the new cluster's first state.
    pub state_hash: Hash32,
    /// The id of the cluster that the state was taken from.
    pub from_cluster: [u8; 16],
    /// The index of the old cluster's last entry that the state contains.
    pub from_index: u64,
    /// Rows that were read.
    pub rows: u64,
    /// The folder to which the directory's old data was moved; `None` where there was no data.
    pub retired: Option<PathBuf>,
}

/// The result of a successful restore or recovery.
#[derive(Clone, Debug)]
pub enum Made {
    /// A new cluster's data directory.
    New(NewCluster),
    /// An earlier attempt was interrupted while switching directories. This call finished the
    /// switch, and did nothing else.
    Completed,
}

/// The content of a stopped node's disk, for an operator to review before a recovery.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The cluster that the node belonged to.
    pub cluster_id: [u8; 16],
    /// The id of the node that the disk belonged to.
    pub node_id: NodeId,
    /// The newest members that its disk knows of.
    pub members: Vec<SnapshotMember>,
    /// The last applied entry on the disk.
    pub applied_index: u64,
    /// The hash of the state at `applied_index`, recomputed from all rows.
    pub applied_hash: Hash32,
    /// The last entry that the node knew to be committed.
    pub committed_index: u64,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
    /// Entries that the node had promised to keep and that are gone from its disk.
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
    /// The kind of entry in words, without its content.
    pub what: String,
}

fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
