//! API types for the cluster, its nodes and its settings.

use peat_gateway_state::record::{ClusterSettings, RemovedNode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{StopAdvice, UpgradeView, Who};

/// The cluster as this node sees it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterView {
    /// The cluster's ID: 32 hexadecimal digits; null until this node belongs to a cluster.
    pub cluster_id: Option<String>,
    /// The leader's node ID; null if no leader is known, or if there is no quorum.
    pub leader: Option<String>,
    /// The cluster version, which determines the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub version: u16,
    /// The pending upgrade; null if no member's build is newer than the cluster version.
    pub upgrade: Option<UpgradeView>,
    /// All members, including learners and unreachable nodes.
    pub nodes: Vec<NodeView>,
    /// The membership revision known to this node, also sent as `ETag`. A membership change can
    /// specify it in `If-Match`.
    pub membership: u64,
    /// Whether a membership change is in progress (joint consensus), so that two sets of voters must agree.
    pub joint: bool,
    /// Nodes that were removed. They can never rejoin with the same IDs.
    pub removed: Vec<RemovedView>,
    /// The origin of a restored cluster; null for any other cluster.
    pub restored: Option<RestoredView>,
}

/// The backup from which a cluster was restored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoredView {
    /// The old cluster's ID.
    pub cluster_id: String,
    /// The old cluster's last log index that the backup contains.
    pub index: u64,
    /// Unix time in ms up to which the backup contains the old cluster's state; null if an older
    /// build performed the restore.
    pub as_of: Option<u64>,
    /// Unix time in ms at which the cluster was restored.
    pub restored_at: u64,
    /// Whether delivery and mesh observation are on hold until `POST /cluster/release`.
    pub held: bool,
    /// Warnings about changes that may be missing from the backup, one sentence each; empty once the
    /// cluster is released.
    pub unknown: Vec<String>,
}

/// A node that was removed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RemovedView {
    /// The node's ID: 16 hexadecimal digits.
    pub node_id: String,
    /// The name that the node had as a member.
    pub name: String,
    /// The `host:port` of the node's peer listener, used by other cluster nodes.
    pub peer_address: String,
    /// Unix time in ms at which the node was removed.
    pub removed_at: u64,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RoleView {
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
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeView {
    /// The node's ID: 16 hexadecimal digits.
    pub node_id: String,
    /// The node's human-readable name, from `PEAT_NODE_NAME`.
    pub name: String,
    /// The URL of the node's HTTP API.
    pub address: String,
    /// The `host:port` of the node's peer listener, used by other cluster nodes.
    pub peer_address: String,
    /// The node's current Raft role.
    pub role: RoleView,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// Whether the member responded to this node before the timeout.
    pub reachable: bool,
    /// The node's current Raft term.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied_index: u64,
    /// The index of the last entry in the node's Raft log.
    pub last_log_index: u64,
    /// The index up to which the node's log matches the leader's; null if no leader responds.
    pub matched_index: Option<u64>,
    /// The number of log entries by which the node is behind the leader; null if no leader responds.
    pub lag: Option<u64>,
    /// Milliseconds since the node last responded to the leader's heartbeat; null for the leader, and
    /// if the node has never responded.
    pub last_contact_ms: Option<u64>,
    /// Hash of the node's state at `applied_index`, hexadecimal; null while it is down.
    pub state_hash: Option<String>,
    /// The build that the node runs, which ends with `+fips` for the FIPS build; empty while it is down.
    pub build_version: String,
    /// The oldest and the newest cluster version that the node's build supports; null while the
    /// node is down.
    pub supports: Option<[u16; 2]>,
    /// Why the node did not respond, and what to do; null if it responded.
    pub problem: Option<String>,
    /// The node's active alarms; empty while the node is healthy or down.
    pub alarms: Vec<AlarmView>,
    /// Whether the node can be stopped now.
    pub stop: StopAdvice,
}

/// An alarm that reports a problem with a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AlarmView {
    /// The alarm's stable code, such as `disk_stalled`, `no_space` or `damaged`. `docs/operations/alarms.md` lists all.
    pub code: String,
    /// What is wrong and what to do.
    pub detail: String,
}

/// Cluster-wide settings.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettingsView {
    /// The cluster version, which determines the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub version: u16,
    /// How long responses are retained for retries with the same `Idempotency-Key`, in ms.
    pub idempotency_retention_ms: u64,
    /// How long delivered journal rows are retained, in ms.
    pub journal_retention_ms: u64,
    /// How an upgrade is finished: `auto` (by the leader, once every member has run the newer build
    /// for some time) or `manual` (with `POST /cluster/upgrade`).
    pub upgrade: Who,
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
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsPatch {
    /// How long responses are retained for retries with the same `Idempotency-Key`, in ms: 60,000 to
    /// 86,400,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_retention_ms: Option<u64>,
    /// How long delivered journal rows are retained, in ms; 0 drops rows as soon as all enabled sinks
    /// have acknowledged them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub journal_retention_ms: Option<u64>,
    /// Whether the leader (`auto`) or an operator (`manual`) finishes an upgrade. Requires cluster
    /// version 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Who>,
}

/// What releasing a restored cluster does to one sink's destination.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseEffect {
    /// The organization that owns the sink.
    pub org_id: String,
    /// The sink's ID.
    pub sink_id: String,
    /// The sink's name, if it has one.
    pub name: Option<String>,
    /// The sink's type, such as `Postgres`.
    pub kind: String,
    /// Where the sink delivers to. Contains no secrets.
    pub destination: String,
    /// What happens to the destination, in one or two sentences.
    pub effect: String,
}

/// How far a node has read the recovery log.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RecoveryLogView {
    /// Unix time in ms at which the newest log that was read had been written; null if none was read.
    pub read_to: Option<u64>,
}
