//! Leader-only commands, fenced by term and epoch.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, Epoch, NodeId, OrgId, SinkId};
use crate::record::Peer;

/// The term and epoch under which a leader proposes. `apply` rejects a command with a stale fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fence {
    /// The Raft term in which the command was proposed; must match the term of its log entry.
    #[n(0)]
    pub term: u64,
    /// The epoch that the leader claimed; must be the latest. `None` only before the first epoch.
    #[n(1)]
    pub epoch: Option<Epoch>,
}

/// The first entry of a new leader. Its log index becomes the epoch.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClaimEpoch {
    /// The Raft term of the proposer.
    #[n(0)]
    pub term: u64,
    /// The new leader that claims the epoch.
    #[n(1)]
    pub node: NodeId,
}

/// Advances the cursors of multiple sinks in one command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommitCursors {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// One advance per sink. An advance that would move backward or past the journal is dropped,
    /// without affecting the rest.
    #[n(1)]
    pub advances: Vec<CursorAdvance>,
}

/// The acknowledged position of one sink.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CursorAdvance {
    /// The sink's organization.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose cursor moves.
    #[n(1)]
    pub sink_id: SinkId,
    /// Everything up to and including this sequence is acknowledged.
    #[n(2)]
    pub acknowledged: u64,
    /// Acknowledged ranges above the cursor: inclusive, ascending, disjoint, at most 256.
    #[n(3)]
    pub ahead: Vec<(u64, u64)>,
    /// The [`crate::record::Cursor::round`] in which the worker started.
    #[n(4)]
    pub round: Option<u64>,
    /// Replaces [`crate::record::Cursor::checkpoint`]; `None` keeps it. Requires version 8 if set.
    #[n(5)]
    pub checkpoint: Option<String>,
    /// Raises [`crate::record::Cursor::delivered`] to this total. Requires version 8 if set.
    #[n(6)]
    pub delivered: Option<u64>,
}

/// Deletes journal rows whose last event is at or below `through`.
///
/// Rejected if an enabled sink's cursor is below `through`. One command deletes at most 256 rows and 8 MiB,
/// but at least one row. The leader repeats the command as long as
/// [`crate::record::OrganizationCounters::journal_trimmed`] advances.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrimJournal {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization whose journal is trimmed.
    #[n(1)]
    pub org_id: OrgId,
    /// The last sequence that may be deleted.
    #[n(2)]
    pub through: u64,
}

/// Maximum number of peers in one [`RecordPeers`]; more are rejected with `too_many_peers`.
pub const PEERS_PER_COMMAND_MAX: usize = 64;

/// Records the addresses of mesh nodes, so that the next leader can dial them immediately.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordPeers {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that the peers belong to.
    #[n(2)]
    pub app_id: AppId,
    /// At most 64; each replaces the record of its `peer_id`.
    #[n(3)]
    pub peers: Vec<Peer>,
}

/// Raises the cluster's version, which enables that version's commands and locks older builds out.
/// Does nothing if the cluster has already reached the version.
///
/// Proposed only after every member has reported that it supports the version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RaiseVersion {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The new version.
    #[n(1)]
    pub version: u16,
}
