//! A model of the StatefulSet controller, the scheduler, the kubelets and the nodes, in steps of one second.
//!
//! The controller follows `updateStatefulSet` in Kubernetes's `pkg/controller/statefulset`, with `Parallel` management.

use std::time::{Duration, Instant};

use peat_gateway_cluster::{MembershipView, NodeStatus, Role};
use peat_gateway_control::cluster::status::ClusterStatus;
use peat_gateway_state::ids::NodeId;
use serde_json::{Value, json};

use super::super::decide::{OwnState, Progress, Repair, Restart, Snapshot, Step, Workload};
use super::super::objects::{Pod, Rollout};

/// Seconds from scheduling until the startup probe passes.
const START_S: u32 = 4;
/// Seconds that readiness lags behind the quorum, in either direction.
const PROBE_S: u32 = 6;
const MIN_READY_S: u32 = 5;
const TERMINATION_S: u32 = 6;

/// What the pods of a template do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Template {
    Works,
    /// The gateway rejects a setting, and exits.
    Crashes,
    MissingImage,
    Unschedulable,
    /// A quota or a policy rejects the pod, so it never exists.
    Rejected,
    /// The gateway runs, but can't reach its peers.
    Isolated,
    /// `spread: required` on one machine: a scheduled pod keeps every other from being scheduled.
    Exclusive,
}

pub(super) struct ModelPod {
    /// The index of the pod's template.
    pub(super) revision: usize,
    /// Seconds since the pod was scheduled, or since its gateway last exited.
    uptime: Option<u32>,
    /// Whether only another pod's anti-affinity has rejected it. The scheduler doesn't retry when that pod is deleted.
    is_parked: bool,
    restarts: u32,
    terminates_in: Option<u32>,
    /// For how many more seconds the gateway stays stopped, or stays cut off.
    stopped_for: u32,
    cut_for: u32,
    is_ready: bool,
    /// Seconds for which the probe has disagreed with `is_ready`.
    disagreement: u32,
    ready_for: u32,
    restart: Restart,
}

pub(super) struct Model {
    pub(super) templates: Vec<Template>,
    pub(super) current: usize,
    pub(super) update: usize,
    pub(super) partition: usize,
    /// The operator's partition, while rollouts are paused.
    pub(super) paused: Option<usize>,
    pub(super) pods: Vec<Option<ModelPod>>,
    pub(super) has_had_quorum: bool,
    /// The feature gate MaxUnavailableStatefulSet, with which no pod is updated while any is unavailable.
    pub(super) counts_unavailable: bool,
    pub(super) job: Option<Repair>,
    pub(super) job_steps: u32,
    now: Instant,
}

impl Model {
    /// Returns a StatefulSet whose pods have had time to start.
    pub(super) fn install(replicas: usize, template: Template) -> Self {
        let mut model = Self {
            templates: vec![template],
            current: 0,
            update: 0,
            partition: 0,
            paused: None,
            pods: (0..replicas).map(|_| None).collect(),
            has_had_quorum: false,
            counts_unavailable: false,
            job: None,
            job_steps: 0,
            now: Instant::now(),
        };
        model.run(20);
        model
    }

    /// Changes the template, and starts the deployment's Job.
    pub(super) fn deploy(&mut self, template: Template) {
        self.templates.push(template);
        self.deploy_revision(self.templates.len() - 1);
    }

    pub(super) fn deploy_revision(&mut self, revision: usize) {
        self.update = revision;
        self.job = Some(Repair::default());
    }

    pub(super) fn crash(&mut self, index: usize, seconds: u32) {
        if let Some(pod) = self.pods[index].as_mut().filter(|pod| pod.uptime.is_some()) {
            pod.stopped_for = seconds;
            pod.restarts += 1;
        }
    }

    pub(super) fn cut_off(&mut self, index: usize, seconds: u32) {
        if let Some(pod) = &mut self.pods[index] {
            pod.cut_for = seconds;
        }
    }

    pub(super) fn revisions(&self) -> Vec<Option<usize>> {
        self.pods.iter().map(|pod| pod.as_ref().map(|pod| pod.revision)).collect()
    }

    pub(super) fn updated_count(&self) -> usize {
        self.pods.iter().flatten().filter(|pod| pod.revision == self.update).count()
    }

    pub(super) fn ready_count(&self) -> usize {
        self.pods.iter().flatten().filter(|pod| pod.is_ready).count()
    }

    pub(super) fn is_complete(&self) -> bool {
        let all = self.pods.len();
        self.updated_count() == all && self.ready_count() == all && self.paused.is_none()
    }

    pub(super) fn has_quorum(&self) -> bool {
        let voting = (0..self.pods.len()).filter(|index| self.votes(*index)).count();
        // The first start needs every pod.
        if self.has_had_quorum { 2 * voting > self.pods.len() } else { voting == self.pods.len() }
    }

    pub(super) fn run(&mut self, seconds: u32) {
        (0..seconds).for_each(|_| self.tick());
    }

    pub(super) fn tick(&mut self) {
        self.now += Duration::from_secs(1);
        self.run_controller();
        (0..self.pods.len()).for_each(|index| self.run_kubelet(index));
        self.has_had_quorum |= self.has_quorum();
        self.run_nodes();
        self.run_job();
    }

    fn run_controller(&mut self) {
        for (index, slot) in self.pods.iter_mut().enumerate() {
            let revision = if index < self.partition { self.current } else { self.update };
            if slot.is_none() && self.templates[revision] != Template::Rejected {
                *slot = Some(ModelPod::new(revision));
            }
        }
        if self.updated_count() == self.pods.len() && self.ready_count() == self.pods.len() {
            self.current = self.update;
        }
        let is_available = |pod: &Option<ModelPod>| {
            pod.as_ref().is_some_and(|pod| pod.is_ready && pod.ready_for >= MIN_READY_S)
        };
        if self.counts_unavailable && !self.pods.iter().all(is_available) {
            return;
        }
        for index in (self.partition..self.pods.len()).rev() {
            let Some(pod) = &self.pods[index] else { return };
            if pod.revision != self.update && pod.terminates_in.is_none() {
                return self.delete(index);
            }
            if !is_available(&self.pods[index]) {
                return;
            }
        }
    }

    pub(super) fn delete(&mut self, index: usize) {
        let Some(pod) = &mut self.pods[index] else { return };
        let seconds = if pod.uptime.is_some() { TERMINATION_S } else { 0 };
        pod.terminates_in.get_or_insert(seconds);
        pod.is_ready = false;
    }

    fn run_kubelet(&mut self, index: usize) {
        let probe_passes = self.votes(index) && self.has_quorum();
        let is_exclusive = |pod: &ModelPod| self.templates[pod.revision] == Template::Exclusive;
        let Some(pod) = &self.pods[index] else { return };
        let mut scheduled = self.pods.iter().flatten().filter(|other| other.uptime.is_some());
        let is_parked =
            pod.is_parked || (!is_exclusive(pod) && scheduled.clone().any(is_exclusive));
        let is_crowded = is_exclusive(pod) && scheduled.next().is_some();
        let fits =
            self.templates[pod.revision] != Template::Unschedulable && !is_parked && !is_crowded;
        let Some(pod) = &mut self.pods[index] else { return };
        pod.is_parked = is_parked;
        if let Some(seconds) = pod.terminates_in {
            pod.terminates_in = seconds.checked_sub(1);
            self.pods[index].take_if(|pod| pod.terminates_in.is_none());
            return;
        }
        pod.uptime = pod.uptime.map(|seconds| seconds + 1).or_else(|| fits.then_some(0));
        pod.cut_for = pod.cut_for.saturating_sub(1);
        if self.templates[pod.revision] == Template::Crashes && pod.uptime == Some(2) {
            pod.stopped_for = 10;
            pod.restarts += 1;
        }
        if pod.stopped_for > 0 {
            pod.stopped_for -= 1;
            pod.uptime = Some(0);
            pod.is_ready = false;
        }
        pod.disagreement = if probe_passes == pod.is_ready { 0 } else { pod.disagreement + 1 };
        if pod.disagreement >= PROBE_S {
            pod.is_ready = probe_passes;
        }
        pod.ready_for = if pod.is_ready { pod.ready_for + 1 } else { 0 };
    }

    fn has_run_for(&self, pod: &ModelPod, seconds: u32) -> bool {
        self.templates[pod.revision] != Template::MissingImage
            && pod.stopped_for == 0
            && pod.uptime.is_some_and(|uptime| uptime >= seconds)
    }

    fn votes(&self, index: usize) -> bool {
        self.pods[index].as_ref().is_some_and(|pod| {
            let is_connected =
                pod.cut_for == 0 && self.templates[pod.revision] != Template::Isolated;
            self.has_run_for(pod, START_S) && is_connected && pod.terminates_in.is_none()
        })
    }

    /// Runs one pass of the guard on each node. All of them see the same state, as concurrent passes can.
    fn run_nodes(&mut self) {
        let Workload { rollout, pods, .. } = self.workload();
        let has_quorum = self.has_quorum();
        let cluster = self.cluster_status();
        let snapshot = Snapshot { rollout, pods, surplus: Vec::new(), cluster, has_quorum };
        let leader = (0..self.pods.len()).find(|index| has_quorum && self.votes(*index));
        for index in snapshot.pods.iter().filter(|pod| pod.is_running).map(|pod| pod.index) {
            let Some(pod) = &self.pods[index] else { continue };
            let restarting = pod.restart.expected(&snapshot, self.now);
            let is_ready = has_quorum && self.votes(index);
            let plan =
                snapshot.plan(OwnState { is_leader: leader == Some(index), is_ready }, restarting);
            if let Some(pause) = plan.pause.filter(|_| plan.sets_pause) {
                self.paused = Some(snapshot.rollout.own_partition);
                self.partition = pause.partition.max(snapshot.rollout.own_partition);
            }
            if plan.resumes {
                self.take(&Step::Resume);
            }
            plan.step.iter().for_each(|step| self.take(step));
        }
    }

    fn run_job(&mut self) {
        let Some(mut job) = self.job.take() else { return };
        let workload = self.workload();
        match job.advance(&workload, self.now) {
            Progress::Done => return,
            Progress::Wait => {}
            Progress::Take(step) => {
                self.job_steps += 1;
                self.take(&step);
            }
        }
        self.job = Some(job);
    }

    fn take(&mut self, step: &Step<'_>) {
        match step {
            Step::Resume => self.partition = self.paused.take().unwrap_or(self.partition),
            Step::PromoteRevision => self.current = self.update,
            Step::Delete(pods) => pods.iter().for_each(|pod| self.delete(pod.index)),
        }
    }

    fn workload(&self) -> Workload {
        let rollout = Rollout {
            resource_version: Value::Null,
            is_guarded: true,
            is_observed: true,
            is_complete: self.updated_count() == self.pods.len(),
            partition: self.partition,
            own_partition: self.paused.unwrap_or(self.partition),
            pause_reason: self.paused.map(|_| "a pod is down".to_owned()),
            current_revision: self.current.to_string(),
            update_revision: self.update.to_string(),
        };
        let pods = self.pods.iter().enumerate().map(|(index, pod)| {
            let object = pod.as_ref().map(|pod| self.object(pod)).unwrap_or_default();
            Pod::parse(format!("gw-{index}"), index, &object, &rollout)
        });
        Workload { pods: pods.collect(), rollout, has_had_quorum: self.has_had_quorum }
    }

    /// Returns the pod as the API server would.
    fn object(&self, pod: &ModelPod) -> Value {
        let status = |value: bool| if value { "True" } else { "False" };
        let waiting = match self.templates[pod.revision] {
            _ if pod.restarts > 0 => "CrashLoopBackOff",
            Template::MissingImage if pod.uptime > Some(0) => "ImagePullBackOff",
            _ => "ContainerCreating",
        };
        let state = if self.has_run_for(pod, 1) {
            json!({ "running": {} })
        } else {
            json!({ "waiting": { "reason": waiting } })
        };
        let started = self.has_run_for(pod, START_S);
        json!({
            "metadata": {
                "labels": { "controller-revision-hash": pod.revision.to_string() },
                "deletionGracePeriodSeconds": pod.terminates_in,
            },
            "status": {
                "conditions": [
                    { "type": "PodScheduled", "status": status(pod.uptime.is_some()) },
                    { "type": "Ready", "status": status(pod.is_ready) },
                ],
                "containerStatuses": [
                    { "name": "gateway", "state": state, "started": started, "restartCount": pod.restarts },
                ],
            },
        })
    }

    fn cluster_status(&self) -> ClusterStatus {
        let nodes = (0..self.pods.len()).map(|index| NodeStatus {
            node_id: NodeId(index as u64),
            name: format!("gw-{index}"),
            http_address: String::new(),
            peer_address: String::new(),
            role: if self.votes(index) { Role::Follower } else { Role::Down },
            voter: true,
            reachable: self.votes(index),
            term: 1,
            applied_index: 1,
            last_log_index: 1,
            matched_index: None,
            lag: None,
            last_contact_ms: None,
            needs_space: false,
            state_hash: None,
            build_version: String::new(),
            versions: None,
            problem: None,
            alarms: Vec::new(),
        });
        ClusterStatus {
            cluster_id: None,
            leader: None,
            version: 1,
            upgrade: None,
            nodes: nodes.collect(),
            membership: MembershipView { index: 1, joint: false, removed: Vec::new() },
        }
    }
}

impl ModelPod {
    fn new(revision: usize) -> Self {
        Self {
            revision,
            uptime: None,
            is_parked: false,
            restarts: 0,
            terminates_in: None,
            stopped_for: 0,
            cut_for: 0,
            is_ready: false,
            disagreement: 0,
            ready_for: 0,
            restart: Restart::default(),
        }
    }
}
