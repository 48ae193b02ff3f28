//! Reports this node's status and collects the status of the other members.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::stored::VoterSet;
use peat_gateway_state::VERSION;
use peat_gateway_state::ids::{Hash32, NodeId};
use peat_gateway_state::version_gates::FLOOR_VERSION;
use tonic::{Response, Status};

use super::core::Core;
use crate::build_version::build_version;
use crate::health::Alarm;
use crate::raft::Member;
use crate::status::{NodeStatus, NodeVersions, Role};
use crate::transport::admission;
use crate::transport::peers::Peer;
use crate::wire::versions::{versions_from_wire, versions_to_wire};

pub(crate) fn local_status(core: &Core) -> NodeStatus {
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let role = match metrics.state {
        ServerState::Leader => Role::Leader,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Down,
    };
    let term = metrics.current_term;
    // Borrowing the watched value blocks Raft.
    drop(metrics);
    let (applied_index, state_hash) = core.store.state_hash();
    let voter = core.membership().voter_ids().any(|voter| voter == core.identity.node_id());
    NodeStatus {
        node_id: core.node_id(),
        name: core.member.name.clone(),
        http_address: core.member.http_address.clone(),
        peer_address: core.member.peer_address.clone(),
        role,
        voter,
        reachable: true,
        term,
        applied_index,
        last_log_index: core.store.last_log_index(),
        matched_index: None,
        lag: None,
        last_contact_ms: None,
        state_hash: Some(state_hash),
        build_version: build_version(),
        versions: Some(own_versions(core)),
        problem: None,
        alarms: core.health.alarms(),
        needs_space: core.health.needs_space.load(std::sync::atomic::Ordering::Relaxed),
    }
}

pub(crate) async fn members(core: &Core, timeout: Duration) -> Vec<NodeStatus> {
    let membership = core.membership();
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let voters = &voters;
    let queries = membership.nodes().map(|(node_id, member)| async move {
        if *node_id == core.identity.node_id() {
            let mut own = proto::StatusResponse::default();
            add_membership(core, &mut own);
            return (local_status(core), own.replication);
        }
        let peer = core.peers.peer(*node_id, &member.peer_address);
        let response = tokio::time::timeout(timeout, query(&peer)).await;
        let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        status(*node_id, member, voters, response)
    });
    let (mut nodes, reports): (Vec<_>, Vec<_>) = join_all(queries).await.into_iter().unzip();
    let leader = nodes.iter().position(|node| node.role == Role::Leader);
    let end = leader.map_or(0, |leader| nodes[leader].last_log_index);
    let replication = leader.map(|leader| &reports[leader]);
    for node in &mut nodes {
        node.voter = voters.contains(&node.node_id.0);
        if node.role == Role::Leader {
            node.matched_index = Some(node.last_log_index);
            node.lag = Some(0);
        }
        let known = replication.into_iter().flatten().find(|r| r.node_id == node.node_id.0);
        if let Some(known) = known {
            node.matched_index = Some(known.matched_index);
            node.lag = Some(end.saturating_sub(known.matched_index));
            node.last_contact_ms = known.last_contact_ms;
        }
    }
    nodes
}

/// Adds the membership to this node's status and, on a leader, the state of the other members.
pub(crate) fn add_membership(core: &Core, status: &mut proto::StatusResponse) {
    let metrics = core.raft.metrics().borrow_watched().clone();
    let membership = &metrics.membership_config;
    status.membership_index = membership.log_id().as_ref().map_or(0, |id| id.index);
    let sets = membership.get_joint_config().iter();
    status.voter_sets =
        sets.map(|set| VoterSet { node_ids: set.iter().copied().collect() }).collect();
    let Some(replication) = metrics.replication else { return };
    let Some(heartbeat) = metrics.heartbeat else { return };
    let others = replication.into_iter().filter(|(node, _)| *node != metrics.id);
    status.replication = others
        .map(|(node_id, matched)| proto::Replication {
            node_id,
            matched_index: matched.map_or(0, |id| id.index),
            last_contact_ms: heartbeat
                .get(&node_id)
                .copied()
                .flatten()
                .map(|at| at.into_inner().elapsed().as_millis() as u64),
        })
        .collect();
}

/// Returns the range of versions that this build supports, and the time until this node agrees to an
/// automatic upgrade.
pub(crate) fn own_versions(core: &Core) -> NodeVersions {
    let ran = core.started.elapsed();
    let agrees_in = core.timing.upgrade_delay.saturating_sub(ran);
    NodeVersions { min: FLOOR_VERSION, max: VERSION, agrees_in }
}

/// Queries a node for its status.
pub(super) async fn query(peer: &Peer) -> Result<proto::StatusResponse, Status> {
    let mut client = peer.cluster()?;
    let call = peer.request(proto::StatusRequest {})?;
    client.status(call).await.map(Response::into_inner)
}

/// Returns a member's status, including its report on the other members.
fn status(
    node_id: u64,
    member: &Member,
    voters: &BTreeSet<u64>,
    response: Result<proto::StatusResponse, Status>,
) -> (NodeStatus, Vec<proto::Replication>) {
    let reachable = response.is_ok();
    let versions =
        response.as_ref().ok().and_then(|response| response.versions).map(versions_from_wire);
    let problem = response.as_ref().err().map(|status| problem(node_id, member, voters, status));
    let response = response.unwrap_or_default();
    let status = NodeStatus {
        node_id: NodeId(node_id),
        name: member.name.clone(),
        http_address: member.http_address.clone(),
        peer_address: member.peer_address.clone(),
        role: role(&response.role),
        voter: false,
        reachable,
        term: response.term,
        applied_index: response.applied_index,
        last_log_index: response.last_log_index,
        matched_index: None,
        lag: None,
        last_contact_ms: None,
        state_hash: <[u8; 32]>::try_from(response.state_hash.as_ref()).ok().map(Hash32),
        build_version: response.build_version,
        versions,
        problem,
        needs_space: response.needs_space,
        alarms: response
            .alarms
            .into_iter()
            .map(|a| Alarm { code: a.code, detail: a.detail })
            .collect(),
    };
    (status, response.replication)
}

/// Explains why a member didn't respond, or responded as a different node, and what to do.
fn problem(node_id: u64, member: &Member, voters: &BTreeSet<u64>, status: &Status) -> String {
    match admission::reached_node(status) {
        Some(reached) if voters.contains(&reached) => format!(
            "voter {reached:016x} now has its address {}. Start it at another address; if it is permanently \
             lost, run: peat-gateway cluster remove {node_id:016x}",
            member.peer_address
        ),
        Some(reached) => format!(
            "node {reached:016x} responds at its address {}: its disk was lost or replaced. Once that \
             node has caught up, run: peat-gateway cluster promote {reached:016x} --replaces {node_id:016x}",
            member.peer_address
        ),
        None => status.message().to_owned(),
    }
}

/// Encodes this node's status for another node.
pub(crate) fn to_wire(status: NodeStatus, leader: Option<NodeId>) -> proto::StatusResponse {
    proto::StatusResponse {
        node_id: status.node_id.0,
        role: role_name(status.role).to_owned(),
        term: status.term,
        applied_index: status.applied_index,
        last_log_index: status.last_log_index,
        state_hash: status.state_hash.map(|hash| hash.0.to_vec().into()).unwrap_or_default(),
        leader: leader.map(|leader| leader.0).unwrap_or_default(),
        build_version: status.build_version,
        versions: status.versions.map(versions_to_wire),
        alarms: status.alarms.into_iter().map(alarm_to_wire).collect(),
        needs_space: status.needs_space,
        ..proto::StatusResponse::default()
    }
}

fn alarm_to_wire(alarm: Alarm) -> proto::Alarm {
    proto::Alarm { code: alarm.code, detail: alarm.detail }
}

fn role_name(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Down => "down",
    }
}

fn role(name: &str) -> Role {
    match name {
        "leader" => Role::Leader,
        "follower" => Role::Follower,
        "candidate" => Role::Candidate,
        "learner" => Role::Learner,
        _ => Role::Down,
    }
}
