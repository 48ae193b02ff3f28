//! Makes the members follow the pods.
//!
//! Silence alone never removes a member. A member goes where another node answers under its name and address, or where
//! the StatefulSet no longer has its pod. Joint consensus makes the change, so the voters that stay have every
//! acknowledged write before they decide alone (INV-1).

use std::time::Duration;

use peat_gateway_cluster::membership::{CAUGHT_UP_ENTRIES_MAX, MembershipOrder};
use peat_gateway_cluster::{Handle, NodeStatus};

use super::pods::Pods;
use super::{StatefulSet, leads};

/// How long a member may take to answer; then the member counts as stopped.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one change may take before the members are looked at again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a pod that was scaled away tries to leave; then the pod stops, and the leader removes its member.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause between two tries to leave; pods that leave together refuse each other's orders.
const LEAVE_PAUSE: Duration = Duration::from_millis(200);

impl StatefulSet {
    /// Has the leader make the next change that the pods call for.
    pub(super) async fn mind_members(&self, node: &Handle) -> Result<(), String> {
        if !leads(node) {
            return Ok(());
        }
        self.change(node, |members, pods| {
            // A pod that still answers may be serving requests; it leaves by itself once it has drained.
            let mut stopped = members.iter().filter(|member| !member.reachable);
            replacement(members)
                .or_else(|| stopped.find_map(|member| removal(member, members, pods)))
        })
        .await
    }

    /// Has a stopping pod leave the cluster if it was scaled away. `removed` resolves when the node has left.
    ///
    /// Kubernetes stops all surplus pods at once, and the pods that stay may be no quorum without their votes.
    pub(crate) async fn leave_if_scaled_away(
        &self,
        node: &Handle,
        removed: impl Future<Output = ()>,
    ) {
        if !self.wanted_pods().await.is_ok_and(|pods| pods.is_scaled_away(&self.pod)) {
            return;
        }
        let leaving = async {
            loop {
                let left = self.change(node, |members, pods| {
                    let own = members.iter().find(|member| member.node_id == node.node_id())?;
                    removal(own, members, pods)
                });
                if let Err(reason) = left.await {
                    tracing::debug!(reason, "could not leave the cluster yet");
                }
                tokio::time::sleep(LEAVE_PAUSE).await;
            }
        };
        tokio::select! {
            () = removed => {}
            _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving) => tracing::warn!(
                "this pod was scaled away and could not leave the cluster; if the other pods have no quorum, \
                 scale the StatefulSet up again"
            ),
        }
    }

    async fn change(
        &self,
        node: &Handle,
        decide: impl FnOnce(&[NodeStatus], &Pods<'_>) -> Option<MembershipOrder>,
    ) -> Result<(), String> {
        // The replicas are read after the members, and the order holds for these members only. So a pod that has just
        // been added is never judged by the number of replicas from before its creation.
        let membership = node.membership().index;
        let members = node.members(ANSWER_TIMEOUT).await;
        let pods = self.wanted_pods().await?;
        let Some(order) = decide(&members, &pods) else { return Ok(()) };
        let changed =
            node.change_members(order, node.own_actor(), Some(membership), CHANGE_TIMEOUT);
        changed.await.map(drop).map_err(|error| error.to_string())
    }
}

/// Finds a member whose pod has come back with another volume.
fn replacement(members: &[NodeStatus]) -> Option<MembershipOrder> {
    members.iter().filter(|lost| !lost.reachable).find_map(|lost| {
        let successor = members.iter().find(|member| {
            member.reachable && member.name == lost.name && member.peer_address == lost.peer_address
        })?;
        if successor.voter || !lost.voter {
            return Some(MembershipOrder::Remove { node: lost.node_id, forced: None });
        }
        let caught_up = successor.applied_index > 0 && successor.lag? < CAUGHT_UP_ENTRIES_MAX;
        let replaces = Some(lost.node_id);
        caught_up.then_some(MembershipOrder::Promote { node: successor.node_id, replaces })
    })
}

/// Removes a member that was scaled away, once a majority of the wanted pods are voters that answer.
fn removal(
    member: &NodeStatus,
    members: &[NodeStatus],
    pods: &Pods<'_>,
) -> Option<MembershipOrder> {
    let wanted = pods.names();
    let sound =
        |stays: &&NodeStatus| stays.voter && stays.reachable && wanted.contains(&stays.name);
    let has_majority = 2 * members.iter().filter(sound).count() > wanted.len();
    (pods.is_scaled_away(&member.name) && has_majority)
        .then_some(MembershipOrder::Remove { node: member.node_id, forced: None })
}
