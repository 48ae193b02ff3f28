//! Keeps a rolling update from restarting a pod that the quorum depends on (ADR 0039).
//!
//! ```text
//!   a pod is down ──► the leader raises the StatefulSet's partition, so no rollout restarts another pod
//!   a rollout starts ──► the pod that is down gets the new template first
//!   the pod is back ──► the partition is restored, and Kubernetes continues the rollout
//!   a template is deployed without a quorum ──► the deployment's Job replaces the pods that keep the cluster down
//! ```
//!
//! The partition is raised before any rollout starts, because the controller deletes the first pod within
//! milliseconds of a template change. If it wins that race anyway, the deleted pod delays its own shutdown.

pub(super) mod decide;
pub(crate) mod job;
mod objects;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use peat_gateway_cluster::Handle;
use peat_gateway_control::cluster::status::ClusterStatus;
use serde_json::{Value, json};

use super::client::{POD, STATEFUL_SET};
use super::error::{ReconcileError, Remedy as _, RequestError, RolloutWait};
use super::pods::Pods;
use super::{StatefulSet, leads};
use decide::{OwnState, Pause, Snapshot, Step, majority_responded};
use objects::{OWN_PARTITION, PAUSE_REASON, Pod, Rollout};

/// Interval between checks. It bounds how long a failure goes unnoticed, together with [`STATUS_TIMEOUT`].
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a member to respond, after which it is considered down.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The part of a pod's grace period that is reserved for shutting down. The pod waits for no longer than the rest.
const SHUTDOWN_RESERVE: Duration = Duration::from_secs(30);

impl StatefulSet {
    /// Pauses or resumes rollouts, and updates a pod that is down. Returns why a rollout is waiting, if one is.
    pub(super) async fn reconcile_rollout(
        &self,
        node: &Handle,
    ) -> Result<Option<RolloutWait>, ReconcileError> {
        let set = self.client.get(STATEFUL_SET, &self.name).await?;
        let rollout = Rollout::parse(&set);
        let was_paused = rollout.pause_reason.is_some();
        if !rollout.is_guarded || self.pods_of(&set)?.names().is_empty() {
            self.resume(&rollout).await?;
            return Ok(None);
        }
        let is_leader = leads(node);
        let is_ready = node.check_readiness().is_ok();
        if is_ready && !is_leader && !was_paused && rollout.is_complete {
            return Ok(None);
        }
        let snapshot = self.snapshot(node, &set).await?;
        let restarting = self.restart.expected(&snapshot, Instant::now());
        let plan = snapshot.plan(OwnState { is_leader, is_ready }, restarting);
        if let Some(pause) = plan.pause.as_ref().filter(|_| plan.sets_pause) {
            self.pause(&snapshot, pause).await?;
        }
        if plan.resumes {
            self.resume(&rollout).await?;
        }
        if let Some(step) = &plan.step {
            self.take_step(&rollout, step).await?;
        }
        Ok(waiting_reason(&snapshot, plan.pause))
    }

    /// Runs `drain`, and then keeps this node running while a rollout's restart of it would lose the quorum.
    pub(crate) async fn drain_safely(&self, node: &Handle, drain: impl Future<Output = ()>) {
        let began = Instant::now();
        let ((), paused) = tokio::join!(drain, self.pause_for_own_stop(node));
        if let Err(error) = paused {
            // Uninstalling deletes the StatefulSet and the permissions, and must not be delayed.
            let reason = error.describe();
            tracing::info!(reason, "could not check for a rollout; stopping without delay");
            return;
        }
        let Ok(Some(snapshot)) = self.guarded_snapshot(node).await else { return };
        let Some(own) = snapshot.pods.iter().find(|pod| pod.name == self.pod) else { return };
        let is_rollout = own.is_outdated || !snapshot.rollout.is_observed;
        let Some(grace_period_s) = own.grace_period_s.filter(|_| is_rollout) else { return };
        let Some(reason) = snapshot.reason_to_delay_stop(&self.pod) else { return };
        let limit =
            Duration::from_secs(grace_period_s).saturating_sub(SHUTDOWN_RESERVE + began.elapsed());
        tracing::warn!(reason, limit_s = limit.as_secs(), "delaying shutdown to keep the quorum");
        if tokio::time::timeout(limit, self.wait_until_dispensable(node)).await.is_err() {
            tracing::error!(
                "the grace period is running out; stopping although the quorum depends on this pod"
            );
        }
    }

    /// Pauses rollouts as soon as this pod is deleted, instead of on the leader's next pass.
    async fn pause_for_own_stop(&self, node: &Handle) -> Result<(), ReconcileError> {
        let Some(snapshot) = self.guarded_snapshot(node).await? else { return Ok(()) };
        if node.check_readiness().is_ok()
            && snapshot.rollout.pause_reason.is_none()
            && snapshot.pods.iter().any(|pod| pod.name == self.pod && pod.is_terminating())
            && let Some(pause) = snapshot.pause(self.restart.expected(&snapshot, Instant::now()))
            && let Err(error) = self.pause(&snapshot, &pause).await
        {
            let reason = error.describe();
            tracing::warn!(reason, "failed to pause rollouts; leaving it to the leader");
        }
        Ok(())
    }

    async fn wait_until_dispensable(&self, node: &Handle) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let is_needed = match self.guarded_snapshot(node).await {
                Ok(snapshot) => snapshot.and_then(|s| s.reason_to_delay_stop(&self.pod)).is_some(),
                // After an uninstall, the other pods stop, and no quorum is left to keep.
                Err(_) => has_quorum(node, &cluster_status(node).await),
            };
            if !is_needed {
                return;
            }
        }
    }

    async fn guarded_snapshot(&self, node: &Handle) -> Result<Option<Snapshot>, ReconcileError> {
        let set = self.client.get(STATEFUL_SET, &self.name).await?;
        if Rollout::parse(&set).is_guarded {
            self.snapshot(node, &set).await.map(Some)
        } else {
            Ok(None)
        }
    }

    async fn snapshot(&self, node: &Handle, set: &Value) -> Result<Snapshot, ReconcileError> {
        let rollout = Rollout::parse(set);
        let wanted = self.pods_of(set)?;
        let pods = self.read_pods(&wanted, &rollout).await?;
        let mut surplus = node.member_names();
        surplus.retain(|name| wanted.is_scaled_down(name));
        let cluster = cluster_status(node).await;
        Ok(Snapshot { rollout, pods, surplus, has_quorum: has_quorum(node, &cluster), cluster })
    }

    async fn read_pods(
        &self,
        wanted: &Pods<'_>,
        rollout: &Rollout,
    ) -> Result<Vec<Pod>, RequestError> {
        let pods = wanted.names().into_iter().enumerate().map(|(index, name)| async move {
            let found = self.client.find(POD, &name).await?.unwrap_or_default();
            Ok(Pod::parse(name, index, &found, rollout))
        });
        try_join_all(pods).await
    }

    async fn pause(&self, snapshot: &Snapshot, pause: &Pause) -> Result<(), RequestError> {
        let marked = self.mark_not_ready(snapshot).await;
        self.raise_partition(&snapshot.rollout, pause).await.and(marked)
    }

    /// Raises the partition. The patch is unconditional, because a retry could lose the race with a rollout.
    async fn raise_partition(&self, rollout: &Rollout, pause: &Pause) -> Result<(), RequestError> {
        let partition = pause.partition.max(rollout.own_partition);
        if rollout.partition == partition && rollout.pause_reason.as_ref() == Some(&pause.reason) {
            return Ok(());
        }
        let annotations =
            json!({ PAUSE_REASON: pause.reason, OWN_PARTITION: rollout.own_partition.to_string() });
        let patch = partition_patch(partition, json!({ "annotations": annotations }));
        self.client.patch(STATEFUL_SET, &self.name, patch).await?;
        tracing::info!(reason = pause.reason, "paused rollouts");
        Ok(())
    }

    /// Restores the partition if it is raised, unless the StatefulSet has changed since it was read.
    async fn resume(&self, rollout: &Rollout) -> Result<(), RequestError> {
        if rollout.pause_reason.is_none() {
            return Ok(());
        }
        let annotations = json!({ PAUSE_REASON: null, OWN_PARTITION: null });
        let metadata =
            json!({ "resourceVersion": rollout.resource_version, "annotations": annotations });
        let patch = partition_patch(rollout.own_partition, metadata);
        if self.client.patch_if_unchanged(STATEFUL_SET, &self.name, patch).await? {
            tracing::info!("resumed rollouts");
        }
        Ok(())
    }

    /// Marks the pods that are down as not ready. For a lost machine, that takes Kubernetes most of a minute.
    ///
    /// Helm, Argo CD and kubectl would otherwise report a paused rollout as complete. A kubelet that is still
    /// running reverts the change.
    async fn mark_not_ready(&self, snapshot: &Snapshot) -> Result<(), RequestError> {
        for pod in snapshot.wrongly_ready_pods() {
            let condition = json!({
                "type": "Ready",
                "status": "False",
                "reason": "MemberDown",
                "message": "the gateway in this pod is stopping or unreachable",
            });
            let patch =
                json!({ "metadata": { "uid": pod.uid }, "status": { "conditions": [condition] } });
            self.client.patch_status(POD, &pod.name, patch).await?;
        }
        Ok(())
    }

    async fn take_step(&self, rollout: &Rollout, step: &Step<'_>) -> Result<(), RequestError> {
        match step {
            Step::Resume => self.resume(rollout).await,
            Step::PromoteRevision => {
                let patch = json!({
                    "metadata": { "resourceVersion": rollout.resource_version },
                    "status": { "currentRevision": rollout.update_revision },
                });
                self.client.patch_status(STATEFUL_SET, &self.name, patch).await
            }
            Step::Delete(pods) => {
                for pod in pods {
                    tracing::info!(
                        pod = pod.name,
                        "deleting a pod that is down, to update it first"
                    );
                    self.client.delete(POD, &pod.name, &pod.uid).await?;
                }
                Ok(())
            }
        }
    }
}

fn waiting_reason(snapshot: &Snapshot, pause: Option<Pause>) -> Option<RolloutWait> {
    if !snapshot.has_outdated_pods() {
        return None;
    }
    match snapshot.unready_updated_pod().filter(|pod| pod.has_failed) {
        Some(pod) => Some(RolloutWait::PodFailing { pod: pod.name.clone() }),
        None => pause.map(|pause| RolloutWait::Paused { reason: pause.reason }),
    }
}

fn partition_patch(partition: usize, metadata: Value) -> Value {
    let strategy = json!({ "rollingUpdate": { "partition": partition } });
    json!({ "metadata": metadata, "spec": { "updateStrategy": strategy } })
}

/// A slow response or an election alone doesn't mean that the quorum is lost.
fn has_quorum(node: &Handle, cluster: &ClusterStatus) -> bool {
    majority_responded(cluster) || node.check_readiness().is_ok()
}

async fn cluster_status(node: &Handle) -> ClusterStatus {
    ClusterStatus {
        nodes: node.members(STATUS_TIMEOUT).await,
        cluster_id: node.cluster_id(),
        leader: node.leader(),
        version: node.cluster_version(),
        upgrade: None,
        membership: node.membership(),
    }
}
