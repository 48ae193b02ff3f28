//! The current status of the cluster and of this node.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{MembershipView, NodeHealth, NodeStatus, Upgrade};
use peat_gateway_host::problems::Problem;
use peat_gateway_state::ids::NodeId;

use crate::access::{Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Cluster, Error, ProbeError, Reply};

/// Timeout for members to respond. A member that doesn't is reported as down.
pub(super) const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);

/// The cluster's nodes and leader.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// The cluster ID. `None` until this node belongs to a cluster.
    pub cluster_id: Option<[u8; 16]>,
    /// The leader known to this node. `None` if the cluster has no quorum.
    pub leader: Option<NodeId>,
    /// The cluster version as applied on this node. Commands up to this version are enabled.
    pub version: u16,
    /// The unfinished upgrade. `None` if no member's build is newer than the cluster version.
    pub upgrade: Option<Upgrade>,
    /// Every member, including learners and unreachable nodes.
    pub nodes: Vec<NodeStatus>,
    /// The current membership, which a change request can use as a precondition, and the removed nodes.
    pub membership: MembershipView,
}

/// Reports the status of the cluster and of this node.
#[derive(Clone)]
pub struct Status {
    store: Store,
    cluster: Arc<dyn Cluster>,
}

impl Status {
    pub(crate) fn new(store: Store, cluster: Arc<dyn Cluster>) -> Self {
        Self { store, cluster }
    }

    /// Queries all members for their status.
    ///
    /// # Errors
    /// The caller isn't allowed to read the cluster status.
    pub async fn cluster(&self, call: &Call) -> Result<Reply<ClusterStatus>, Error> {
        authorize(&call.caller, Operation::ReadCluster, Resource::Platform)?;
        let nodes = self.cluster.members(MEMBERS_TIMEOUT).await;
        let membership = self.cluster.membership();
        // Raft remembers a leader until another is elected, which never happens without a quorum.
        let leader = self.cluster.leader().filter(|leader| {
            let responds = nodes.iter().any(|node| node.node_id == *leader && node.reachable);
            has_quorum(&nodes, membership.joint) && (responds || self.check_readiness().is_ok())
        });
        let value = ClusterStatus {
            cluster_id: self.cluster.cluster_id(),
            leader,
            version: self.cluster.cluster_version(),
            upgrade: self.cluster.upgrade(&nodes),
            nodes,
            membership,
        };
        Ok(Reply { value, index: self.applied_index() })
    }

    /// Returns this node's own status without contacting other nodes.
    pub fn local(&self) -> NodeStatus {
        self.cluster.local_status()
    }

    /// Returns the cluster's version as applied on this node.
    pub fn cluster_version(&self) -> u16 {
        self.cluster.cluster_version()
    }

    /// Returns the last log index that this node has applied.
    pub fn applied_index(&self) -> u64 {
        self.store.applied_index()
    }

    /// Checks this process's liveness.
    ///
    /// # Errors
    /// Describes the component that is stuck. Only a restart can fix it.
    pub fn check_liveness(&self) -> Result<(), ProbeError> {
        self.cluster.check_liveness()
    }

    /// Returns the results of this node's disk and data checks.
    pub fn health(&self) -> NodeHealth {
        self.cluster.health()
    }

    /// Returns this node's alarms as problems.
    pub(crate) fn alarm_problems(&self) -> Vec<Problem> {
        self.cluster.alarm_problems()
    }

    /// Checks whether this node is ready to serve requests.
    ///
    /// # Errors
    /// Describes what the node is still waiting for.
    pub fn check_readiness(&self) -> Result<(), ProbeError> {
        self.cluster.check_readiness()
    }

    /// Returns the cluster ID, once this node belongs to a cluster.
    pub fn cluster_id(&self) -> Option<[u8; 16]> {
        self.cluster.cluster_id()
    }
}

/// Returns whether a quorum of the voters responded to this node, or recently to the leader.
fn has_quorum(nodes: &[NodeStatus], is_joint: bool) -> bool {
    let is_up = |node: &&NodeStatus| {
        node.reachable
            || node.last_contact_ms.is_some_and(|ms| Duration::from_millis(ms) < MEMBERS_TIMEOUT)
    };
    let voters = || nodes.iter().filter(|node| node.voter);
    let up = voters().filter(is_up).count();
    let all = voters().count();
    // While one voter replaces another, half of the two sets' union can be a majority of each.
    2 * up > all || (is_joint && 2 * up == all)
}
