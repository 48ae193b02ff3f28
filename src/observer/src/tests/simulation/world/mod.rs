//! Runs a script: passes events between the devices, their links and the leader, and tells the ledger.

mod links;
mod streams;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::time::{Duration, Instant};

use peat_gateway_api_types::CompletenessStatus;
use peat_gateway_mesh::identity::{EndpointId, endpoint_id};

use super::agenda::Agenda;
use super::device::{COOLDOWN, Device, Effect, Streams, Task, Version};
use super::leader::{Leader, Stored};
use super::ledger::Ledger;
use super::network::{Connection, Packet, Path, Piece, Toward};
use super::report::Report;
use super::script::{Script, Step, Unit};
use crate::journal::Journal as _;
use crate::reply::LinkId;
use crate::tests::fake_journal::{FakeJournal, SECRET};
use crate::tests::harness::{app, key, org};
use streams::Stream;

const ROUND: Duration = Duration::from_secs(1);
const COMMIT_TIME: Duration = Duration::from_millis(10);
pub(super) const ELECTION_TIME: Duration = Duration::from_secs(2);
/// How long a version takes from one device to the next.
const HOP_TIME: Duration = Duration::from_millis(30);
/// How long a fleet is left alone after its first contact, before the steps begin.
const SETTLING_TIME: Duration = Duration::from_secs(90);
/// How long a run waits for its last writes.
const WAIT_MAX: Duration = Duration::from_secs(26 * 3600);
/// How long a formation may be anything but `complete` once its devices have stopped writing.
const UNSETTLED_TIME_MAX: Duration = Duration::from_secs(3600);

enum Event {
    Round,
    Step(Step),
    Task(Unit, Task),
    /// A version arrives from a neighbor.
    Copy {
        from: Unit,
        to: Unit,
        key: String,
        version: Box<Version>,
    },
    Dial(Unit),
    Connect(Unit),
    /// A connection that the device still had in its table times out.
    LingeringEnds(Unit, LinkId),
    Transmit(LinkId, Toward),
    Arrive(LinkId, Toward, Packet),
    /// The leader has work that is due.
    Wake,
    Commit,
    Elect(Stored),
}

/// A device with its uplink.
struct Node {
    device: Device,
    id: EndpointId,
    uplink: Option<Path>,
    is_uplink_down: bool,
    link: Option<LinkId>,
    streams: Streams,
    stream: Option<Stream>,
    /// For how long the device has had no entry for its open link.
    forgotten: Duration,
    /// Whether the gateway has closed or lost the last link, and no other has opened yet.
    is_redialed: bool,
    is_dialing: bool,
    writes_during_next_list: bool,
    steps_after_next_list: Vec<(Duration, Step)>,
}

struct Link {
    unit: Unit,
    opened_at: Duration,
    connection: Connection,
}

pub(super) struct World {
    script: Script,
    agenda: Agenda<Event>,
    journal: FakeJournal,
    leader: Option<Leader>,
    nodes: Vec<Node>,
    links: BTreeMap<LinkId, Link>,
    last_link: LinkId,
    /// The earliest [`Event::Wake`] that is scheduled.
    wakes_at: Option<Instant>,
    ledger: Ledger,
    /// The traffic of the links that have closed.
    closed_bytes: u64,
    redials: u64,
    digest: DefaultHasher,
    is_traced: bool,
}

impl World {
    /// Runs a script until its writes have arrived. With `is_traced`, prints what happens.
    pub(super) fn run(script: Script, is_traced: bool) -> Report {
        let mut world = Self::new(script, is_traced);
        if !world.script.is_cold {
            world.settle();
            world.run_for(SETTLING_TIME, |_, _| {});
            world.ledger.report = Report::default();
        }
        let before = world.totals();
        for (time, step) in std::mem::take(&mut world.script.steps) {
            world.agenda.after(time, Event::Step(step));
        }
        world.run_for(world.script.duration, |ledger, status| ledger.record_status(ROUND, status));
        let after = world.totals();
        world.settle();
        let mut report = world.ledger.report.clone();
        report.open_breakers = world.open_breakers();
        report.runs = 1;
        report.bytes = after.bytes - before.bytes;
        report.redials = after.redials - before.redials;
        report.load.reads = after.load.reads - before.load.reads;
        report.load.writes = after.load.writes - before.load.writes;
        report.digest = world.digest.finish();
        report
    }

    fn new(mut script: Script, is_traced: bool) -> Self {
        let mut agenda = Agenda::new();
        agenda.after(Duration::from_millis(script.below(1000)), Event::Round);
        let journal = FakeJournal::new();
        let leader = Leader::new(journal.clone(), &Stored::new(), agenda.moment());
        let mut world = Self {
            script,
            agenda,
            journal,
            leader: Some(leader),
            nodes: Vec::new(),
            links: BTreeMap::new(),
            last_link: 0,
            wakes_at: None,
            ledger: Ledger::default(),
            closed_bytes: 0,
            redials: 0,
            digest: DefaultHasher::new(),
            is_traced,
        };
        (0..world.script.members.len()).for_each(|unit| world.add_node(unit));
        world
    }

    fn add_node(&mut self, unit: Unit) {
        let read_time = Duration::from_micros(self.script.pick(&[200, 1000, 2000]));
        let member = &self.script.members[unit];
        self.nodes.push(Node {
            device: Device::new(member, read_time),
            id: endpoint_id(&SECRET, &format!("unit-{unit}")),
            uplink: member.uplink,
            is_uplink_down: false,
            link: None,
            streams: member.streams,
            stream: None,
            forgotten: Duration::ZERO,
            is_redialed: false,
            is_dialing: false,
            writes_during_next_list: false,
            steps_after_next_list: Vec::new(),
        });
        for key in member.documents.clone() {
            self.write(unit, &key);
        }
        self.apply_effects(unit);
        self.dial(unit, ROUND);
    }

    /// Returns the counters since the start of the run.
    fn totals(&self) -> Report {
        let open_bytes: u64 = self.links.values().map(|link| link.connection.bytes()).sum();
        let mut totals = Report {
            bytes: self.closed_bytes + open_bytes,
            redials: self.redials,
            ..Report::default()
        };
        for node in &self.nodes {
            totals.load.reads += node.device.load.reads;
            totals.load.writes += node.device.load.writes;
        }
        totals
    }

    fn run_for(
        &mut self,
        duration: Duration,
        mut observe: impl FnMut(&mut Ledger, CompletenessStatus),
    ) {
        for _ in 0..duration.as_secs() {
            let status = self.next_round();
            observe(&mut self.ledger, status);
        }
    }

    /// Runs until the formation is complete and has every write, or reports a device that has stopped pushing.
    fn settle(&mut self) {
        let started_at = self.agenda.now();
        let mut complete_at = started_at;
        loop {
            let status = self.next_round();
            let now = self.agenda.now();
            let missing = self.ledger.pending().next();
            if status == CompletenessStatus::Complete || self.script.is_saturated {
                complete_at = now;
                if missing.is_none() {
                    return;
                }
            }
            assert!(now < started_at + WAIT_MAX, "a write of {missing:?} never arrives");
            if status == CompletenessStatus::Incomplete && self.open_breakers() > 0 {
                return;
            }
            let is_patient = now < complete_at + UNSETTLED_TIME_MAX;
            assert!(is_patient, "the formation stays {status:?}; missing: {missing:?}");
        }
    }

    fn open_breakers(&self) -> u64 {
        self.nodes.iter().filter(|node| node.device.is_breaker_open()).count() as u64
    }

    /// Handles events until a round has run, and returns the status after it.
    fn next_round(&mut self) -> CompletenessStatus {
        loop {
            let event = self.agenda.advance().expect("there is always a next round");
            let is_round = matches!(event, Event::Round);
            self.handle(event);
            self.run_leader();
            if is_round {
                return self.record_round();
            }
        }
    }

    fn record_round(&mut self) -> CompletenessStatus {
        let now = self.agenda.moment();
        let status =
            self.leader.as_ref().map_or(CompletenessStatus::Unknown, |leader| leader.status(now));
        let connected =
            self.nodes.iter().filter(|node| node.link.is_some() && !node.is_uplink_down);
        let held =
            |key: &str| connected.clone().map(|node| node.device.number(key)).max().unwrap_or(0);
        self.ledger.record_wait(ROUND, status, held);
        for node in &mut self.nodes {
            let is_forgotten = node.link.is_some() && !node.device.has_entry;
            node.forgotten = if is_forgotten { node.forgotten + ROUND } else { Duration::ZERO };
            self.ledger.report.forgotten_max = self.ledger.report.forgotten_max.max(node.forgotten);
            node.is_redialed &= !node.is_uplink_down;
            let is_hidden = node.is_redialed && status == CompletenessStatus::Complete;
            assert!(!is_hidden, "the formation is complete while a device is redialed (INV-13)");
        }
        if status != CompletenessStatus::Complete {
            self.trace(format_args!("status {status:?}"));
        }
        status
    }

    fn handle(&mut self, event: Event) {
        let now = self.agenda.now();
        let moment = self.agenda.moment();
        match event {
            Event::Round => {
                self.agenda.after(ROUND, Event::Round);
                self.maintain_links();
                self.leader.iter_mut().for_each(|leader| leader.run_round(moment));
            }
            Event::Step(step) => self.take_step(step),
            // A poll awaits each of its offers, so the next one can't begin before the link has carried them.
            Event::Task(unit, Task::Poll) if self.has_backlog(unit) => {
                self.agenda.after(ROUND, Event::Task(unit, Task::Poll));
            }
            Event::Task(unit, task) => {
                self.nodes[unit].device.run(task, now, moment.unix_ms);
                self.apply_effects(unit);
            }
            Event::Copy { from, to, key, version } => {
                if self.nodes[to].device.copy(&key, (*version).clone(), now) {
                    self.spread(to, Some(from), &key, &version);
                    self.apply_effects(to);
                }
            }
            Event::Dial(unit) => self.try_dial(unit),
            Event::Connect(unit) => self.connect(unit),
            Event::LingeringEnds(unit, link) => self.end_lingering(unit, link),
            Event::Transmit(link, toward) => self.transmit(link, toward),
            Event::Arrive(link, toward, packet) => self.arrive(link, toward, packet),
            Event::Wake => self.wakes_at = None,
            Event::Commit => {
                for document in self.leader.as_mut().map(Leader::commit).unwrap_or_default() {
                    self.compare(document.as_str());
                }
            }
            Event::Elect(stored) => {
                self.leader = Some(Leader::new(self.journal.clone(), &stored, moment));
                (0..self.nodes.len()).for_each(|unit| self.dial(unit, Duration::ZERO));
            }
        }
    }

    fn take_step(&mut self, step: Step) {
        self.trace(format_args!("{step:?}"));
        let moment = self.agenda.moment();
        match step {
            Step::Write(unit, key) => {
                self.write(unit, &key);
                self.apply_effects(unit);
            }
            Step::WriteDuringNextList(unit) => self.nodes[unit].writes_during_next_list = true,
            Step::AfterNextList(unit, steps) => self.nodes[unit].steps_after_next_list = steps,
            Step::Delete(unit, key) => {
                let number = self.ledger.next_number();
                let device = &mut self.nodes[unit].device;
                device.delete(&key, number, moment.unix_ms);
                if device.kind.sends_tombstones() {
                    self.ledger.record_deletion(&key, number);
                    self.compare(&key);
                } else {
                    self.ledger.forget(&key);
                }
                self.apply_effects(unit);
            }
            Step::Cut(unit) => self.nodes[unit].is_uplink_down = true,
            Step::Restore(unit) => self.nodes[unit].is_uplink_down = false,
            Step::OpenBreaker(unit) => self.nodes[unit].device.open_breaker(),
            Step::RequestCheck => {
                self.leader.iter_mut().for_each(|leader| leader.request_check(moment))
            }
            Step::ExpireUnheld => {
                self.leader.iter_mut().for_each(|leader| leader.expire_unheld(moment))
            }
            Step::SetQuota(max) => self.journal.set_document_quota(max),
            Step::Stall(time) => {
                self.leader.iter_mut().for_each(|leader| leader.busy_until = moment.instant + time);
            }
            Step::KillLeader => {
                let leader = self.leader.take().expect("failovers don't overlap");
                self.agenda.after(ELECTION_TIME, Event::Elect(leader.stored()));
                for link in leader.handles.keys() {
                    self.nodes[self.links[link].unit].is_redialed = true;
                    self.close(*link);
                }
            }
        }
    }

    fn write(&mut self, unit: Unit, key: &str) {
        let number = self.ledger.next_number();
        let device = &mut self.nodes[unit].device;
        let follows_list = device.was_just_listed(key, self.agenda.now());
        let version = device.write(key, number, self.agenda.now());
        self.ledger.record_write(key, number, &version.document.get_heads(), follows_list);
        self.spread(unit, None, key, &version);
    }

    /// Passes a version on to a device's neighbors. Nothing is lost between devices.
    fn spread(&mut self, from: Unit, source: Option<Unit>, key: &str, version: &Version) {
        for &to in self.script.members[from].neighbors.iter().filter(|to| Some(**to) != source) {
            let version = Box::new(version.clone());
            self.agenda.after(HOP_TIME, Event::Copy { from, to, key: key.to_owned(), version });
        }
    }

    /// Shows the ledger what the journal has of a document.
    fn compare(&mut self, document: &str) {
        let stored = self.journal.document_head(&org(), &app(), &key(document)).unwrap();
        self.ledger.record_stored(document, stored.as_ref());
    }

    fn apply_effects(&mut self, unit: Unit) {
        for effect in self.nodes[unit].device.take_effects() {
            match effect {
                Effect::Later(delay, task) => self.agenda.after(delay, Event::Task(unit, task)),
                Effect::Send(frame) => self.send_frame(unit, frame),
                Effect::SendBatch(frames) => {
                    if std::mem::take(&mut self.nodes[unit].writes_during_next_list) {
                        let key = self.script.pick(&frames).key;
                        let delay =
                            Duration::from_millis(self.script.below(COOLDOWN.as_millis() as u64));
                        self.agenda.after(delay, Event::Step(Step::Write(unit, key)));
                    }
                    for (delay, step) in std::mem::take(&mut self.nodes[unit].steps_after_next_list)
                    {
                        self.agenda.after(delay, Event::Step(step));
                    }
                    self.send_list(unit, frames);
                }
                Effect::Finish { link, request, response } => {
                    for piece in
                        response.map(Piece::Response).into_iter().chain([Piece::End(request)])
                    {
                        self.send(Some(link), Toward::Gateway, piece);
                    }
                }
            }
        }
    }

    /// Lets the leader work, and carries out what it wants.
    fn run_leader(&mut self) {
        let now = self.agenda.moment();
        let Some(leader) = &mut self.leader else { return };
        let due = leader.work(self.script.byte_time, now);
        if leader.propose() {
            self.agenda.after(COMMIT_TIME, Event::Commit);
        }
        let next_frame_at = self.drain_outboxes();
        let Some(due) = due.into_iter().chain(next_frame_at).min() else { return };
        if self.wakes_at.is_none_or(|scheduled| due < scheduled) {
            self.wakes_at = Some(due);
            // Like a timer of the runtime, which rounds up to the next millisecond.
            self.agenda.after(due - now.instant + Duration::from_millis(1), Event::Wake);
        }
    }

    fn trace(&self, event: std::fmt::Arguments<'_>) {
        if self.is_traced {
            println!("{:>10.3} {event}", self.agenda.now().as_secs_f64());
        }
    }
}
