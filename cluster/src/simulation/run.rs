//! Runs one seed: setup, fault injection, healing, and a progress check.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::mem::ManuallyDrop;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use peat_gateway_state::Outcome;

use super::history::{ClientRequest, ClientResponse, History};
use super::host::{self, Host, Shared};
use super::invariants::{self, Invariant, Violation};
use super::observe::ClusterObservation;
use super::plan::Plan;
use super::random::Random;
use super::trace::Trace;
use super::{clients, disk, entropy, leader_work, panics};
use crate::bugs::{self, Bug};
use crate::handle::{Handle, Leadership};

/// Simulated time between two checks of the invariants.
const STEP: Duration = Duration::from_millis(1);
/// How long a cluster may take to form, or to recover after the faults.
pub(super) const PROGRESS_TIMEOUT_MS: u64 = 40_000;
/// Number of registers that clients write and read.
const REGISTERS: usize = 3;

/// A scheduled start of a node or repair of a fault.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScheduledEvent {
    Start(usize),
    StartStopped(usize),
    Replace(usize),
    HealLink(usize, usize),
    NormalLink(usize, usize),
    NormalDisk(usize),
}

/// A run in progress.
pub(super) struct Run<'s> {
    pub(super) sim: turmoil::Sim<'s>,
    pub(super) hosts: Vec<Shared>,
    pub(super) random: Random,
    pub(super) seen: ClusterObservation,
    plan: Plan,
    pub(super) history: Rc<RefCell<History>>,
    invariants: Vec<Box<dyn Invariant>>,
    trace: Trace,
    wakes: BTreeMap<u64, Vec<ScheduledEvent>>,
    up: Vec<bool>,
    counts: BTreeMap<String, u64>,
    values: u64,
}

/// The result of a run.
pub(super) struct Report {
    pub(super) violation: Option<Violation>,
    pub(super) trace: Vec<String>,
    pub(super) trace_hash: u64,
    pub(super) counts: BTreeMap<String, u64>,
}

/// Runs a seed on this thread. The thread keeps simulated clocks and random numbers afterwards.
pub(super) fn run(seed: u64, bug: Option<Bug>, directory: &Path) -> Report {
    entropy::activate(seed);
    bugs::inject(bug);
    panics::watch();
    let mut random = Random::new(seed ^ 0x5157_1a70);
    let plan = Plan::new(&mut random, seed);
    disk::create(plan.hosts, &mut random);
    let history = Rc::new(RefCell::new(History::default()));
    let timing = host::timing(plan.snapshot_entries, plan.entries_kept);
    let hosts: Vec<Shared> = (0..plan.hosts)
        .map(|host_index| Host::new(host_index, plan.hosts, directory, &timing, &history))
        .collect();
    let mut sim = turmoil::Builder::new()
        .rng_seed(random.next())
        .tick_duration(STEP)
        .simulation_duration(Duration::from_secs(3_600))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(plan.latency_ms_max))
        .tcp_capacity(4_096)
        .enable_random_order()
        .build();
    for host in &hosts {
        let name = host.borrow().name.clone();
        let host = host.clone();
        sim.host(name, move || host::run_node(host.clone()));
    }
    // The run is never dropped, even in a panic: stopping nodes takes time, and the process exits anyway.
    let mut run = ManuallyDrop::new(Run {
        sim,
        up: vec![true; plan.hosts],
        seen: ClusterObservation::new(plan.hosts),
        hosts,
        random,
        plan,
        history,
        invariants: invariants::all(),
        trace: Trace::default(),
        wakes: BTreeMap::new(),
        counts: BTreeMap::new(),
        values: 0,
    });
    let begin = format!("seed {seed} bug {bug:?} plan {:?}", run.plan);
    run.record(&begin);
    let violation = run.phases().err();
    if let Some(violation) = &violation {
        run.record(&format!("VIOLATION of {}: {}", violation.invariant, violation.what));
    }
    run.summarize();
    Report {
        violation,
        trace_hash: run.trace.hash(),
        trace: std::mem::take(&mut run.trace.lines),
        counts: std::mem::take(&mut run.counts),
    }
}

impl Run<'_> {
    fn phases(&mut self) -> Result<(), Violation> {
        if !self.plan.faults_from_start {
            self.set_up()?;
        }
        self.inject_faults()?;
        self.heal();
        if self.plan.faults_from_start {
            self.set_up()?;
        }
        self.progress()?;
        if let Some(fault) = self.plan.lasting {
            self.survive(fault)?;
        }
        if self.plan.rolls_disk_back {
            self.roll_back_disk()?;
        }
        Ok(())
    }

    /// Waits for a leader, and creates the records that the workload needs.
    fn set_up(&mut self) -> Result<(), Violation> {
        let begin = self.now_ms();
        let done = Rc::new(Cell::new(false));
        while !done.get() {
            if self.now_ms() > begin + PROGRESS_TIMEOUT_MS {
                return Err(no_progress("the cluster could not be set up"));
            }
            if self.now_ms().is_multiple_of(500)
                && let Some(leader) = self.leader()
                && let Leadership::Leader { term, .. } = self.seen.nodes[leader].leadership
            {
                let done = done.clone();
                self.on_node(leader, move |handle| async move {
                    if create_workload(&handle, term).await.is_some() {
                        done.set(true);
                    }
                });
            }
            self.step()?;
        }
        self.record("set up");
        Ok(())
    }

    fn inject_faults(&mut self) -> Result<(), Violation> {
        let end = self.now_ms() + self.plan.fault_phase_ms;
        let mut next_fault = self.now_ms() + self.random.of(0..self.plan.fault_interval_ms_max);
        let mut next_client = self.now_ms();
        while self.now_ms() < end {
            if self.now_ms() >= next_fault {
                let faults = self.plan.faults.clone();
                let fault = self.random.choose(&faults);
                self.inject_fault(fault);
                next_fault = self.now_ms() + self.random.of(1..self.plan.fault_interval_ms_max);
            }
            if self.now_ms() >= next_client && !self.plan.faults_from_start {
                self.send_random_request();
                next_client = self.now_ms() + self.random.of(1..self.plan.client_interval_ms_max);
            }
            self.step()?;
        }
        Ok(())
    }

    /// Ends all faults by carrying out every scheduled repair now.
    fn heal(&mut self) {
        self.record("heal");
        for wake in std::mem::take(&mut self.wakes).into_values().flatten() {
            self.wake(wake);
        }
    }

    /// Waits for recovery: leader tasks make progress, all members agree, and every member responds.
    pub(super) fn progress(&mut self) -> Result<(), Violation> {
        let begin = self.now_ms();
        let journal =
            |seen: &ClusterObservation| seen.running().map(|node| node.cursor).max().unwrap_or(0);
        let journal_before = journal(&self.seen);
        let mut probes: Vec<(usize, u64)> = Vec::new();
        loop {
            if self.now_ms() > begin + PROGRESS_TIMEOUT_MS {
                return Err(no_progress(&self.what_is_missing()));
            }
            if self.now_ms().is_multiple_of(200) {
                // Resend the requests in case a member didn't respond.
                probes = self.probe_members();
            }
            self.step()?;
            let history = self.history.borrow();
            let completed = !probes.is_empty()
                && probes.iter().all(|(_, number)| {
                    matches!(
                        history.operations[number].response,
                        Some(ClientResponse::Written { .. } | ClientResponse::Registers { .. })
                    )
                });
            drop(history);
            if completed && journal(&self.seen) > journal_before && self.members_agree() {
                self.record("recovered");
                return Ok(());
            }
        }
    }

    fn probe_members(&mut self) -> Vec<(usize, u64)> {
        let mut probes = Vec::new();
        for host_index in self.members() {
            let write = self.new_write(false);
            probes.push((host_index, self.send(host_index, write)));
            probes.push((host_index, self.send(host_index, ClientRequest::Read)));
        }
        probes
    }

    /// Returns the host indexes of the members, according to the leader.
    pub(super) fn members(&self) -> Vec<usize> {
        let Some(leader) = self.leader() else { return Vec::new() };
        let host = self.hosts[leader].borrow();
        let Some(running) = &host.running else { return Vec::new() };
        let ids = running.handle.parts.core.member_ids();
        (0..self.hosts.len()).filter(|p| ids.contains(&self.seen.nodes[*p].node_id)).collect()
    }

    fn members_agree(&self) -> bool {
        let mut members = self.members().into_iter().map(|host_index| &self.seen.nodes[host_index]);
        let Some(first) = members.next() else { return false };
        members.all(|node| {
            (node.applied, node.state_hash, node.end())
                == (first.applied, first.state_hash, first.end())
        })
    }

    pub(super) fn what_is_missing(&self) -> String {
        let history = self.history.borrow();
        let last: Vec<_> = history.operations.values().rev().take(12).collect();
        format!("members {:?}, agree: {}, {last:#?}", self.members(), self.members_agree())
    }

    /// Advances the simulation by one step, and checks the invariants.
    pub(super) fn step(&mut self) -> Result<(), Violation> {
        entropy::set_elapsed(self.sim.elapsed());
        self.sim.step().expect("a host's software returns no error");
        let now = self.now_ms();
        for wake in self.wakes.remove(&now).unwrap_or_default() {
            self.wake(wake);
        }
        self.seen.observe(&self.hosts);
        self.trace.record_nodes(now, &self.seen);
        {
            let history = self.history.borrow();
            for number in &history.completed {
                let operation = &history.operations[number];
                let request = &operation.request;
                let response = &operation.response;
                self.trace.record(now, &format!("{number} {request:?} {response:?}"));
            }
        }
        let checked = invariants::check(&mut self.invariants, &self.seen, &self.history.borrow());
        self.history.borrow_mut().completed.clear();
        checked?;
        for host_index in 0..self.hosts.len() {
            if std::mem::take(&mut self.hosts[host_index].borrow_mut().left) {
                self.count("removed nodes");
                self.record(&format!("node {host_index} was removed and has left"));
                self.up[host_index] = false;
                let after_ms = self.random.of(100..2_000);
                self.schedule(after_ms, ScheduledEvent::Replace(host_index));
            }
        }
        for host in &self.hosts {
            let failed = host.borrow_mut().failed.take();
            if let Some(reason) = failed {
                let what = format!("node {}: {reason}", host.borrow().host_index);
                return Err(Violation { invariant: "nodes go on", what });
            }
        }
        match panics::take() {
            Some(what) => Err(Violation { invariant: "no panic", what }),
            None => Ok(()),
        }
    }

    pub(super) fn wake(&mut self, wake: ScheduledEvent) {
        let name = host::name;
        match wake {
            ScheduledEvent::Start(host_index) => {
                if !self.up[host_index] {
                    self.record(&format!("start node {host_index}"));
                    self.sim.bounce(name(host_index));
                    self.up[host_index] = true;
                }
            }
            ScheduledEvent::StartStopped(host_index) => {
                if std::mem::take(&mut self.hosts[host_index].borrow_mut().stopped) {
                    self.wake(ScheduledEvent::Start(host_index));
                } else {
                    self.schedule(50, ScheduledEvent::StartStopped(host_index));
                }
            }
            ScheduledEvent::Replace(host_index) => {
                self.record(&format!("start a new node at {host_index}"));
                self.hosts[host_index].borrow_mut().replace();
                self.sim.bounce(name(host_index));
                self.up[host_index] = true;
            }
            ScheduledEvent::HealLink(a, b) => {
                self.sim.release(name(a), name(b));
                self.sim.repair(name(a), name(b));
            }
            ScheduledEvent::NormalLink(a, b) => {
                let ms = self.plan.latency_ms_max;
                self.sim.set_link_latency(name(a), name(b), Duration::from_millis(1));
                self.sim.set_link_max_message_latency(name(a), name(b), Duration::from_millis(ms));
                self.sim.set_link_fail_rate(name(a), name(b), 0.0);
                self.sim.release(name(a), name(b));
            }
            ScheduledEvent::NormalDisk(host_index) => disk::set_speed(host_index, 2),
        }
    }

    /// Cuts a node's power. With `silently`, the peers don't see their connections close.
    pub(super) fn cut_power(&mut self, host_index: usize, silently: bool) {
        self.up[host_index] = false;
        let name = host::name(host_index);
        self.hosts[host_index].borrow_mut().cut_power();
        let others: Vec<String> =
            (0..self.hosts.len()).filter(|o| *o != host_index).map(host::name).collect();
        if silently {
            for other in &others {
                self.sim.partition(name.as_str(), other.as_str());
            }
        }
        self.sim.crash(name.as_str());
        if silently {
            for other in &others {
                self.sim.repair(name.as_str(), other.as_str());
            }
        }
    }

    pub(super) fn stop_gracefully(&mut self, host_index: usize) {
        if !self.up[host_index] || self.hosts[host_index].borrow().running.is_none() {
            return;
        }
        let down_ms = self.random.of(200..3_000);
        self.record(&format!("stop node {host_index} gracefully for {down_ms} ms"));
        self.up[host_index] = false;
        self.hosts[host_index].borrow_mut().stop();
        self.schedule(down_ms, ScheduledEvent::StartStopped(host_index));
    }

    /// Sends random writes and reads for `length_ms`.
    pub(super) fn write_for(&mut self, length_ms: u64) -> Result<(), Violation> {
        let end = self.now_ms() + length_ms;
        while self.now_ms() < end {
            if self.random.chance(10) {
                self.send_random_request();
            }
            self.step()?;
        }
        Ok(())
    }

    fn send_random_request(&mut self) {
        let host_index = self.random_host();
        let request = match self.random.of(0..100) {
            0..45 => self.new_write(false),
            45..60 => self.new_write(true),
            60..85 => ClientRequest::Read,
            _ => {
                let seen_index = self.history.borrow().seen_index;
                ClientRequest::ReadStale {
                    min_index: if self.random.chance(50) { seen_index } else { 0 },
                }
            }
        };
        self.send(host_index, request);
    }

    pub(super) fn new_write(&mut self, retries: bool) -> ClientRequest {
        self.values += 1;
        let register = self.random.of(0..REGISTERS as u64) as usize;
        ClientRequest::Write { register, value: format!("value {}", self.values), retries }
    }

    pub(super) fn send(&mut self, host_index: usize, request: ClientRequest) -> u64 {
        let number = clients::begin(&self.hosts[host_index], REGISTERS, request, &self.history);
        self.trace.record(self.now_ms(), &format!("{number} sent to node {host_index}"));
        number
    }

    /// Runs `work` on a host, if the host's node is running.
    pub(super) fn on_node<F: Future<Output = ()> + 'static>(
        &self,
        host_index: usize,
        work: impl FnOnce(Handle) -> F,
    ) {
        let host = self.hosts[host_index].borrow();
        if let Some(running) = &host.running {
            host.run(work(running.handle.clone()));
        }
    }

    pub(super) fn schedule(&mut self, after_ms: u64, wake: ScheduledEvent) {
        self.wakes.entry(self.now_ms() + after_ms.max(1)).or_default().push(wake);
    }

    pub(super) fn is_up(&self, host_index: usize) -> bool {
        self.up[host_index]
    }

    pub(super) fn random_host(&mut self) -> usize {
        self.random.of(0..self.hosts.len() as u64) as usize
    }

    pub(super) fn other_host(&mut self, host_index: usize) -> usize {
        let hosts = self.hosts.len() as u64;
        ((host_index as u64 + self.random.of(1..hosts)) % hosts) as usize
    }

    pub(super) fn record(&mut self, what: &str) {
        self.trace.record(self.now_ms(), what);
    }

    pub(super) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.sim.elapsed().as_millis() as u64
    }

    fn summarize(&mut self) {
        let history = self.history.clone();
        let history = history.borrow();
        for operation in history.operations.values() {
            match operation.response {
                Some(ClientResponse::Written { .. }) => self.count("written"),
                Some(ClientResponse::Unknown(_)) => self.count("unknown"),
                Some(ClientResponse::NoEffect(_)) => self.count("nothing"),
                Some(ClientResponse::Registers { .. }) => self.count("read"),
                _ => {}
            }
        }
        let terms = self.seen.nodes.iter().map(|node| node.term).max().unwrap_or(0);
        let events = self.seen.events;
        self.counts.insert("truncated logs".to_owned(), events.truncated_logs);
        self.counts.insert("installed snapshots".to_owned(), events.installed_snapshots);
        self.counts.insert("joint memberships".to_owned(), events.joint_memberships);
        self.counts.insert("terms".to_owned(), terms);
        self.counts.insert("committed".to_owned(), self.seen.known_end);
        self.counts.insert("simulated ms".to_owned(), self.now_ms());
        self.counts.insert("leader work".to_owned(), history.leader_work.len() as u64);
    }
}

async fn create_workload(handle: &Handle, term: u64) -> Option<()> {
    let timeout = Duration::from_secs(2);
    let settings = leader_work::initialize(term, handle.cluster_id()?);
    handle.propose_leader_work(&settings, timeout).await.ok()?;
    for envelope in leader_work::set_up(REGISTERS) {
        let committed = handle.propose(&envelope, timeout).await.ok()?;
        // An earlier attempt may already have created the record.
        if let Outcome::Rejected(rejection) = committed.outcome
            && rejection.code != peat_gateway_state::outcome::code::ALREADY_EXISTS
        {
            panic!("a setup request was rejected: {rejection:?}");
        }
    }
    Some(())
}

pub(super) fn no_progress(what: &str) -> Violation {
    let what = format!("not within {PROGRESS_TIMEOUT_MS} ms after healing: {what}");
    Violation { invariant: "progress after healing", what }
}
