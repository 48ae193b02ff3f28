//! What the leader is asked to do about members, and what the leader answers.

use peat_gateway_state::Actor;
use peat_gateway_state::outcome::Refusal;

use crate::membership::{MembershipChanged, MembershipOrder};
use crate::raft::Member;

/// What the leader is asked to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// An operator's order.
    Asked(MembershipOrder),
    /// A new node asks to be taken in.
    Join(Announced),
    /// A member reports its start and its addresses.
    Announce(Announced),
}

/// The ids, name and addresses that a node reports to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announced {
    pub(crate) node_id: u64,
    pub(crate) member: Member,
    pub(crate) boot_id: u64,
}

/// An order, and the caller that gave it.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) order: Order,
    pub(crate) actor: Actor,
    /// Refuse unless this is the log index of the membership.
    pub(crate) expected: Option<u64>,
}

/// The result of one attempt to give an order to a leader.
#[derive(Clone, Debug)]
pub(crate) enum Answer {
    Changed(MembershipChanged),
    /// Nothing happened: the node doesn't lead. Holds the leader that the node knows of.
    NotLeader(Option<u64>),
    /// Nothing happened, and the same order would be refused again.
    Refused(Refusal),
    /// Nothing happened, for now.
    Nothing(String),
    /// The order may have been carried out.
    Unknown(String),
}
