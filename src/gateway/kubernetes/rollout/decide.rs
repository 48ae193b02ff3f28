//! Decides which pods a rollout may restart. Makes no requests.

use peat_gateway_cluster::internal::AlarmKind;
use peat_gateway_cluster::{NodeStatus, Role};
use peat_gateway_control::status::ClusterStatus;
use peat_gateway_control::stopping::StopVerdict;

use super::objects::{Pod, Rollout};

/// Minimum number of voters that tolerate a restart. With fewer, waiting can't prevent an outage.
const VOTERS_MIN: usize = 3;
/// How long a member must have missed heartbeats before it counts as down.
const SILENCE_MS_MIN: u64 = 2000;

/// The StatefulSet, its pods in ordinal order, and the members.
pub(super) struct Snapshot {
    pub(super) rollout: Rollout,
    pub(super) pods: Vec<Pod>,
    /// The names of the members that a scale-down is removing.
    pub(super) surplus: Vec<String>,
    pub(super) cluster: ClusterStatus,
    /// Whether there is still a quorum to keep.
    pub(super) has_quorum: bool,
}

/// A partition that keeps the controller away from every pod that the quorum depends on.
pub(super) struct Pause {
    pub(super) partition: usize,
    pub(super) reason: String,
}

impl Snapshot {
    /// Returns the pause that the quorum requires. The pod `restarting` counts as healthy.
    pub(super) fn pause(&self, restarting: Option<&Pod>) -> Option<Pause> {
        if self.pods.len() < VOTERS_MIN {
            return None;
        }
        let mut cluster = self.without(|pod| !pod.is_running);
        let is_restarting =
            |member: &&mut NodeStatus| restarting.is_some_and(|pod| pod.name == member.name);
        for member in cluster.nodes.iter_mut().filter(is_restarting) {
            member.role = Role::Follower;
            member.reachable = true;
            member.lag = None;
            member.alarms.clear();
        }
        self.pods.iter().enumerate().rev().find_map(|(index, pod)| {
            let reason = must_stay(&cluster, &pod.name)?;
            let reason = format!("restarting {} would lose the quorum: {reason}", pod.name);
            Some(Pause { partition: index + 1, reason })
        })
    }

    /// Returns the pod that the controller is waiting for, and whether every future rollout would wait for it too.
    ///
    /// The controller updates pods from the highest ordinal down, and stops at the first one that isn't ready.
    pub(super) fn awaited_pod(&self) -> Option<(&Pod, bool)> {
        let index = self.pods.iter().rposition(|pod| !(pod.is_updated && pod.is_ready))?;
        let pod = &self.pods[index];
        let is_highest = index + 1 == self.pods.len();
        let in_progress = self.has_outdated_pods()
            || self.rollout.current_revision != self.rollout.update_revision;
        (!pod.is_ready && (is_highest || in_progress)).then_some((pod, is_highest))
    }

    pub(super) fn has_outdated_pods(&self) -> bool {
        self.pods.iter().any(|pod| pod.is_outdated)
    }

    /// Returns an updated pod that isn't ready, which may mean that the new template is broken.
    pub(super) fn unready_updated_pod(&self) -> Option<&Pod> {
        self.pods.iter().rfind(|pod| pod.is_updated && !pod.is_ready)
    }

    /// Returns a pod that is down and should get the new template first, because the template may be its fix.
    ///
    /// A node that isn't the leader may be partitioned, so it only selects a pod that Kubernetes reports as failed.
    pub(super) fn pod_to_update(&self, is_paused: bool, is_leader: bool) -> Option<&Pod> {
        let is_canary = self.rollout.own_partition > 0;
        // One pod at a time gets a template that isn't known to work.
        let is_busy =
            self.unready_updated_pod().is_some() || self.pods.iter().any(Pod::is_terminating);
        if !self.rollout.is_observed || is_canary || is_busy {
            return None;
        }
        let cluster = self.without(|pod| !pod.is_running);
        let is_down = |pod: &&Pod| {
            if is_leader {
                !pod.is_ready && must_stay(&cluster, &pod.name).is_none()
            } else {
                !pod.is_running && pod.has_failed
            }
        };
        let mut outdated = self.pods.iter().rev().filter(|pod| pod.is_outdated);
        if is_paused {
            outdated.find(is_down)
        } else {
            // With the feature gate MaxUnavailableStatefulSet, the controller doesn't replace a broken pod itself.
            outdated.next().filter(is_down)
        }
    }

    /// Returns the pods that Kubernetes still reports as ready, although they are terminating or out of contact.
    pub(super) fn wrongly_ready_pods(&self) -> impl Iterator<Item = &Pod> {
        let is_silent = |member: &NodeStatus| {
            !member.reachable && member.last_contact_ms.is_none_or(|ms| ms >= SILENCE_MS_MIN)
        };
        self.pods.iter().filter(move |pod| {
            let mut members =
                self.cluster.nodes.iter().filter(|member| member.name == pod.name).peekable();
            let is_lost = members.peek().is_some() && members.all(is_silent);
            pod.counts_as_ready && (is_lost || pod.is_terminating())
        })
    }

    /// Returns why the terminating pod `own` must keep running for now.
    pub(super) fn reason_to_delay_stop(&self, own: &str) -> Option<String> {
        let index = self.pods.iter().position(|pod| pod.name == own)?;
        // Outdated pods that terminate concurrently stop in ordinal order, so that they never wait for each other.
        let waits_for_own = |pod: &Pod| {
            let mut higher = self.pods[index + 1..].iter();
            pod.is_terminating() && pod.is_outdated && higher.any(|other| other.name == pod.name)
        };
        let cluster = self.without(|pod| !pod.is_running && pod.name != own && !waits_for_own(pod));
        must_stay(&cluster, own).filter(|_| self.has_quorum)
    }

    /// Returns the members as they will be once the surplus pods and those selected by `is_down` have stopped.
    fn without(&self, is_down: impl Fn(&Pod) -> bool) -> ClusterStatus {
        let mut cluster = self.cluster.clone();
        for member in &mut cluster.nodes {
            let pod = self.pods.iter().find(|pod| pod.name == member.name);
            let is_silent = member.last_contact_ms.is_some_and(|ms| ms >= SILENCE_MS_MIN);
            if pod.is_some_and(&is_down) || is_silent || self.surplus.contains(&member.name) {
                member.role = Role::Down;
                member.reachable = false;
            }
            // With any other alarm a node still votes, and the rollout may be what clears the alarm.
            member.alarms.retain(|alarm| {
                AlarmKind::from_name(&alarm.code).is_some_and(AlarmKind::is_disabling)
            });
        }
        cluster
    }
}

/// Returns whether a majority of the voters responded.
pub(super) fn majority_responded(cluster: &ClusterStatus) -> bool {
    let voters = cluster.nodes.iter().filter(|member| member.voter);
    2 * voters.clone().filter(|voter| voter.reachable).count() > voters.count()
}

/// Returns why the quorum depends on the named pod, if it does.
fn must_stay(cluster: &ClusterStatus, pod: &str) -> Option<String> {
    if cluster.nodes.iter().filter(|member| member.voter).count() < VOTERS_MIN {
        return None;
    }
    let members = cluster.nodes.iter().filter(|member| member.name == pod);
    let mut advice = members.map(|member| cluster.stop_advice(member));
    advice.find(|advice| advice.verdict == StopVerdict::MustStay).map(|advice| advice.reason)
}
