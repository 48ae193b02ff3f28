//! The JSON of the cluster, its nodes and settings.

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
    /// The cluster's id: 32 hexadecimal digits; null until this node belongs to a cluster.
    pub(crate) cluster_id: Option<String>,
    /// Id of the node that leads; null where none is known.
    pub(crate) leader: Option<String>,
    /// The cluster version, which decides the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub(crate) version: u16,
    /// An upgrade that isn't finished; null where no member's build is newer than the cluster.
    pub(crate) upgrade: Option<UpgradeView>,
    /// Every member, including learners and nodes that don't answer.
    pub(crate) nodes: Vec<NodeView>,
    /// The membership's revision as this node knows it, also sent as `ETag`. A membership change
    /// may name the revision in `If-Match`.
    pub(crate) membership: u64,
    /// Whether a change of members is under way: two sets of voters must agree.
    pub(crate) joint: bool,
    /// Nodes that were removed and never come back under their ids.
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
    /// The old cluster's id.
    pub(crate) cluster_id: String,
    /// The old cluster's last log index that the backup contains.
    pub(crate) index: u64,
    /// Unix time in ms up to which the backup contains the old cluster's state; null if an older
    /// build did the restore.
    pub(crate) as_of: Option<u64>,
    /// Unix time in ms at which the cluster was restored.
    pub(crate) restored_at: u64,
    /// Whether nothing is delivered and no mesh observed until `POST /cluster/release`.
    pub(crate) held: bool,
    /// Warnings about changes that the backup may lack, a sentence each; empty once the cluster is
    /// released.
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
    /// The node's id: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// The name that the node had as a member.
    pub(crate) name: String,
    /// The `host:port` of the node's listener for other cluster nodes.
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

/// What a node does in the cluster.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RoleView {
    /// Decides the order of all writes, delivers, and observes the meshes.
    Leader,
    /// Follows a leader and votes.
    Follower,
    /// Asks the others for their votes, to become the leader.
    Candidate,
    /// Follows without a vote.
    Learner,
    /// Doesn't answer, or has ended.
    Down,
}

/// A member of the cluster, with its role, progress and alarms.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodeView {
    /// The node's id: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// The node's name for people, from `PEAT_NODE_NAME`.
    pub(crate) name: String,
    /// The URL of the node's HTTP API.
    pub(crate) address: String,
    /// The `host:port` of the node's listener for other cluster nodes.
    pub(crate) peer_address: String,
    /// The node's part in consensus at the moment.
    pub(crate) role: RoleView,
    /// True for a voter, false for a learner.
    pub(crate) voter: bool,
    /// Whether the member answered this node in time.
    pub(crate) reachable: bool,
    /// The node's current Raft term.
    pub(crate) term: u64,
    /// The index of the last entry that the node has applied.
    pub(crate) applied_index: u64,
    /// The index of the last entry in the node's Raft log.
    pub(crate) last_log_index: u64,
    /// The index up to which the node's log matches the leader's; null if no leader answers.
    pub(crate) matched_index: Option<u64>,
    /// How many entries of the leader's log the node lacks; null if no leader answers.
    pub(crate) lag: Option<u64>,
    /// Milliseconds since the node answered the leader's heartbeat; null on the leader, and where
    /// it never did.
    pub(crate) last_contact_ms: Option<u64>,
    /// Hash of the node's state at `applied_index`, hexadecimal; null while it is down.
    pub(crate) state_hash: Option<String>,
    /// The build that the node runs; empty while it is down.
    pub(crate) build_version: String,
    /// The oldest and the newest cluster version that the node's build supports; null while the
    /// node is down.
    pub(crate) supports: Option<[u16; 2]>,
    /// Why the node didn't answer, and what to do; null where it did.
    pub(crate) problem: Option<String>,
    /// The node's raised alarms; empty while the node is healthy or down.
    pub(crate) alarms: Vec<AlarmView>,
    /// Whether the node may be stopped now.
    pub(crate) stop: StopAdvice,
}

/// Something that is wrong with a node.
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

/// Settings that all nodes share.
#[derive(Serialize, ToSchema)]
pub(crate) struct SettingsView {
    /// The cluster version, which decides the commands and features in use. Finishing an upgrade
    /// raises the version.
    pub(crate) version: u16,
    /// How long answers are kept for retries with the same `Idempotency-Key`, in ms.
    pub(crate) idempotency_retention_ms: u64,
    /// How long delivered journal rows are kept, ms.
    pub(crate) journal_retention_ms: u64,
    /// How an upgrade is finished: `auto` (the leader, when every member has run the newer build
    /// for a while) or `manual` (`POST /cluster/upgrade`).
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
    /// How long answers are kept for retries with the same `Idempotency-Key`, in ms: 60 000 to
    /// 86 400 000.
    pub(crate) idempotency_retention_ms: Option<u64>,
    /// How long delivered journal rows are kept, in ms; 0 drops rows as soon as all enabled sinks
    /// have acknowledged them.
    pub(crate) journal_retention_ms: Option<u64>,
    /// Whether the leader (`auto`) or an operator (`manual`) finishes an upgrade. Needs cluster
    /// version 2.
    pub(crate) upgrade: Option<Who>,
}
