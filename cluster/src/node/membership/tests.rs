//! Tests that the next leader completes a membership change that its predecessor left unfinished.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use openraft::Membership;
use peat_gateway_state::command::MembershipChange;
use peat_gateway_state::query;
use peat_gateway_state::record::AuditAction;
use tempfile::TempDir;

use super::change::{MembershipContext, record_of};
use super::route::HasMembers;
use crate::config::{ClusterConfig, Timing, WriteLimits};
use crate::handle::Leadership;
use crate::membership::MembershipConfig;
use crate::node::Node;

/// Timeout for a condition, allowing for a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a joint membership may persist once there is a leader.
const JOINT_MAX: Duration = Duration::from_secs(10);

struct ThreeNodes {
    nodes: Vec<Option<Node>>,
    configs: Vec<ClusterConfig>,
    _directories: Vec<TempDir>,
}

impl ThreeNodes {
    async fn start() -> Self {
        let addresses = crate::support::free_addresses(3);
        let directories: Vec<_> = (0..3).map(|_| TempDir::new().unwrap()).collect();
        let configs: Vec<_> = directories
            .iter()
            .zip(&addresses)
            .map(|(directory, address)| ClusterConfig {
                data_dir: directory.path().to_owned(),
                name: address.clone(),
                peer_bind: Some(address.clone()),
                peer_address: address.clone(),
                http_address: String::new(),
                initial_peers: addresses.clone(),
                cluster_token: "token".to_owned(),
                peer_tls: None,
                timing: Timing {
                    election_timeout_min: Duration::from_millis(500),
                    election_timeout_max: Duration::from_millis(1000),
                    ..Timing::default()
                },
                membership: MembershipConfig::default(),
                writes: WriteLimits::default(),
            })
            .collect();
        let mut nodes = Vec::new();
        for config in &configs {
            nodes.push(Some(Node::start(config.clone()).await.unwrap()));
        }
        let three = Self { nodes, configs, _directories: directories };
        three.leader().await;
        let handles: Vec<_> = three.nodes.iter().flatten().map(Node::handle).collect();
        crate::support::initialize(&handles).await;
        three
    }

    /// Waits for a leader that has claimed its epoch.
    async fn leader(&self) -> usize {
        let leads = |node: &Option<Node>| {
            node.as_ref().is_some_and(|node| {
                matches!(*node.parts.core.leadership.borrow(), Leadership::Leader { .. })
            })
        };
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            if let Some(index) = self.nodes.iter().position(leads) {
                return index;
            }
            assert!(Instant::now() < end, "no leader was elected");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().unwrap()
    }

    /// Returns the leader's membership context, once its membership is committed.
    async fn context(&self, leader: usize) -> MembershipContext {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            match self.node(leader).parts.members().context().await {
                Ok(context) => return context,
                Err(result) => assert!(Instant::now() < end, "{result:?}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn restart(&mut self, index: usize) {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            match Node::start(self.configs[index].clone()).await {
                Ok(node) => break self.nodes[index] = Some(node),
                Err(error) => assert!(Instant::now() < end, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until the leader's membership is uniform and has exactly these voters.
    async fn wait_uniform(&self, voters: &BTreeSet<u64>, limit: Duration) {
        let end = Instant::now() + limit;
        loop {
            let leader = self.leader().await;
            let membership = self.node(leader).parts.core.membership();
            let sets = membership.membership().get_joint_config().clone();
            if sets == std::slice::from_ref(voters) {
                return;
            }
            assert!(Instant::now() < end, "{sets:?} instead of {voters:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_completes_joint_membership_left_by_a_dead_leader() {
    let mut three = ThreeNodes::start().await;
    let leader = three.leader().await;
    let context = three.context(leader).await;
    let parts = three.node(leader).parts.clone();
    let own = parts.core.node_id().0;
    // Holding this lock keeps the leader from finishing the change before it is killed.
    let held = parts.membership.changing.lock().await;
    let old = context.voters();
    let mut new = context.voters();
    new.remove(&own);
    let nodes: BTreeMap<_, _> =
        context.membership.nodes().map(|(node, member)| (*node, member.clone())).collect();
    let joint = Membership::new(vec![old, new.clone()], nodes).unwrap();
    let blank = openraft::EntryPayload::Blank;
    parts.core.raft.append_membership(joint, blank, []).await.unwrap();
    assert!(three.context(leader).await.is_joint());
    drop(three.nodes[leader].take());
    drop(held);
    drop(parts);

    let next = three.leader().await;
    three.wait_uniform(&new, JOINT_MAX).await;
    let next = three.node(next).handle();
    let entries = query::audit_entries(&next.local_view(), None, None, 100).unwrap();
    let finished = entries.iter().filter(|entry| entry.action == AuditAction::FinishMembership);
    assert_eq!(finished.count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_completes_recorded_removal_once_a_quorum_would_remain() {
    let mut three = ThreeNodes::start().await;
    let leader = three.leader().await;
    let context = three.context(leader).await;
    let parts = three.node(leader).parts.clone();
    let held = parts.membership.changing.lock().await;
    let removed_id = three.node((leader + 1) % 3).parts.core.node_id().0;
    let member = record_of(removed_id, context.member(removed_id).unwrap());
    let change = MembershipChange::Remove { member, forced: None };
    parts.members().record(&context, &parts.core.own_actor(), change).await.unwrap();
    drop(three.nodes[leader].take());
    drop(held);
    let own = parts.core.node_id().0;
    drop(parts);

    // Without the dead leader, the remaining voters don't form a quorum, so the removal must wait.
    let next = three.leader().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let membership = three.node(next).parts.core.membership();
    assert_eq!(membership.membership().get_joint_config().len(), 1);
    assert!(membership.membership().get_node(&removed_id).is_some());
    three.restart(leader).await;
    let mut left = context.voters();
    left.remove(&removed_id);
    assert!(left.contains(&own));
    three.wait_uniform(&left, WAIT_TIMEOUT).await;
}
