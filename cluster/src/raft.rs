//! The cluster's type configuration for openraft: one leader per term, an opaque command type, and
//! no serde.

use std::fmt;
use std::time::SystemTime;

use bytes::Bytes;
use peat_gateway_state::{Applied, Outcome};

/// A member as stored in openraft's membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Member {
    /// `host:port` of the peer listener.
    pub peer_address: String,
    /// URL of the HTTP API.
    pub http_address: String,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    pub name: String,
    /// Whether this learner is promoted only by an operator.
    pub learner_only: bool,
}

/// A command in the log: the leader's timestamp and the encoded envelope, which is never decoded in transit.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct LogCommand {
    /// Unix time in ms according to the leader's clock.
    pub time_ms: u64,
    /// CBOR envelope of crate `state`.
    pub envelope: Bytes,
}

impl fmt::Debug for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LogCommand({} bytes at {})", self.envelope.len(), self.time_ms)
    }
}

impl fmt::Display for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// What the state machine returns to the proposer. It is neither stored nor replicated.
#[derive(Clone, Debug)]
pub(crate) struct ApplyResult {
    /// The result of `apply`. Blank and membership entries have none.
    pub applied: Option<Applied>,
    /// The batch that contained the entry, if tracing is on.
    pub batch: Option<AppliedBatch>,
}

/// The size and timing of a batch of applied entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppliedBatch {
    pub entries: usize,
    pub started_at: SystemTime,
    pub ended_at: SystemTime,
}

impl ApplyResult {
    /// Returns the outcome, and the index of the entry that produced it.
    pub(crate) fn into_outcome(self) -> Option<(Outcome, u64)> {
        self.applied.map(|applied| (applied.outcome, applied.index))
    }
}

openraft::declare_raft_types!(
    /// The cluster's Raft types.
    pub(crate) TypeConfig:
        D = LogCommand,
        R = ApplyResult,
        NodeId = u64,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        Vote = openraft::impls::Vote<Self::LeaderId>,
        Entry = openraft::impls::Entry<
            <Self::LeaderId as openraft::vote::RaftLeaderId>::Committed,
            Self::Payload,
        >,
        AsyncRuntime = openraft::impls::TokioRuntime,
);

pub(crate) type Entry = <TypeConfig as openraft::RaftTypeConfig>::Entry;
pub(crate) type Vote = <TypeConfig as openraft::RaftTypeConfig>::Vote;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;

/// A node's term and last durable entry, either currently or as of a vote or ack that it sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PersistedAck {
    /// The term of the node's vote.
    pub(crate) term: u64,
    /// The last entry in its log; `None` if only the vote is known.
    pub(crate) acknowledged: Option<LogId>,
}

impl PersistedAck {
    /// Whether a node whose current state is `now` has lost this vote or ack. The log may be shorter in a later
    /// term, because that term's leader may have truncated entries that were never committed.
    pub(crate) fn is_lost_by(&self, now: &PersistedAck) -> bool {
        now.term < self.term || (now.term == self.term && now.acknowledged < self.acknowledged)
    }
}
