//! API types for the cluster, its nodes and its settings.

use peat_gateway_cluster::{Alarm, NodeStatus, Role};
use peat_gateway_control::restored::Restored;
use peat_gateway_control::status::ClusterStatus;
use peat_gateway_control::stopping::StopAdvice;
use peat_gateway_state::record::{ClusterSettings, RemovedNode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::upgrade::{UpgradeView, Who};

/// The cluster as this node sees it.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterView {
    /// The cluster's ID: 32 hexadecimal digits; null until this node belongs to a cluster.
    pub(crate) cluster_id: Option<String>,
    /// The leader's node ID; null if no leader is known.
    pub(crate) leader: Option<String>,
    /// The cluster version, which determines the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub(crate) version: u16,
    /// The pending upgrade; null if no member's build is newer than the cluster version.
    pub(crate) upgrade: Option<UpgradeView>,
    /// All members, including learners and unreachable nodes.
    pub(crate) nodes: Vec<NodeView>,
    /// The membership revision known to this node, also sent as `ETag`. A membership change can
    /// specify it in `If-Match`.
    pub(crate) membership: u64,
    /// Whether a membership change is in progress (joint consensus), so that two sets of voters must agree.
    pub(crate) joint: bool,
    /// Nodes that were removed. They can never rejoin with the same IDs.
    pub(crate) removed: Vec<RemovedView>,
    /// The origin of a restored cluster; null for any other cluster.
    pub(crate) restored: Option<RestoredView>,
}

impl ClusterView {
    pub(crate) fn of(status: ClusterStatus, restored: Option<Restored>) -> Self {
        let nodes = status
            .nodes
            .iter()
            .map(|node| NodeView::of(node.clone(), status.stop_advice(node)))
            .collect();
        Self {
            restored: restored.map(RestoredView::from),
            cluster_id: status.cluster_id.map(hex::encode),
            leader: status.leader.map(|leader| leader.to_string()),
            version: status.version,
            upgrade: status.upgrade.map(UpgradeView::from),
            nodes,
            membership: status.membership.index,
            joint: status.membership.joint,
            removed: status.membership.removed.into_iter().map(RemovedView::from).collect(),
        }
    }
}

/// The backup from which a cluster was restored.
#[derive(Serialize, ToSchema)]
pub(crate) struct RestoredView {
    /// The old cluster's ID.
    pub(crate) cluster_id: String,
    /// The old cluster's last log index that the backup contains.
    pub(crate) index: u64,
    /// Unix time in ms up to which the backup contains the old cluster's state; null if an older
    /// build performed the restore.
    pub(crate) as_of: Option<u64>,
    /// Unix time in ms at which the cluster was restored.
    pub(crate) restored_at: u64,
    /// Whether delivery and mesh observation are on hold until `POST /cluster/release`.
    pub(crate) held: bool,
    /// Warnings about changes that may be missing from the backup, one sentence each; empty once the
    /// cluster is released.
    pub(crate) unknown: Vec<String>,
}

impl From<Restored> for RestoredView {
    fn from(Restored { origin, unknown }: Restored) -> Self {
        Self {
            cluster_id: hex::encode(origin.cluster_id),
            index: origin.index,
            as_of: origin.as_of,
            restored_at: origin.restored_at,
            held: origin.is_held == Some(true),
            unknown,
        }
    }
}

/// A node that was removed.
#[derive(Serialize, ToSchema)]
pub(crate) struct RemovedView {
    /// The node's ID: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// The name that the node had as a member.
    pub(crate) name: String,
    /// The `host:port` of the node's peer listener, used by other cluster nodes.
    pub(crate) peer_address: String,
    /// Unix time in ms at which the node was removed.
    pub(crate) removed_at: u64,
}

impl From<RemovedNode> for RemovedView {
    fn from(node: RemovedNode) -> Self {
        Self {
            node_id: node.node.to_string(),
            name: node.name,
            peer_address: node.peer_address,
            removed_at: node.removed_at,
        }
    }
}

/// A node's role in the cluster.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RoleView {
    /// Orders all writes, delivers events, and observes the meshes.
    Leader,
    /// Follows a leader and votes.
    Follower,
    /// Requests votes from the other nodes to become the leader.
    Candidate,
    /// Follows a leader but does not vote.
    Learner,
    /// Is not responding, or has stopped.
    Down,
}

/// A member of the cluster, with its role, progress and alarms.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodeView {
    /// The node's ID: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    pub(crate) name: String,
    /// The URL of the node's HTTP API.
    pub(crate) address: String,
    /// The `host:port` of the node's peer listener, used by other cluster nodes.
    pub(crate) peer_address: String,
    /// The node's current Raft role.
    pub(crate) role: RoleView,
    /// True for a voter, false for a learner.
    pub(crate) voter: bool,
    /// Whether the member responded to this node before the timeout.
    pub(crate) reachable: bool,
    /// The node's current Raft term.
    pub(crate) term: u64,
    /// The index of the last entry that the node has applied.
    pub(crate) applied_index: u64,
    /// The index of the last entry in the node's Raft log.
    pub(crate) last_log_index: u64,
    /// The index up to which the node's log matches the leader's; null if no leader responds.
    pub(crate) matched_index: Option<u64>,
    /// The number of log entries by which the node is behind the leader; null if no leader responds.
    pub(crate) lag: Option<u64>,
    /// Milliseconds since the node last responded to the leader's heartbeat; null for the leader, and
    /// if the node has never responded.
    pub(crate) last_contact_ms: Option<u64>,
    /// Hash of the node's state at `applied_index`, hexadecimal; null while it is down.
    pub(crate) state_hash: Option<String>,
    /// The build that the node runs; empty while it is down.
    pub(crate) build_version: String,
    /// The oldest and the newest cluster version that the node's build supports; null while the
    /// node is down.
    pub(crate) supports: Option<[u16; 2]>,
    /// Why the node did not respond, and what to do; null if it responded.
    pub(crate) problem: Option<String>,
    /// The node's active alarms; empty while the node is healthy or down.
    pub(crate) alarms: Vec<AlarmView>,
    /// Whether the node can be stopped now.
    pub(crate) stop: StopAdvice,
}

/// An alarm that reports a problem with a node.
#[derive(Serialize, ToSchema)]
pub(crate) struct AlarmView {
    /// The alarm's stable code: `disk_stalled`, `no_space`, `quorum_no_space`, `state_differs`,
    /// `damaged` or `clock_wrong`.
    pub(crate) code: String,
    /// What is wrong and what to do.
    pub(crate) detail: String,
}

impl From<Alarm> for AlarmView {
    fn from(alarm: Alarm) -> Self {
        Self { code: alarm.code, detail: alarm.detail }
    }
}

impl NodeView {
    pub(crate) fn of(node: NodeStatus, stop: StopAdvice) -> Self {
        let role = match node.role {
            Role::Leader => RoleView::Leader,
            Role::Follower => RoleView::Follower,
            Role::Candidate => RoleView::Candidate,
            Role::Learner => RoleView::Learner,
            Role::Down => RoleView::Down,
        };
        Self {
            node_id: node.node_id.to_string(),
            name: node.name,
            address: node.http_address,
            peer_address: node.peer_address,
            role,
            voter: node.voter,
            reachable: node.reachable,
            term: node.term,
            applied_index: node.applied_index,
            last_log_index: node.last_log_index,
            matched_index: node.matched_index,
            lag: node.lag,
            last_contact_ms: node.last_contact_ms,
            state_hash: node.state_hash.map(|hash| hash.to_string()),
            build_version: node.build_version,
            supports: node.versions.map(|versions| [versions.min, versions.max]),
            problem: node.problem,
            stop,
            alarms: node.alarms.into_iter().map(AlarmView::from).collect(),
        }
    }
}

/// Cluster-wide settings.
#[derive(Serialize, ToSchema)]
pub(crate) struct SettingsView {
    /// The cluster version, which determines the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub(crate) version: u16,
    /// How long responses are retained for retries with the same `Idempotency-Key`, in ms.
    pub(crate) idempotency_retention_ms: u64,
    /// How long delivered journal rows are retained, in ms.
    pub(crate) journal_retention_ms: u64,
    /// How an upgrade is finished: `auto` (by the leader, once every member has run the newer build
    /// for some time) or `manual` (with `POST /cluster/upgrade`).
    pub(crate) upgrade: Who,
}

impl From<ClusterSettings> for SettingsView {
    fn from(settings: ClusterSettings) -> Self {
        Self {
            version: settings.version,
            idempotency_retention_ms: settings.idempotency_retention_ms,
            journal_retention_ms: settings.journal_retention_ms,
            upgrade: settings.upgrade.unwrap_or_default().into(),
        }
    }
}

/// Changes to the cluster's settings. Omitted fields keep their values.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettingsPatch {
    /// How long responses are retained for retries with the same `Idempotency-Key`, in ms: 60,000 to
    /// 86,400,000.
    pub(crate) idempotency_retention_ms: Option<u64>,
    /// How long delivered journal rows are retained, in ms; 0 drops rows as soon as all enabled sinks
    /// have acknowledged them.
    pub(crate) journal_retention_ms: Option<u64>,
    /// Whether the leader (`auto`) or an operator (`manual`) finishes an upgrade. Requires cluster
    /// version 2.
    pub(crate) upgrade: Option<Who>,
}
