//! Reconciles cluster membership with the pods.
//!
//! A member is never removed just for being unresponsive. It is removed if another node responds with its name
//! and address, or if the StatefulSet no longer has its pod. The change uses joint consensus, so the remaining
//! voters have every acknowledged write before they form a quorum on their own (INV-1).

use std::time::Duration;

use peat_gateway_cluster::membership::{CAUGHT_UP_ENTRIES_MAX, MembershipCommand};
use peat_gateway_cluster::{Handle, NodeStatus};

use super::error::{ReconcileError, Remedy as _};
use super::pods::Pods;
use super::{StatefulSet, leads};

/// Timeout for a member to respond, after which it is considered stopped.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for one membership change, after which the members are checked again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a scaled-down pod tries to leave. After that, it stops and the leader removes its member.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between attempts to leave. Pods that leave concurrently cause each other's requests to be rejected.
const LEAVE_RETRY_DELAY: Duration = Duration::from_millis(200);

impl StatefulSet {
    /// On the leader, makes the next membership change that the pods require.
    pub(super) async fn reconcile_members(&self, node: &Handle) -> Result<(), ReconcileError> {
        if !leads(node) {
            return Ok(());
        }
        self.change(node, |members, pods| {
            // A pod that still responds may be serving requests. It leaves on its own once it has drained.
            let mut stopped = members.iter().filter(|member| !member.reachable);
            replacement(members)
                .or_else(|| stopped.find_map(|member| removal(member, members, pods)))
        })
        .await
    }

    /// Leaves the cluster if this pod is stopping because of a scale-down. `removed` resolves once it has left.
    ///
    /// Kubernetes stops all surplus pods concurrently, and the remaining pods may not form a quorum without them.
    pub(crate) async fn leave_if_scaled_down(
        &self,
        node: &Handle,
        removed: impl Future<Output = ()>,
    ) {
        if !self.wanted_pods().await.is_ok_and(|pods| pods.is_scaled_down(&self.pod)) {
            return;
        }
        let leaving = async {
            loop {
                let left = self.change(node, |members, pods| {
                    let own = members.iter().find(|member| member.node_id == node.node_id())?;
                    removal(own, members, pods)
                });
                if let Err(error) = left.await {
                    tracing::debug!(reason = error.describe(), "could not leave the cluster yet");
                }
                tokio::time::sleep(LEAVE_RETRY_DELAY).await;
            }
        };
        tokio::select! {
            () = removed => {}
            _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving) => tracing::warn!(
                "this pod was removed by a scale-down but could not leave the cluster; if the other pods have no quorum, \
                 scale the StatefulSet up again"
            ),
        }
    }

    async fn change(
        &self,
        node: &Handle,
        decide: impl FnOnce(&[NodeStatus], &Pods<'_>) -> Option<MembershipCommand>,
    ) -> Result<(), ReconcileError> {
        // Read the replicas after the members, and make the change conditional on that membership. This way, a
        // newly added pod is never compared against a replica count from before its creation.
        let membership = node.membership().index;
        let members = node.members(STATUS_TIMEOUT).await;
        let pods = self.wanted_pods().await?;
        let Some(order) = decide(&members, &pods) else { return Ok(()) };
        node.change_members(order, node.own_actor(), Some(membership), CHANGE_TIMEOUT).await?;
        Ok(())
    }
}

/// Finds a member whose pod has restarted with a different volume.
fn replacement(members: &[NodeStatus]) -> Option<MembershipCommand> {
    members.iter().filter(|lost| !lost.reachable).find_map(|lost| {
        let successor = members.iter().find(|member| {
            member.reachable && member.name == lost.name && member.peer_address == lost.peer_address
        })?;
        if successor.voter || !lost.voter {
            return Some(MembershipCommand::Remove { node: lost.node_id, forced: None });
        }
        let caught_up = successor.applied_index > 0 && successor.lag? < CAUGHT_UP_ENTRIES_MAX;
        let replaces = Some(lost.node_id);
        caught_up.then_some(MembershipCommand::Promote { node: successor.node_id, replaces })
    })
}

/// Removes a scaled-down member once a majority of the desired pods are reachable voters.
fn removal(
    member: &NodeStatus,
    members: &[NodeStatus],
    pods: &Pods<'_>,
) -> Option<MembershipCommand> {
    let wanted = pods.names();
    let sound =
        |stays: &&NodeStatus| stays.voter && stays.reachable && wanted.contains(&stays.name);
    let has_majority = 2 * members.iter().filter(sound).count() > wanted.len();
    (pods.is_scaled_down(&member.name) && has_majority)
        .then_some(MembershipCommand::Remove { node: member.node_id, forced: None })
}
