//! Leader-only commands that record a membership change before the consensus layer makes it.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::NodeId;

/// Records a membership change before it is made, so that no change takes effect without an entry.
///
/// The membership itself is owned by the consensus layer and is not stored in a row, but a removal writes a
/// row that retires the node's ID. A leader that finds a retired node among the members completes the
/// removal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordMembership {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The change that is about to be made.
    #[n(1)]
    pub change: MembershipChange,
}

/// A cluster membership change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MembershipChange {
    /// Adds a node as a learner, which receives the log but does not vote.
    #[n(0)]
    Add(#[n(0)] MemberRecord),
    /// Promotes a learner to voter.
    #[n(1)]
    Promote {
        /// The learner to promote.
        #[n(0)]
        node: NodeId,
        /// The member that the learner replaces, and that is removed in the same change.
        #[n(1)]
        replaces: Option<MemberRecord>,
    },
    /// Permanently removes a member.
    #[n(2)]
    Remove {
        /// The member whose ID is retired.
        #[n(0)]
        member: MemberRecord,
        /// The operator's reason for forcing a removal that leaves the reachable voters without a quorum.
        #[n(1)]
        forced: Option<String>,
    },
    /// Updates a member's address or name.
    #[n(3)]
    Update(#[n(0)] MemberRecord),
    /// A new leader completes a change that a previous leader started.
    #[n(4)]
    Finish,
    /// Transfers leadership.
    #[n(5)]
    Transfer {
        /// The next leader; `None` picks the voter whose log is closest to the leader's.
        #[n(0)]
        to: Option<NodeId>,
    },
}

/// The recorded details of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MemberRecord {
    /// The ID that was generated for the member's data directory.
    #[n(0)]
    pub node: NodeId,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    #[n(1)]
    pub name: String,
    /// `host:port` of its peer listener.
    #[n(2)]
    pub peer_address: String,
}
