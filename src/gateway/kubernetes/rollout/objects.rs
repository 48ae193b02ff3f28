//! The fields of a StatefulSet and its pods that determine what a rollout does next.

use serde_json::Value;

use super::super::client::USER_AGENT;

/// The annotation that enables the guard. The chart sets it together with the permissions that the guard needs.
const ENABLED: &str = "peat-gateway/guard-rollouts";
/// The annotation that explains why the partition is raised.
pub(super) const PAUSE_REASON: &str = "peat-gateway/rollouts-paused";
/// The annotation that holds the partition to restore, which an operator may have set for a canary.
pub(super) const OWN_PARTITION: &str = "peat-gateway/partition-before-pause";
/// The container that runs this program.
const CONTAINER: &str = "gateway";

/// A StatefulSet's update strategy and progress.
pub(super) struct Rollout {
    pub(super) resource_version: Value,
    /// Whether the guard is enabled, and Kubernetes restarts the pods after a template change.
    pub(super) is_guarded: bool,
    /// Whether the revisions reflect the latest template.
    pub(super) is_observed: bool,
    /// Whether every pod has been created from the latest template.
    pub(super) is_complete: bool,
    /// The controller doesn't restart pods below this index, and recreates them from `current_revision`.
    pub(super) partition: usize,
    /// The partition that applies unless the guard has raised it.
    pub(super) own_partition: usize,
    pub(super) pause_reason: Option<String>,
    pub(super) current_revision: String,
    pub(super) update_revision: String,
}

impl Rollout {
    pub(super) fn parse(set: &Value) -> Self {
        let annotations = &set["metadata"]["annotations"];
        let status = &set["status"];
        let strategy = &set["spec"]["updateStrategy"];
        let partition = strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0);
        let partition = usize::try_from(partition).unwrap_or(usize::MAX);
        let saved = annotations[OWN_PARTITION].as_str().and_then(|text| text.parse().ok());
        let saved = saved.filter(|_| !has_foreign_partition(set));
        Self {
            resource_version: set["metadata"]["resourceVersion"].clone(),
            is_guarded: annotations[ENABLED] == "true" && strategy["type"] != "OnDelete",
            is_observed: status["observedGeneration"] == set["metadata"]["generation"],
            is_complete: status["updatedReplicas"] == set["spec"]["replicas"],
            partition,
            own_partition: saved.unwrap_or(partition),
            pause_reason: annotations[PAUSE_REASON].as_str().map(str::to_owned),
            current_revision: status["currentRevision"].as_str().unwrap_or_default().to_owned(),
            update_revision: status["updateRevision"].as_str().unwrap_or_default().to_owned(),
        }
    }
}

/// Returns whether the partition was last changed by someone other than a gateway, such as an operator during a pause.
fn has_foreign_partition(set: &Value) -> bool {
    let entries = set["metadata"]["managedFields"].as_array().into_iter().flatten();
    let field = "/fieldsV1/f:spec/f:updateStrategy/f:rollingUpdate/f:partition";
    let mut owners = entries.filter(|entry| entry.pointer(field).is_some()).peekable();
    owners.peek().is_some() && owners.all(|entry| entry["manager"] != USER_AGENT)
}

/// One of the desired pods. A pod that doesn't exist is neither updated nor outdated.
pub(super) struct Pod {
    pub(super) name: String,
    /// The pod's position among the desired pods, which is what a partition refers to.
    pub(super) index: usize,
    pub(super) uid: Value,
    /// Whether the pod was created from the latest template.
    pub(super) is_updated: bool,
    /// Whether the pod was created from another template.
    pub(super) is_outdated: bool,
    /// The grace period in seconds, if the pod is terminating.
    pub(super) grace_period_s: Option<u64>,
    /// Whether the gateway's process exists, even if it is still starting, and the pod isn't terminating.
    pub(super) has_process: bool,
    /// Whether the gateway's container has passed its startup probe, and the pod isn't terminating.
    pub(super) is_running: bool,
    /// Whether the pod is ready and isn't terminating.
    pub(super) is_ready: bool,
    /// Whether the StatefulSet's status counts the pod as ready, which it may for a while after the pod's deletion.
    pub(super) counts_as_ready: bool,
    /// Whether the pod can't be scheduled, or its gateway can't be started or has exited before.
    pub(super) has_failed: bool,
    pub(super) is_unschedulable: bool,
}

impl Pod {
    pub(super) fn parse(name: String, index: usize, pod: &Value, rollout: &Rollout) -> Self {
        let metadata = &pod["metadata"];
        let status = &pod["status"];
        let revision = metadata["labels"]["controller-revision-hash"].as_str();
        let grace_period_s = metadata["deletionGracePeriodSeconds"].as_u64();
        let container = find(&status["containerStatuses"], "name", CONTAINER);
        let condition = |kind| &find(&status["conditions"], "type", kind)["status"];
        let waiting = container["state"]["waiting"]["reason"].as_str();
        let is_unschedulable = condition("PodScheduled") == "False";
        Self {
            name,
            index,
            uid: metadata["uid"].clone(),
            is_updated: revision == Some(&rollout.update_revision),
            is_outdated: revision.is_some_and(|revision| revision != rollout.update_revision),
            grace_period_s,
            has_process: container["state"]["running"].is_object() && grace_period_s.is_none(),
            is_running: container["started"] == true && grace_period_s.is_none(),
            is_ready: condition("Ready") == "True" && grace_period_s.is_none(),
            counts_as_ready: condition("Ready") == "True",
            has_failed: is_unschedulable
                || waiting
                    .is_some_and(|why| !["ContainerCreating", "PodInitializing"].contains(&why))
                || container["restartCount"].as_u64().is_some_and(|count| count > 0),
            is_unschedulable,
        }
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.grace_period_s.is_some()
    }

    /// Returns whether the controller is about to create the pod again, or is trying to.
    pub(super) fn awaits_creation(&self) -> bool {
        self.is_terminating() || !(self.is_updated || self.is_outdated)
    }

    /// Returns whether the pod has failed and hasn't recovered since.
    pub(super) fn is_failing(&self) -> bool {
        self.has_failed && !self.is_running && !self.is_terminating()
    }
}

/// Returns the element of `list` whose field `key` equals `wanted`, or null.
fn find<'v>(list: &'v Value, key: &str, wanted: &str) -> &'v Value {
    let mut elements = list.as_array().into_iter().flatten();
    elements.find(|element| element[key] == wanted).unwrap_or(&Value::Null)
}
