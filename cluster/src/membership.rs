//! Cluster membership: the changes that an operator can request, and their outcomes.
//!
//! ```text
//!  new data directory ──join, add──► learner ──caught up──► voter ──remove──► permanently removed
//!                                       └── remains a learner if an operator requested that
//! ```
//!
//! Any node accepts a request and forwards it. The leader validates the request, records it in the
//! cluster's audit chain, and then makes the change. A request that is conditional on a membership
//! ([`MembershipView::index`]) is rejected once a newer membership exists. See ADR 0006.

use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::{Rejection, RejectionKind};
use peat_gateway_state::record::RemovedNode;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::watch;

/// A learner counts as caught up while it lags by fewer than this many log entries.
pub const CAUGHT_UP_ENTRIES_MAX: u64 = 1_000;

/// How a new node finds its cluster, and when learners are promoted.
#[derive(Clone, Debug)]
pub struct MembershipConfig {
    /// Addresses of existing members. A new node joins through them instead of bootstrapping a cluster.
    pub join: Vec<String>,
    /// With `join`: the node remains a learner until an operator promotes it.
    pub learner_only: bool,
    /// DNS names, as `host:port`, that resolve to all initial members, including this node.
    pub discover: Vec<String>,
    /// With `discover`: the number of initial members. All of them must report that they are new.
    pub expect: usize,
    /// A new node waits for [`crate::Handle::bootstrap`], [`crate::Handle::join`], or to be added.
    pub wait: bool,
    /// The leader promotes learners that have caught up.
    pub auto_promote: bool,
    /// How long a learner must have been caught up before the leader promotes it automatically.
    pub promote_after: Duration,
    /// Set if an orchestrator runs the nodes. It determines the initial members in place of `expect`. An
    /// orchestrated node is ready only once it is a voter, and starts as a new node if its data directory
    /// belongs to a removed one.
    pub orchestrator: Option<watch::Receiver<InitialMembers>>,
}

/// Which new nodes an orchestrator allows to bootstrap a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InitialMembers {
    /// All of the nodes with these names. The first one initiates the bootstrap.
    Named(Vec<String>),
    /// Bootstrapping is currently not allowed. The text completes "bootstrap is waiting for".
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

/// A membership change or leadership transfer, for [`crate::Handle::change_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipCommand {
    /// Add the node that is waiting at an address as a learner.
    Add {
        /// `host:port` of its peer listener.
        peer_address: String,
        /// The node remains a learner until an operator promotes it.
        learner_only: bool,
    },
    /// Promote a learner that has caught up to voter.
    Promote {
        /// The learner to promote.
        node: NodeId,
        /// The member that the learner replaces, which is removed in the same change.
        replaces: Option<NodeId>,
    },
    /// Permanently remove a member.
    Remove {
        /// The member to remove. Its ID is never admitted again.
        node: NodeId,
        /// The operator's reason for forcing a removal that leaves too few reachable voters for a quorum.
        forced: Option<String>,
    },
    /// Transfer leadership.
    Transfer {
        /// The next leader; `None` picks the voter whose log is closest to the leader's.
        to: Option<NodeId>,
    },
}

/// The result of a successful membership request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipChanged {
    /// Log index of the resulting membership.
    pub membership: u64,
    /// The node that the request targeted; after a transfer, the new leader.
    pub node: NodeId,
    /// A log index that contains the audit entry.
    pub index: u64,
}

/// Why a membership request failed.
#[derive(Clone, Debug, Error)]
pub enum MembershipError {
    /// No effect: the request violates a rule or conflicts with the current membership.
    #[error("{}", .0.detail)]
    Rejected(Rejection),
    /// No effect: the caller may retry.
    #[error("could not change the membership: {0}")]
    Unavailable(String),
    /// The membership may have changed. The next leader completes a change that has started.
    #[error("the outcome of the membership change is unknown: {0}")]
    Unknown(String),
}

impl MembershipError {
    pub(crate) fn rejected(kind: RejectionKind, code: &str, detail: impl Into<String>) -> Self {
        Self::Rejected(Rejection::new(kind, code, detail))
    }
}

/// The membership's log position and the removed nodes, as known to one node.
#[derive(Clone, Debug, Default)]
pub struct MembershipView {
    /// Log index of the membership, which a request may use as its precondition; 0 before the first
    /// membership.
    pub index: u64,
    /// Whether a change is in progress (joint consensus), so that two voter sets must agree.
    pub joint: bool,
    /// Nodes that were removed.
    pub removed: Vec<RemovedNode>,
}

/// Why a node is no longer part of its cluster. The process must exit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The node was removed, which is permanently recorded in its data directory.
    Removed,
    /// Another process is running with a copy of this node's data directory, or the cluster still needs earlier builds.
    Failed(String),
}

/// Error codes for rejected membership requests. Scripts depend on them, so a code is never renamed.
pub mod code {
    /// The node is already a member.
    pub const ALREADY_MEMBER: &str = "already_member";
    /// The node belongs to another cluster.
    pub const FOREIGN_CLUSTER: &str = "foreign_cluster";
    /// The reachable voters would not form a quorum.
    pub const WOULD_LOSE_QUORUM: &str = "would_lose_quorum";
    /// The cluster would have no voter left.
    pub const LAST_VOTER: &str = "last_voter";
    /// The learner lags by too many entries.
    pub const NOT_CAUGHT_UP: &str = "not_caught_up";
    /// The node to promote is already a voter.
    pub const NOT_A_LEARNER: &str = "not_a_learner";
    /// The target of a leadership transfer is not a voter.
    pub const NOT_A_VOTER: &str = "not_a_voter";
    /// The node's build is too old for the cluster, or too new.
    pub const UNSUPPORTED_VERSION: &str = "unsupported_version";
    /// The address is unreachable, or a different node responds there.
    pub const UNREACHABLE_NODE: &str = "unreachable_node";
    /// Two processes are running with copies of the same data directory.
    pub const DUPLICATE_NODE: &str = "duplicate_node";
    /// The node is not a member.
    pub const NOT_A_MEMBER: &str = "not_a_member";
    /// This node already belongs to a cluster.
    pub const ALREADY_IN_A_CLUSTER: &str = "already_in_a_cluster";
    /// The reason for a forced removal is missing or too long.
    pub const INVALID_REASON: &str = "invalid_reason";
}
