//! Membership requests to the leader, and its responses.

use peat_gateway_state::Actor;
use peat_gateway_state::outcome::Rejection;

use crate::membership::{MembershipChanged, MembershipCommand};
use crate::raft::Member;

/// The operation that the leader should perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// An operator's request.
    Operator(MembershipCommand),
    /// A new node's request to join.
    Join(Announcement),
    /// A member reports its boot ID and addresses.
    Announce(Announcement),
}

/// The IDs, name and addresses that a node reports to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announcement {
    pub(crate) node_id: u64,
    pub(crate) member: Member,
    pub(crate) boot_id: u64,
}

/// An operation, and the caller that requested it.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) operation: Operation,
    pub(crate) actor: Actor,
    /// If set, the request is rejected unless this is the log index of the current membership.
    pub(crate) expected: Option<u64>,
}

/// The result of one attempt to send a request to a leader.
#[derive(Clone, Debug)]
pub(crate) enum ChangeResult {
    Changed(MembershipChanged),
    /// No effect: the node isn't the leader. Contains the leader that the node knows of.
    NotLeader(Option<u64>),
    /// No effect, and the same request would be rejected again.
    Rejected(Rejection),
    /// No effect, but a retry may succeed.
    Nothing(String),
    /// The request may have been executed.
    Unknown(String),
}
