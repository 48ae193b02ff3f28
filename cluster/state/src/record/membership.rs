//! Nodes that were permanently removed from the cluster.

use minicbor::{Decode, Encode};

use crate::ids::NodeId;

/// A removed node. The record is kept indefinitely so that its ID can never rejoin.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemovedNode {
    /// The retired ID. Every member rejects RPCs from it.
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
    /// Log index of the command that retired the node's ID.
    #[n(4)]
    pub index: u64,
}
