//! Leader work: fenced by term and epoch.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, Epoch, NodeId, OrgId, SinkId};
use crate::record::Peer;

/// The term and epoch under which a leader proposes. `apply` refuses a command with an outdated
/// fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fence {
    /// The Raft term in which the command was proposed; must be its entry's term.
    #[n(0)]
    pub term: u64,
    /// The epoch that the leader claimed; must be the newest. `None` only before there is one.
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

/// Moves cursors forward, for several sinks at once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommitCursors {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// One advance per sink. An advance that would move backwards or past the journal is dropped,
    /// without affecting the rest.
    #[n(1)]
    pub advances: Vec<CursorAdvance>,
}

/// How far one sink has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CursorAdvance {
    /// The sink's organisation.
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
    /// The [`crate::record::Cursor::round`] in which the worker began.
    #[n(4)]
    pub round: Option<u64>,
}

/// Deletes journal rows whose last event is at or below `through`.
///
/// Refused where an enabled sink's cursor is below `through`. One command deletes at most 256 rows
/// and 8 MiB (at least one row); the leader asks again while
/// [`crate::record::OrganizationCounters::journal_trimmed`] moves.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrimJournal {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation whose journal is trimmed.
    #[n(1)]
    pub org_id: OrgId,
    /// The last sequence that may go.
    #[n(2)]
    pub through: u64,
}

/// Most peers in one [`RememberPeers`]; more are refused with `too_many_peers`.
pub const PEERS_PER_COMMAND_MAX: usize = 64;

/// Remembers where mesh nodes were reached, so that the next leader dials them at once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RememberPeers {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation in whose mesh the peers were met.
    #[n(2)]
    pub app_id: AppId,
    /// At most 64; each replaces the record of its `peer_id`.
    #[n(3)]
    pub peers: Vec<Peer>,
}

/// Raises the cluster's version, which enables that version's commands and locks older builds out.
/// Does nothing if the cluster has already reached the version.
///
/// Proposed only when every member has said that it understands the version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RaiseVersion {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The new version.
    #[n(1)]
    pub version: u16,
}
