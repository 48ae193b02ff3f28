//! The current status of the cluster and of this node.

use std::time::Duration;

use peat_gateway_cluster::{MembershipView, NodeHealth, NodeStatus, Upgrade};
use peat_gateway_state::ids::NodeId;

use super::access::{Operation, Resource, authorize};
use super::{Call, Error, Reply, Service};

/// How long members may take to answer; one that doesn't is shown as down.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);

/// The cluster's nodes and leader.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// The cluster's id; `None` until this node belongs to one.
    pub cluster_id: Option<[u8; 16]>,
    /// The leader as this node knows it.
    pub leader: Option<NodeId>,
    /// The cluster's version, as applied on this node: commands up to it are used.
    pub version: u16,
    /// The upgrade that isn't finished; `None` where no member's build is newer than the cluster.
    pub upgrade: Option<Upgrade>,
    /// Every member, including learners and nodes that don't answer.
    pub nodes: Vec<NodeStatus>,
    /// The membership that an order may name, and the removed nodes.
    pub membership: MembershipView,
}

impl Service {
    /// Asks all members for their status.
    ///
    /// # Errors
    /// The caller may not read the cluster's status.
    pub async fn cluster_status(&self, call: &Call) -> Result<Reply<ClusterStatus>, Error> {
        authorize(&call.caller, Operation::ReadCluster, Resource::Platform)?;
        let nodes = self.cluster.members(MEMBERS_TIMEOUT).await;
        let value = ClusterStatus {
            cluster_id: self.cluster.cluster_id(),
            leader: self.cluster.leader(),
            version: self.cluster.cluster_version(),
            upgrade: self.cluster.upgrade(&nodes),
            nodes,
            membership: self.cluster.membership(),
        };
        Ok(Reply { value, index: self.applied_index() })
    }

    /// Returns this node's own status without contacting other nodes.
    pub fn local_status(&self) -> NodeStatus {
        self.cluster.local_status()
    }

    /// Returns the cluster's version as applied on this node.
    pub fn cluster_version(&self) -> u16 {
        self.cluster.cluster_version()
    }

    /// Returns the last log index that this node has applied.
    pub fn applied_index(&self) -> u64 {
        self.cluster.changes().borrow().applied
    }

    /// Whether this process works.
    ///
    /// # Errors
    /// What is stuck, so that only a restart can help.
    pub fn alive(&self) -> Result<(), String> {
        self.cluster.alive()
    }

    /// Returns the results of this node's checks of its disk and data.
    pub fn node_health(&self) -> NodeHealth {
        self.cluster.health()
    }

    /// Whether this node is ready to serve.
    ///
    /// # Errors
    /// A sentence that says what the node still waits for.
    pub fn ready(&self) -> Result<(), String> {
        self.cluster.ready()
    }
}
