//! The status that a node reports for itself and the other members: roles, progress and versions.

use std::time::Duration;

use peat_gateway_state::ids::{Epoch, Hash32, NodeId};

use crate::health::Alarm;

/// Whether this node may do leader work, as [`crate::Handle::leadership`] reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Leadership {
    /// Another node is the leader, or there is no leader.
    #[default]
    Follower,
    /// This node is the leader and its epoch is committed and applied locally, so leader work may run.
    Leader {
        /// The Raft term in which this node leads.
        term: u64,
        /// The epoch that leader work carries.
        epoch: Epoch,
    },
}

/// A node's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Orders all writes and replicates them to the other nodes.
    Leader,
    /// Follows a leader and votes.
    Follower,
    /// Is campaigning to become the leader.
    Candidate,
    /// Follows a leader but doesn't vote.
    Learner,
    /// Is unreachable or has stopped.
    Down,
}

/// A node as `GET /cluster` shows it.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The ID that was generated for the node's data directory.
    pub node_id: NodeId,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    pub name: String,
    /// The URL of the node's HTTP API.
    pub http_address: String,
    /// The `host:port` of the node's peer listener.
    pub peer_address: String,
    /// The node's current Raft role.
    pub role: Role,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// Whether the node responded to the status request.
    pub reachable: bool,
    /// The node's current Raft term.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied_index: u64,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
    /// The last index at which the node's log is known to match the leader's; `None` if no
    /// leader reports one.
    pub matched_index: Option<u64>,
    /// The number of entries by which the node lags behind the leader's log.
    pub lag: Option<u64>,
    /// Milliseconds since the node last acknowledged the leader's heartbeat; `None` on the leader
    /// itself.
    pub last_contact_ms: Option<u64>,
    /// Hash of the node's state at `applied_index`; `None` while it is down.
    pub state_hash: Option<Hash32>,
    /// The version of the node's build; empty while the node is down.
    pub build_version: String,
    /// The cluster versions that the node's build supports; `None` while the node is down.
    pub versions: Option<NodeVersions>,
    /// Why the node didn't respond, and what to do.
    pub problem: Option<String>,
    /// The node's raised alarms; empty while the node is down.
    pub alarms: Vec<Alarm>,
    /// Whether the node's disk is below [`crate::SpaceLevels::trim_bytes`].
    pub needs_space: bool,
}

/// The versions of commands and records that a node's build understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeVersions {
    /// The oldest cluster version that the build can run in.
    pub min: u16,
    /// The newest cluster version that the build can run in.
    pub max: u16,
    /// Time remaining until the node agrees to an automatic cluster version upgrade.
    pub agrees_in: Duration,
}

/// A pending upgrade: a member supports a newer version than the cluster's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The target cluster version.
    pub to: u16,
    /// One message for each member that blocks the upgrade; empty if the version can be raised
    /// now.
    pub held_back_by: Vec<String>,
    /// Time until the leader raises the version automatically; `None` if no automatic upgrade is pending.
    pub automatic_in: Option<Duration>,
}

/// The result of a request to raise the cluster's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionRaised {
    /// The cluster's version before the request.
    pub from: u16,
    /// The cluster's version after the request; equal to `from` if it was already up to date.
    pub to: u16,
    /// A log index at which the cluster has the new version.
    pub applied_index: u64,
}
