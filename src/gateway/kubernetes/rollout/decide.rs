//! Decides which pods a rollout may restart. Makes no requests.
//!
//! **Invariant:** a majority of the pods keeps its template until the new one has made a pod ready, unless the new one
//! was deployed to a cluster without a quorum that has stayed without one. The nodes apply the first half with
//! [`Snapshot::plan`]. Only the deployment knows the second, so its Job applies that with [`Repair::advance`]. Neither
//! updates a pod below a partition that the operator has set.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_api_types::StopVerdict;
use peat_gateway_cluster::{AlarmKind, NodeStatus, Role};
use peat_gateway_control::cluster::status::ClusterStatus;

use super::objects::{Pod, Rollout};

/// Minimum number of voters that tolerate a restart. With fewer, waiting can't prevent an outage.
const VOTERS_MIN: usize = 3;
/// How long a member must have missed heartbeats before it counts as down.
const SILENCE_MS_MIN: u64 = 2000;
/// How long a rollout's own restart of a pod may take. After that, it counts as a failure and pauses rollouts.
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a cluster may need to regain its quorum without help. A repair waits this long before each replacement.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(30);
/// How long an outage must last before a repair gives up a template that still runs.
pub(super) const LASTING_OUTAGE: Duration = Duration::from_secs(120);

/// The next request toward recreating pods from the latest template.
pub(super) enum Step<'p> {
    /// Restore the operator's partition.
    Resume,
    /// Make the latest revision the current one, from which the controller recreates pods below the partition.
    PromoteRevision,
    Delete(Vec<&'p Pod>),
}

impl Rollout {
    /// Returns whether the controller would recreate the pod from an earlier template.
    fn recreates_outdated(&self, pod: &Pod) -> bool {
        pod.index < self.partition && self.current_revision != self.update_revision
    }

    /// Returns whether the pod should have the latest template, but neither has it nor is about to get it.
    fn needs_update(&self, pod: &Pod) -> bool {
        let is_outdated =
            if pod.awaits_creation() { self.recreates_outdated(pod) } else { pod.is_outdated };
        is_outdated && pod.index >= self.own_partition
    }

    fn step_to_update<'p>(&self, pods: Vec<&'p Pod>) -> Step<'p> {
        if !pods.iter().any(|pod| self.recreates_outdated(pod)) {
            Step::Delete(pods)
        } else if self.own_partition > 0 {
            // The pods below the operator's partition must keep the current revision.
            Step::Resume
        } else {
            Step::PromoteRevision
        }
    }
}

/// What Kubernetes knows about a cluster. It is all there is to know if no node runs.
pub(super) struct Workload {
    pub(super) rollout: Rollout,
    pub(super) pods: Vec<Pod>,
    /// Whether this installation has ever had a leader.
    pub(super) has_had_quorum: bool,
}

impl Workload {
    /// Returns whether a pod is ready, which it can be only with a quorum.
    pub(super) fn is_serving(&self) -> bool {
        self.pods.iter().any(|pod| pod.is_ready)
    }

    /// Returns the pods to replace after `outage` without a quorum.
    fn pods_to_replace(&self, outage: Duration) -> Vec<&Pod> {
        let outdated = self.pods.iter().rev().filter(|pod| self.rollout.needs_update(pod));
        if !self.has_had_quorum {
            // There is no quorum that could return, so even a running pod has nothing to lose.
            return outdated.collect();
        }
        let mut updated = self.pods.iter().filter(|pod| pod.is_updated);
        let new_template_runs = updated.clone().any(|pod| pod.is_running && !pod.has_failed);
        let old_template_runs = self.pods.iter().any(|pod| pod.is_outdated && pod.has_process);
        let is_lasting = outage >= LASTING_OUTAGE;

        let stopped: Vec<&Pod> = outdated.clone().filter(|pod| !pod.has_process).collect();
        if !stopped.is_empty() {
            let may_replace = new_template_runs || !old_template_runs || is_lasting;
            return if may_replace { stopped } else { Vec::new() };
        }
        // A running pod can be the obstacle too: it may be unable to reach its peers, or its anti-affinity or its
        // requests may keep the updated pods from being scheduled.
        let may_be_obstacle = new_template_runs
            || (updated.all(|pod| pod.is_unschedulable)
                && !self.pods.iter().any(Pod::awaits_creation));
        outdated.take(usize::from(is_lasting && may_be_obstacle)).collect()
    }
}

/// The repair that follows one deployment. It ends as soon as there is a quorum, so a later outage changes nothing.
#[derive(Default)]
pub(super) struct Repair {
    outage_start: Option<Instant>,
    last_deletion: Option<Instant>,
}

/// What a repair does next.
pub(super) enum Progress<'p> {
    Wait,
    Take(Step<'p>),
    /// Whatever remains is an ordinary rollout.
    Done,
}

impl Repair {
    /// Returns what to do, given the state at `now`. Don't call it again after [`Progress::Done`].
    pub(super) fn advance<'w>(&mut self, workload: &'w Workload, now: Instant) -> Progress<'w> {
        let Workload { rollout, pods, has_had_quorum } = workload;
        // A single ready pod may be one that Kubernetes hasn't probed since the quorum was lost.
        let has_quorum = 2 * pods.iter().filter(|pod| pod.is_ready).count() > pods.len();
        if has_quorum || !rollout.is_guarded {
            return Progress::Done;
        }
        if !rollout.is_observed {
            return Progress::Wait;
        }
        if !pods.iter().any(|pod| rollout.needs_update(pod)) {
            return self.retry_scheduling(workload, now);
        }
        if workload.is_serving() {
            self.outage_start = None;
            return Progress::Wait;
        }
        let outage_start = *self.outage_start.get_or_insert(now);
        let last_change = self.last_deletion.unwrap_or(outage_start).max(outage_start);
        let may_recover = *has_had_quorum && now - last_change < RECOVERY_TIME;
        let replaced = workload.pods_to_replace(now - outage_start);
        if may_recover || replaced.is_empty() {
            return Progress::Wait;
        }
        let step = rollout.step_to_update(replaced);
        if matches!(step, Step::Delete(_)) {
            self.last_deletion = Some(now);
        }
        Progress::Take(step)
    }

    /// Recreates the updated pods that are still unschedulable once the replaced ones are gone, and only once.
    ///
    /// If a replaced pod's anti-affinity was in their way, the scheduler can take five minutes to try them again.
    fn retry_scheduling<'w>(&mut self, workload: &'w Workload, now: Instant) -> Progress<'w> {
        let Workload { rollout, pods, .. } = workload;
        let Some(last_deletion) = self.last_deletion else { return Progress::Done };
        let occupies_machine =
            |pod: &Pod| pod.is_outdated && pod.is_terminating() && !pod.is_unschedulable;
        if pods.iter().any(occupies_machine) && now - last_deletion < RECOVERY_TIME {
            return Progress::Wait;
        }
        self.last_deletion = None;
        let is_waiting =
            |pod: &&Pod| pod.is_updated && pod.is_unschedulable && !rollout.recreates_outdated(pod);
        let waiting: Vec<&Pod> = pods.iter().filter(is_waiting).collect();
        if waiting.is_empty() { Progress::Done } else { Progress::Take(Step::Delete(waiting)) }
    }
}

/// The pod that a rollout is restarting, and when this node first noticed.
#[derive(Default)]
pub(in crate::kubernetes) struct Restart(Mutex<Option<(String, Instant)>>);

impl Restart {
    /// Returns the pod that is down without requiring a pause, because the controller already waits for it.
    ///
    /// Pausing for every restart would be safe too. But a pause outlasts a downgrade to a release that can't
    /// lift it, and makes `helm --wait` and `kubectl rollout status` depend on how quickly it is lifted.
    pub(super) fn expected<'s>(&self, snapshot: &'s Snapshot, now: Instant) -> Option<&'s Pod> {
        let mut restart = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = restart.take();
        let (pod, is_highest) = snapshot.awaited_pod()?;
        let previous = previous.filter(|(name, _)| *name == pod.name);
        let (_, since) = restart.insert(previous.unwrap_or_else(|| (pod.name.clone(), now)));
        let is_routine = now - *since < RESTART_TIMEOUT
            && (pod.is_outdated || !pod.has_failed)
            && snapshot.rollout.pause_reason.is_none();
        // During a rollout, a pod that is deleted without a pause is recreated from a template that may be broken.
        let blocks_any_rollout = is_highest && !snapshot.has_outdated_pods();
        (blocks_any_rollout || is_routine).then_some(pod)
    }
}

/// The state of the node that makes a plan.
#[derive(Clone, Copy)]
pub(super) struct OwnState {
    pub(super) is_leader: bool,
    pub(super) is_ready: bool,
}

/// What one node does in one pass.
pub(super) struct Plan<'s> {
    /// The pause that the quorum requires, whether or not this node may set it.
    pub(super) pause: Option<Pause>,
    pub(super) sets_pause: bool,
    pub(super) resumes: bool,
    pub(super) step: Option<Step<'s>>,
}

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
    /// Returns what a node does. The pod `restarting` counts as healthy.
    pub(super) fn plan(&self, own: OwnState, restarting: Option<&Pod>) -> Plan<'_> {
        let pause = self.pause(restarting);
        // Followers resume too, because the leader may run a release that has no guard.
        let resumes = pause.is_none() && own.is_ready;
        let is_paused = self.rollout.pause_reason.is_some() && !resumes;
        // A pod that is down is still updated without a quorum, because the new template may restore it.
        let may_update = own.is_leader || !own.is_ready;
        let pod = self.pod_to_update(is_paused, own.is_leader).filter(|_| may_update);
        Plan {
            sets_pause: own.is_leader && majority_responded(&self.cluster),
            pause,
            resumes,
            step: pod.map(|pod| self.rollout.step_to_update(vec![pod])),
        }
    }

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
    fn awaited_pod(&self) -> Option<(&Pod, bool)> {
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
    fn pod_to_update(&self, is_paused: bool, is_leader: bool) -> Option<&Pod> {
        let is_canary = self.rollout.own_partition > 0;
        // One pod at a time gets a template that isn't known to work.
        let is_changing = |pod: &Pod| {
            pod.is_terminating() || (pod.awaits_creation() && !self.rollout.needs_update(pod))
        };
        let is_busy = self.unready_updated_pod().is_some() || self.pods.iter().any(is_changing);
        if !self.rollout.is_observed || is_canary || is_busy {
            return None;
        }
        let cluster = self.without(|pod| !pod.is_running);
        let is_down = |pod: &&Pod| {
            if is_leader {
                !pod.is_ready && must_stay(&cluster, &pod.name).is_none()
            } else {
                pod.is_failing()
            }
        };
        let mut outdated = self.pods.iter().rev().filter(|pod| self.rollout.needs_update(pod));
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
