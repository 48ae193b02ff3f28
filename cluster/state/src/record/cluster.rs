//! Cluster-wide records.

use minicbor::{Decode, Encode};

use crate::ids::{Epoch, Hash32, NodeId};

/// The rows of [`crate::Space::Cluster`]; the byte is the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ClusterKey {
    /// The row of [`ClusterSettings`], which all nodes share.
    Settings = 1,
    /// The row of [`ClusterEpoch`], which fences leader-only commands.
    Epoch = 2,
    /// The row of [`ClusterClock`], the time source of `apply`.
    Clock = 3,
    /// The row of [`ClusterOrigin`], in a restored or recovered cluster.
    Origin = 16,
    /// The row of [`super::KeyRewrap`], the progress of a key rotation.
    Rewrap = 32,
}

/// Settings that all nodes share.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClusterSettings {
    /// Generated at initialization. Every message between nodes carries it.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// Bound into every encrypted secret; a restore keeps it while the cluster ID changes.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub seal_domain: [u8; 16],
    /// Commands up to this version may be proposed.
    #[n(2)]
    pub version: u16,
    /// How long idempotency records are retained, in ms.
    #[n(3)]
    pub idempotency_retention_ms: u64,
    /// How long delivered journal rows are retained, in ms; 0 trims immediately up to the slowest cursor.
    #[n(4)]
    pub journal_retention_ms: u64,
    /// A known plaintext, encrypted at initialization. A node with the wrong key can't decrypt it and fails
    /// to start.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub key_check: Vec<u8>,
    /// Whether the leader or an operator finishes an upgrade; `None` is [`Upgrade::Auto`].
    #[n(6)]
    pub upgrade: Option<Upgrade>,
}

/// How the cluster's version is raised once every member supports a newer one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Upgrade {
    /// The leader raises the version once every member has run the newer build for a while.
    #[default]
    #[n(0)]
    Auto,
    /// Only an operator's `cluster upgrade` raises the version.
    #[n(1)]
    Manual,
}

/// The current epoch. Only its leader's leader-only commands are accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterEpoch {
    /// Log index of the `ClaimEpoch` entry.
    #[n(0)]
    pub epoch: Epoch,
    /// The node that claimed the epoch.
    #[n(1)]
    pub node: NodeId,
    /// The Raft term of that entry.
    #[n(2)]
    pub term: u64,
}

/// The cluster's clock: the latest applied timestamp. It is the only time source for expiration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterClock {
    /// Unix time in ms.
    #[n(0)]
    pub now: u64,
    /// All idempotency records that expire before this time have been purged. The next scan for expired
    /// records starts here, to skip the deleted rows at the start of the range.
    #[n(1)]
    pub forgotten_before: u64,
}

/// How long a restored cluster relearns certificates and revocations from its meshes, in ms: 90 days.
pub const RELEARNING_MS: u64 = 90 * 24 * 3600 * 1000;

/// The origin of the state. The row is absent if the cluster was bootstrapped empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterOrigin {
    /// The ID of the cluster that the state was taken from.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// The last log index of that cluster that the state includes.
    #[n(1)]
    pub index: u64,
    /// Hash of its state at that entry.
    #[n(2)]
    pub state_hash: Hash32,
    /// How many times the state has moved to a new cluster, including this time.
    #[n(3)]
    pub generation: u32,
    /// Unix time in ms.
    #[n(4)]
    pub restored_at: u64,
    /// The time up to which that cluster's state is included, in Unix ms; `None` if an older build restored it.
    #[n(5)]
    pub as_of: Option<u64>,
    /// Whether delivery and mesh observation are paused until an operator releases the cluster.
    #[n(6)]
    pub is_held: Option<bool>,
}
