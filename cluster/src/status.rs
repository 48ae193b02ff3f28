//! What a node reports of itself and of the other members: roles, progress and versions.

use std::time::Duration;

use peat_gateway_state::ids::{Epoch, Hash32, NodeId};

use crate::health::Alarm;

/// Whether this node may do leader work, as [`crate::Handle::leadership`] reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Leadership {
    /// Another node leads, or none.
    #[default]
    Follower,
    /// This node leads, its epoch is committed and applied here: leader work may run.
    Leader {
        /// The Raft term in which this node leads.
        term: u64,
        /// The epoch that leader work carries.
        epoch: Epoch,
    },
}

/// A node's part in consensus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Orders all writes and replicates them to the other nodes.
    Leader,
    /// Follows a leader and votes.
    Follower,
    /// Asks the voters to elect it as the leader.
    Candidate,
    /// Follows without a vote.
    Learner,
    /// Is not reachable, or ended.
    Down,
}

/// A node as `GET /cluster` shows it.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The id that was minted for the node's data directory.
    pub node_id: NodeId,
    /// The node's name for people, from `PEAT_NODE_NAME`.
    pub name: String,
    /// The URL of the node's HTTP API.
    pub http_address: String,
    /// The `host:port` of the node's peer listener.
    pub peer_address: String,
    /// The node's part in consensus at the moment.
    pub role: Role,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// Whether the node answered the request for its status.
    pub reachable: bool,
    /// The node's current Raft term.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied_index: u64,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
    /// The last index at which the node's log is known to match the leader's; `None` where no
    /// leader reports one.
    pub matched_index: Option<u64>,
    /// How many entries of the leader's log the node lacks.
    pub lag: Option<u64>,
    /// Milliseconds since the node last answered the leader's heartbeat; `None` on the leader
    /// itself.
    pub last_contact_ms: Option<u64>,
    /// Hash of the node's state at `applied_index`; `None` while it is down.
    pub state_hash: Option<Hash32>,
    /// The version of the node's build; empty while the node is down.
    pub build_version: String,
    /// The cluster versions that the node's build supports; `None` while the node is down.
    pub versions: Option<NodeVersions>,
    /// Why the node didn't answer, and what to do.
    pub problem: Option<String>,
    /// The node's raised alarms; empty while the node is down.
    pub alarms: Vec<Alarm>,
}

/// The versions of commands and records that a node's build understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeVersions {
    /// The oldest cluster version that the build can run in.
    pub min: u16,
    /// The newest cluster version that the build can run in.
    pub max: u16,
    /// How long until the node agrees that the cluster's version is raised without an operator.
    pub agrees_in: Duration,
}

/// An upgrade that isn't finished: a member supports a newer version than the cluster has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The cluster version that the upgrade leads to.
    pub to: u16,
    /// A sentence for each member that blocks the upgrade; empty where the version can be raised
    /// now.
    pub held_back_by: Vec<String>,
    /// The time until the leader raises the version by itself; `None` where no such raise is due.
    pub automatic_in: Option<Duration>,
}

/// The result of a request to raise the cluster's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Raised {
    /// The cluster's version before the request.
    pub from: u16,
    /// The cluster's version after the request; equal to `from` where there was nothing to raise.
    pub to: u16,
    /// A log index at which the cluster has the new version.
    pub applied_index: u64,
}
