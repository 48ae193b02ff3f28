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
pub(super) const PATIENCE_MS: u64 = 40_000;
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
    history: Rc<RefCell<History>>,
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
    entropy::close(seed);
    bugs::plant(bug);
    panics::watch();
    let mut random = Random::new(seed ^ 0x5157_1a70);
    let plan = Plan::new(&mut random);
    disk::make(plan.hosts, &mut random);
    let history = Rc::new(RefCell::new(History::default()));
    let timing = host::timing(plan.snapshot_entries, plan.entries_kept);
    let hosts: Vec<Shared> = (0..plan.hosts)
        .map(|place| Host::new(place, plan.hosts, directory, &timing, &history))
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
        let (name, host) = (host.borrow().name.clone(), host.clone());
        sim.host(name, move || host::software(host.clone()));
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
    run.note(&begin);
    let violation = run.phases().err();
    if let Some(violation) = &violation {
        run.note(&format!("VIOLATION of {}: {}", violation.invariant, violation.what));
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
        if !self.plan.trouble_at_once {
            self.set_up()?;
        }
        self.trouble()?;
        self.heal();
        if self.plan.trouble_at_once {
            self.set_up()?;
        }
        self.progress()?;
        if self.plan.sets_disk_back {
            self.set_a_disk_back()?;
        }
        Ok(())
    }

    /// Waits for a leader, and creates the records that the workload needs.
    fn set_up(&mut self) -> Result<(), Violation> {
        let begin = self.now_ms();
        let done = Rc::new(Cell::new(false));
        while !done.get() {
            if self.now_ms() > begin + PATIENCE_MS {
                return Err(no_progress("the cluster could not be set up"));
            }
            if self.now_ms().is_multiple_of(500)
                && let Some(leader) = self.leader()
                && let Leadership::Leader { term, .. } = self.seen.nodes[leader].leadership
            {
                let done = done.clone();
                self.on_node(leader, move |handle| async move {
                    if make(&handle, term).await.is_some() {
                        done.set(true);
                    }
                });
            }
            self.step()?;
        }
        self.note("set up");
        Ok(())
    }

    fn trouble(&mut self) -> Result<(), Violation> {
        let end = self.now_ms() + self.plan.trouble_ms;
        let mut next_fault = self.now_ms() + self.random.of(0..self.plan.fault_pause_ms_max);
        let mut next_client = self.now_ms();
        while self.now_ms() < end {
            if self.now_ms() >= next_fault {
                let faults = self.plan.faults.clone();
                let fault = self.random.choose(&faults);
                self.inflict(fault);
                next_fault = self.now_ms() + self.random.of(1..self.plan.fault_pause_ms_max);
            }
            if self.now_ms() >= next_client && !self.plan.trouble_at_once {
                self.ask_something();
                next_client = self.now_ms() + self.random.of(1..self.plan.client_pause_ms_max);
            }
            self.step()?;
        }
        Ok(())
    }

    /// Ends all faults by carrying out every scheduled repair now.
    fn heal(&mut self) {
        self.note("heal");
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
        let mut asked: Vec<(usize, u64)> = Vec::new();
        loop {
            if self.now_ms() > begin + PATIENCE_MS {
                return Err(no_progress(&self.what_is_missing()));
            }
            if self.now_ms().is_multiple_of(200) {
                // Resend the requests in case a member didn't respond.
                asked = self.ask_members();
            }
            self.step()?;
            let history = self.history.borrow();
            let answered = !asked.is_empty()
                && asked.iter().all(|(_, number)| {
                    matches!(
                        history.operations[number].answer,
                        Some(ClientResponse::Written { .. } | ClientResponse::Registers { .. })
                    )
                });
            drop(history);
            if answered && journal(&self.seen) > journal_before && self.members_agree() {
                self.note("recovered");
                return Ok(());
            }
        }
    }

    fn ask_members(&mut self) -> Vec<(usize, u64)> {
        let mut asked = Vec::new();
        for place in self.members() {
            let write = self.new_write(false);
            asked.push((place, self.ask(place, write)));
            asked.push((place, self.ask(place, ClientRequest::Read)));
        }
        asked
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
        let mut members = self.members().into_iter().map(|place| &self.seen.nodes[place]);
        let Some(first) = members.next() else { return false };
        members.all(|node| {
            (node.applied, node.state_hash, node.end())
                == (first.applied, first.state_hash, first.end())
        })
    }

    fn what_is_missing(&self) -> String {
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
        self.seen.look(&self.hosts);
        self.trace.note_nodes(now, &self.seen);
        {
            let history = self.history.borrow();
            for number in &history.answered {
                let operation = &history.operations[number];
                let (ask, answer) = (&operation.ask, &operation.answer);
                self.trace.note(now, &format!("{number} {ask:?} {answer:?}"));
            }
        }
        let checked = invariants::check(&mut self.invariants, &self.seen, &self.history.borrow());
        self.history.borrow_mut().answered.clear();
        checked?;
        for place in 0..self.hosts.len() {
            if std::mem::take(&mut self.hosts[place].borrow_mut().left) {
                self.count("removed nodes");
                self.note(&format!("node {place} was removed and has left"));
                self.up[place] = false;
                let after_ms = self.random.of(100..2_000);
                self.schedule(after_ms, ScheduledEvent::Replace(place));
            }
        }
        for host in &self.hosts {
            let failed = host.borrow_mut().failed.take();
            if let Some(reason) = failed {
                let what = format!("node {}: {reason}", host.borrow().place);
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
            ScheduledEvent::Start(place) => {
                if !self.up[place] {
                    self.note(&format!("start node {place}"));
                    self.sim.bounce(name(place));
                    self.up[place] = true;
                }
            }
            ScheduledEvent::StartStopped(place) => {
                if std::mem::take(&mut self.hosts[place].borrow_mut().stopped) {
                    self.wake(ScheduledEvent::Start(place));
                } else {
                    self.schedule(50, ScheduledEvent::StartStopped(place));
                }
            }
            ScheduledEvent::Replace(place) => {
                self.note(&format!("start a new node at {place}"));
                self.hosts[place].borrow_mut().replace();
                self.sim.bounce(name(place));
                self.up[place] = true;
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
            ScheduledEvent::NormalDisk(place) => disk::set_speed(place, 2),
        }
    }

    /// Cuts a node's power. With `silently`, the peers don't see their connections close.
    pub(super) fn cut_power(&mut self, place: usize, silently: bool) {
        self.up[place] = false;
        let name = host::name(place);
        self.hosts[place].borrow_mut().cut_power();
        let others: Vec<String> =
            (0..self.hosts.len()).filter(|o| *o != place).map(host::name).collect();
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

    pub(super) fn stop_in_order(&mut self, place: usize) {
        if !self.up[place] || self.hosts[place].borrow().running.is_none() {
            return;
        }
        let down_ms = self.random.of(200..3_000);
        self.note(&format!("stop node {place} gracefully for {down_ms} ms"));
        self.up[place] = false;
        self.hosts[place].borrow_mut().stop();
        self.schedule(down_ms, ScheduledEvent::StartStopped(place));
    }

    /// Sends random writes and reads for `length_ms`.
    pub(super) fn write_for(&mut self, length_ms: u64) -> Result<(), Violation> {
        let end = self.now_ms() + length_ms;
        while self.now_ms() < end {
            if self.random.chance(10) {
                self.ask_something();
            }
            self.step()?;
        }
        Ok(())
    }

    fn ask_something(&mut self) {
        let place = self.any_place();
        let ask = match self.random.of(0..100) {
            0..45 => self.new_write(false),
            45..60 => self.new_write(true),
            60..85 => ClientRequest::Read,
            _ => {
                let told = self.history.borrow().told;
                ClientRequest::ReadStale {
                    min_index: if self.random.chance(50) { told } else { 0 },
                }
            }
        };
        self.ask(place, ask);
    }

    fn new_write(&mut self, retries: bool) -> ClientRequest {
        self.values += 1;
        let register = self.random.of(0..REGISTERS as u64) as usize;
        ClientRequest::Write { register, value: format!("value {}", self.values), retries }
    }

    fn ask(&mut self, place: usize, ask: ClientRequest) -> u64 {
        let number = clients::begin(&self.hosts[place], REGISTERS, ask, &self.history);
        self.trace.note(self.now_ms(), &format!("{number} sent to node {place}"));
        number
    }

    /// Runs `work` on a host, if the host's node is running.
    pub(super) fn on_node<F: Future<Output = ()> + 'static>(
        &self,
        place: usize,
        work: impl FnOnce(Handle) -> F,
    ) {
        let host = self.hosts[place].borrow();
        if let Some(running) = &host.running {
            host.run(work(running.handle.clone()));
        }
    }

    pub(super) fn schedule(&mut self, after_ms: u64, wake: ScheduledEvent) {
        self.wakes.entry(self.now_ms() + after_ms.max(1)).or_default().push(wake);
    }

    pub(super) fn is_up(&self, place: usize) -> bool {
        self.up[place]
    }

    pub(super) fn any_place(&mut self) -> usize {
        self.random.of(0..self.hosts.len() as u64) as usize
    }

    pub(super) fn other_place(&mut self, place: usize) -> usize {
        let hosts = self.hosts.len() as u64;
        ((place as u64 + self.random.of(1..hosts)) % hosts) as usize
    }

    pub(super) fn note(&mut self, what: &str) {
        self.trace.note(self.now_ms(), what);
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
            match operation.answer {
                Some(ClientResponse::Written { .. }) => self.count("written"),
                Some(ClientResponse::Unknown(_)) => self.count("unknown"),
                Some(ClientResponse::Nothing(_)) => self.count("nothing"),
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

async fn make(handle: &Handle, term: u64) -> Option<()> {
    let timeout = Duration::from_secs(2);
    let settings = leader_work::initialize(term, handle.cluster_id()?);
    handle.propose_leader_work(&settings, timeout).await.ok()?;
    for envelope in leader_work::set_up(REGISTERS) {
        let committed = handle.propose(&envelope, timeout).await.ok()?;
        // An earlier attempt may already have created the record.
        if let Outcome::Refused(refusal) = committed.outcome
            && refusal.code != peat_gateway_state::outcome::code::ALREADY_EXISTS
        {
            panic!("a setup request was rejected: {refusal:?}");
        }
    }
    Some(())
}

pub(super) fn no_progress(what: &str) -> Violation {
    let what = format!("not within {PATIENCE_MS} ms after healing: {what}");
    Violation { invariant: "progress after healing", what }
}
