//! The cluster's members: the changes that an operator may order, and their outcomes.
//!
//! ```text
//!  new data directory ──join, add──► learner ──caught up──► voter ──remove──► removed, for ever
//!                                       └── stays one where an operator said so
//! ```
//!
//! Any node accepts an order and forwards it. The leader checks the order, records it in the
//! cluster's audit chain, and then makes the change. An order that names a membership
//! ([`MembershipView::index`]) is refused once a newer membership exists. See ADR 0006.

use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::{Refusal, RefusalKind};
use peat_gateway_state::record::RemovedNode;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::watch;

/// A learner counts as caught up while it lacks fewer log entries than this.
pub const CAUGHT_UP_ENTRIES_MAX: u64 = 1_000;

/// How a new node finds its cluster, and when learners are promoted.
#[derive(Clone, Debug)]
pub struct MembershipConfig {
    /// Addresses of members; a new node asks them to be taken in instead of making a cluster.
    pub join: Vec<String>,
    /// With `join`: stays a learner until an operator promotes it.
    pub learner_only: bool,
    /// DNS names, as `host:port`, that resolve to all first members, this node included.
    pub discover: Vec<String>,
    /// With `discover`: how many first members there are; all must say that they are new.
    pub expect: usize,
    /// A new node waits for [`crate::Handle::found`], [`crate::Handle::join`], or to be added.
    pub wait: bool,
    /// The leader promotes learners that have caught up.
    pub auto_promote: bool,
    /// How long a learner must have been caught up before the leader promotes it automatically.
    pub promote_after: Duration,
    /// Set where an orchestrator runs the nodes, and replaces `expect` in naming the founders of
    /// the cluster. Such a node is ready only with a vote, and begins as a new node in the data
    /// directory of a removed one.
    pub orchestrator: Option<watch::Receiver<Founders>>,
}

/// Which new nodes an orchestrator lets make a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Founders {
    /// The nodes with these names, all of them; the first one begins.
    Named(Vec<String>),
    /// No cluster may be made now. The text completes "the bootstrap waits for".
    Nobody(String),
}

impl Default for MembershipConfig {
    fn default() -> Self {
        Self {
            join: Vec::new(),
            learner_only: false,
            discover: Vec::new(),
            expect: 0,
            wait: false,
            auto_promote: true,
            promote_after: Duration::from_secs(10),
            orchestrator: None,
        }
    }
}

/// A change of members or of the leader, for [`crate::Handle::change_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipOrder {
    /// Take in the node that waits at an address, as a learner.
    Add {
        /// `host:port` of its peer listener.
        peer_address: String,
        /// The node stays a learner until an operator promotes it.
        learner_only: bool,
    },
    /// Give a learner that has caught up a vote.
    Promote {
        /// The learner that gets the vote.
        node: NodeId,
        /// The member whose place the learner takes, removed in the same change.
        replaces: Option<NodeId>,
    },
    /// Remove a member for good.
    Remove {
        /// The member to remove; its id is never admitted again.
        node: NodeId,
        /// The operator's reason for a removal after which the voters that answer are no quorum.
        forced: Option<String>,
    },
    /// Hand leadership on.
    Transfer {
        /// The next leader; `None` picks the voter whose log is closest to the leader's.
        to: Option<NodeId>,
    },
}

/// An order that was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipChanged {
    /// Log index of the membership afterwards.
    pub membership: u64,
    /// The node that the order was about; after a transfer, the new leader.
    pub node: NodeId,
    /// A log index that contains the audit entry.
    pub index: u64,
}

/// An order that was not carried out.
#[derive(Clone, Debug, Error)]
pub enum MembershipError {
    /// Nothing happened: the order contradicts the rules or the current membership.
    #[error("{}", .0.detail)]
    Refused(Refusal),
    /// Nothing happened: try again.
    #[error("could not change the membership: {0}")]
    Unavailable(String),
    /// The membership may have changed; the next leader finishes a change that has begun.
    #[error("the outcome of the change of members is unknown: {0}")]
    Unknown(String),
}

impl MembershipError {
    pub(crate) fn refused(kind: RefusalKind, code: &str, detail: impl Into<String>) -> Self {
        Self::Refused(Refusal::new(kind, code, detail))
    }
}

/// The membership's position and the removed nodes, as one node knows them.
#[derive(Clone, Debug, Default)]
pub struct MembershipView {
    /// Log index of the membership, which an order may name as its precondition; 0 before the first
    /// membership.
    pub index: u64,
    /// Whether a change is under way: two voter sets must agree.
    pub joint: bool,
    /// Nodes that were removed.
    pub removed: Vec<RemovedNode>,
}

/// Why a node is no part of its cluster any more. The process must end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The node was removed, which its data directory records for good.
    Removed,
    /// Another process runs with a copy of this node's data directory.
    Duplicate(String),
}

/// Codes of refusals that orders give. Scripts compare them: a code is never renamed.
pub mod code {
    /// The node is a member already.
    pub const ALREADY_MEMBER: &str = "already_member";
    /// The node belongs to another cluster.
    pub const FOREIGN_CLUSTER: &str = "foreign_cluster";
    /// The voters that answer would be no quorum.
    pub const WOULD_LOSE_QUORUM: &str = "would_lose_quorum";
    /// The cluster would have no voter left.
    pub const LAST_VOTER: &str = "last_voter";
    /// The learner lacks too many entries.
    pub const NOT_CAUGHT_UP: &str = "not_caught_up";
    /// The node to promote has a vote already.
    pub const NOT_A_LEARNER: &str = "not_a_learner";
    /// The node that is to lead has no vote.
    pub const NOT_A_VOTER: &str = "not_a_voter";
    /// The node's build is too old for the cluster, or too new.
    pub const UNSUPPORTED_VERSION: &str = "unsupported_version";
    /// The address can't be reached, or another node answers there.
    pub const UNREACHABLE_NODE: &str = "unreachable_node";
    /// Two processes run with copies of one data directory.
    pub const DUPLICATE_NODE: &str = "duplicate_node";
    /// The node is no member.
    pub const NOT_A_MEMBER: &str = "not_a_member";
    /// This node belongs to a cluster already.
    pub const ALREADY_IN_A_CLUSTER: &str = "already_in_a_cluster";
    /// The reason of a forced removal is missing or too long.
    pub const INVALID_REASON: &str = "invalid_reason";
}
