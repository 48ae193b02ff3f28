//! Conversions for the cluster and its nodes.

use peat_gateway_api_types::{
    AlarmView, ClusterView, NodeView, RemovedView, RestoredView, RoleView, StopAdvice,
};
use peat_gateway_cluster::{Alarm, NodeStatus, Role};
use peat_gateway_control::backups::restored::Restored;
use peat_gateway_control::cluster::status::ClusterStatus;

use super::upgrade::upgrade_view;

/// Describes the cluster and its members.
pub(crate) fn cluster_view(status: ClusterStatus, restored: Option<Restored>) -> ClusterView {
    let nodes =
        status.nodes.iter().map(|node| node_view(node.clone(), status.stop_advice(node))).collect();
    ClusterView {
        restored: restored.map(restored_view),
        cluster_id: status.cluster_id.map(hex::encode),
        leader: status.leader.map(|leader| leader.to_string()),
        version: status.version,
        upgrade: status.upgrade.map(upgrade_view),
        nodes,
        membership: status.membership.index,
        joint: status.membership.joint,
        removed: status.membership.removed.into_iter().map(RemovedView::from).collect(),
    }
}

fn restored_view(Restored { origin, unknown }: Restored) -> RestoredView {
    RestoredView {
        cluster_id: hex::encode(origin.cluster_id),
        index: origin.index,
        as_of: origin.as_of,
        restored_at: origin.restored_at,
        held: origin.is_held == Some(true),
        unknown,
    }
}

/// Describes one of a node's alarms.
pub(crate) fn alarm_view(alarm: Alarm) -> AlarmView {
    AlarmView { code: alarm.code, detail: alarm.detail }
}

fn node_view(node: NodeStatus, stop: StopAdvice) -> NodeView {
    let role = match node.role {
        Role::Leader => RoleView::Leader,
        Role::Follower => RoleView::Follower,
        Role::Candidate => RoleView::Candidate,
        Role::Learner => RoleView::Learner,
        Role::Down => RoleView::Down,
    };
    NodeView {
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
        alarms: node.alarms.into_iter().map(alarm_view).collect(),
    }
}
