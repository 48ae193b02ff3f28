//! Nodes that were members and never will be again.

use minicbor::{Decode, Encode};

use crate::ids::NodeId;

/// A removed node. Kept for ever: its id never comes back.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemovedNode {
    /// The retired id, whose calls every member refuses.
    #[n(0)]
    pub node: NodeId,
    /// The name that the node had as a member.
    #[n(1)]
    pub name: String,
    /// `host:port` of its peer listener.
    #[n(2)]
    pub peer_address: String,
    /// Unix time in ms of the removal.
    #[n(3)]
    pub removed_at: u64,
    /// Log index of the command that retired the node's id.
    #[n(4)]
    pub index: u64,
}
