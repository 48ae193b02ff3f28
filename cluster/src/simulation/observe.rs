//! Observes all nodes at the same instant, and maintains the reference log that they must agree on.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};

use openraft::async_runtime::WatchReceiver;
use openraft::{EntryPayload, ServerState};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{Command, Envelope, codec, query};

use super::disk;
use super::host::{Host, Shared};
use super::leader_work;
use crate::handle::Leadership;
use crate::raft::{Entry, LogId, Vote};

/// An entry of some node's log, without its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Logged {
    pub(super) term: u64,
    /// A hash of the whole entry, by which logs are compared.
    pub(super) digest: u64,
}

/// A committed entry with its meaning for clients.
#[derive(Clone, Debug)]
pub(super) struct Committed {
    pub(super) logged: Logged,
    pub(super) effect: EntryEffect,
    /// The host index of the node on which the entry was first seen as committed.
    pub(super) seen_at: usize,
}

/// The part of a command that is relevant to invariants.
#[derive(Clone, Debug)]
pub(super) enum EntryEffect {
    /// Creates a register unless the register exists.
    Create { register: String, value: String },
    /// Sets a register. A duplicate write of the same value has no effect.
    Write { register: String, value: String },
    /// Begins a leader's epoch. The entry's index is the epoch's number.
    Claim,
    /// A command that is fenced by an epoch.
    LeaderWork,
    /// A command that no invariant inspects.
    Other,
}

/// The last observation of a node. For a node that is down, this retains what its disk may contain.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeObservation {
    pub(super) host_index: usize,
    pub(super) node_id: u64,
    /// The host's count of starts; a change reveals a restart.
    pub(super) starts: u64,
    pub(super) runs: bool,
    pub(super) state: Option<ServerState>,
    pub(super) term: u64,
    pub(super) leader: Option<u64>,
    pub(super) vote: Option<Vote>,
    /// The last entry on the node's disk.
    pub(super) last: Option<LogId>,
    /// The last log index according to openraft, including a snapshot that is being installed.
    pub(super) last_counted: u64,
    pub(super) purged: Option<LogId>,
    pub(super) snapshot: Option<LogId>,
    pub(super) committed: Option<LogId>,
    pub(super) applied: u64,
    pub(super) state_hash: Option<Hash32>,
    /// The sums behind `state_hash`, which are cheaper to compare than to digest at every step.
    sums: Option<StateHash>,
    pub(super) cursor: u64,
    pub(super) journal_last: u64,
    pub(super) leadership: Leadership,
    /// The voters that the node knows: two sets during a joint membership.
    pub(super) voters: Vec<BTreeSet<u64>>,
    /// Every entry of the node's log, and purged entries that weren't compared yet.
    pub(super) log: BTreeMap<u64, Logged>,
    /// The last entry that was durable at the node's last sync.
    pub(super) durable: Option<LogId>,
    /// The index of the next committed entry to compare with the other nodes.
    compared: u64,
}

/// Counts the events that runs must exercise to be meaningful.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Events {
    pub(super) truncated_logs: u64,
    pub(super) installed_snapshots: u64,
    pub(super) joint_memberships: u64,
}

/// Collects the changes found in one observation of a node.
struct ObservedChanges<'s> {
    appeared: &'s mut Vec<HostEntry>,
    events: &'s mut Events,
    effects: &'s mut BTreeMap<(u64, u64), EntryEffect>,
}

/// All nodes at one moment.
#[derive(Default)]
pub(super) struct ClusterObservation {
    pub(super) nodes: Vec<NodeObservation>,
    /// The committed log. Each entry comes from the first node that showed it as committed.
    pub(super) committed: BTreeMap<u64, Committed>,
    /// Committed entries that differ between two nodes, in the log of the second one.
    pub(super) conflicts: Vec<HostEntry>,
    /// Entries that appeared in a node's log since the last observation.
    pub(super) appeared: Vec<HostEntry>,
    pub(super) events: Events,
    /// The meaning of each entry, by index and term.
    effects: BTreeMap<(u64, u64), EntryEffect>,
    /// The first index that is missing from `committed`.
    pub(super) known_end: u64,
}

/// The position of an entry in one host's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct HostEntry {
    pub(super) host_index: usize,
    pub(super) index: u64,
}

impl ClusterObservation {
    pub(super) fn new(hosts: usize) -> Self {
        let node = |host_index| NodeObservation { host_index, ..NodeObservation::default() };
        Self { nodes: (0..hosts).map(node).collect(), ..Self::default() }
    }

    /// Observes every host.
    pub(super) fn observe(&mut self, hosts: &[Shared]) {
        self.conflicts.clear();
        self.appeared.clear();
        for host in hosts {
            let host = host.borrow();
            let node = &mut self.nodes[host.host_index];
            let changes = ObservedChanges {
                appeared: &mut self.appeared,
                events: &mut self.events,
                effects: &mut self.effects,
            };
            node.observe(&host, changes);
        }
        for host_index in 0..self.nodes.len() {
            self.compare(host_index);
        }
        while self.committed.contains_key(&self.known_end) {
            self.known_end += 1;
        }
    }

    /// Returns the running nodes.
    pub(super) fn running(&self) -> impl Iterator<Item = &NodeObservation> {
        self.nodes.iter().filter(|node| node.runs)
    }

    /// Records a node's newly committed entries, and compares them with the other nodes' entries.
    fn compare(&mut self, host_index: usize) {
        let node = &mut self.nodes[host_index];
        if !node.runs {
            return;
        }
        let Some(committed) = node.committed else { return };
        let new: Vec<(u64, Logged)> = node
            .log
            .range(node.compared..=committed.index.max(node.compared))
            .filter(|(index, _)| **index <= committed.index)
            .map(|(index, logged)| (*index, logged.clone()))
            .collect();
        for (index, logged) in new {
            match self.committed.get(&index) {
                Some(known) if known.logged == logged => {}
                Some(_) => self.conflicts.push(HostEntry { host_index, index }),
                None => {
                    let effect = self.effects[&(index, logged.term)].clone();
                    let committed = Committed { logged, effect, seen_at: host_index };
                    self.committed.insert(index, committed);
                }
            }
        }
        node.compared = node.compared.max(committed.index + 1);
        let purged_end = node.purged.map_or(0, |id| id.index + 1);
        node.log = node.log.split_off(&purged_end);
    }
}

impl NodeObservation {
    /// Returns the index after the node's last log entry.
    pub(super) fn end(&self) -> u64 {
        self.last.map_or(0, |id| id.index + 1)
    }

    /// Whether the node holds an entry, in its log or in a snapshot.
    pub(super) fn holds(&self, index: u64, term: u64) -> bool {
        match self.log.get(&index) {
            Some(logged) => logged.term == term,
            None => self.purged.is_some_and(|purged| purged.index >= index),
        }
    }

    /// Whether the entry at `index` has a higher term than `term`.
    pub(super) fn replaced(&self, index: u64, term: u64) -> bool {
        self.log.get(&index).is_some_and(|logged| logged.term > term)
    }

    /// Whether the node has synced its log up to an index.
    pub(super) fn is_durable(&self, index: u64) -> bool {
        self.purged.is_some_and(|purged| purged.index >= index)
            || self.durable.is_some_and(|durable| durable.index >= index)
    }

    fn observe(&mut self, host: &Host, mut changes: ObservedChanges<'_>) {
        self.durable = disk::durable(&host.config.data_dir);
        let Some(running) = host.running.as_ref().filter(|_| !host.is_rolled_back) else {
            self.runs = false;
            return;
        };
        let parts = &running.handle.parts;
        if self.node_id != parts.core.node_id().0 {
            let host_index = self.host_index;
            let durable = self.durable;
            *self = Self { host_index, durable, ..Self::default() };
        }
        if self.starts != host.starts || !self.runs {
            // The node restarts from its disk.
            self.log.clear();
            self.compared = 0;
            self.last = None;
        }
        self.starts = host.starts;
        self.runs = true;
        self.node_id = parts.core.node_id().0;
        let metrics = parts.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        self.state = Some(metrics.state);
        self.term = metrics.current_term;
        self.leader = metrics.current_leader;
        self.last_counted = metrics.last_log_index.unwrap_or(0);
        if metrics.snapshot.map_or(0, |id| id.index) > self.applied {
            changes.events.installed_snapshots += 1;
        }
        let snapshot = metrics.snapshot;
        let metrics_purged = metrics.purged;
        let committed = metrics.local_committed;
        let voters = metrics.membership_config.membership().get_joint_config().clone();
        changes.events.joint_memberships += u64::from(voters.len() > 1 && voters != self.voters);
        self.voters = voters;
        drop(metrics);
        self.leadership = *parts.core.leadership.borrow();
        let log = parts.core.store.log_seen();
        self.vote = log.vote;
        // Metrics may lag briefly. They also report a snapshot as committed as soon as its installation
        // begins, while the old log, whose tail may be uncommitted, is still in place.
        let end = log.last.map_or(0, |id| id.index);
        let committed = committed.filter(|id| id.index <= end);
        self.committed = [committed, log.committed, log.applied]
            .into_iter()
            .max_by_key(|id| id.map_or(0, |id| id.index))
            .flatten();
        if self.last != log.last || self.log.is_empty() {
            self.read_log(host, log.last, &mut changes);
        }
        if let Some(purged) = log.purged.filter(|purged| self.purged != Some(*purged)) {
            // If the log didn't hold the purged entry, a snapshot was installed and replaced the
            // entries seen so far.
            let held = self.log.get(&purged.index);
            if held.is_none_or(|held| held.term != purged.leader_id.term) {
                self.log = self.log.split_off(&(purged.index + 1));
            }
        }
        self.purged = log.purged;
        // Metrics lag while consensus waits for its disk, but purged entries are certainly in a
        // snapshot.
        let covered = log.purged.filter(|_| metrics_purged != log.purged);
        self.snapshot = [snapshot, covered].into_iter().flatten().max_by_key(|id| id.index);
        self.last = log.last;
        let (applied, sums) = parts.core.store.state_sums();
        if applied != self.applied || self.sums.as_ref() != Some(&sums) {
            self.applied = applied;
            self.state_hash = Some(sums.digest());
            self.sums = Some(sums);
            let view = parts.core.store.view();
            let cursor = query::cursor(&view, &leader_work::org(), &leader_work::sink());
            self.cursor = cursor.expect("readable").map_or(0, |cursor| cursor.acknowledged);
            let counters = query::counters(&view, &leader_work::org()).expect("readable");
            self.journal_last = counters.journal_last;
        }
    }

    /// Reads the log's entries after the last unchanged entry.
    fn read_log(&mut self, host: &Host, last: Option<LogId>, changes: &mut ObservedChanges<'_>) {
        let end = last.map_or(0, |id| id.index + 1);
        let mut same = self.log.keys().next_back().map_or(0, |index| index + 1).min(end);
        while same > 0 && self.log.contains_key(&(same - 1)) {
            let now = entry(host, same - 1);
            if now.is_none_or(|now| now.log_id.leader_id.term == self.log[&(same - 1)].term) {
                break;
            }
            same -= 1;
        }
        changes.events.truncated_logs += u64::from(!self.log.split_off(&same).is_empty());
        for entry in entries(host, same, end) {
            let index = entry.log_id.index;
            let logged = Logged { term: entry.log_id.leader_id.term, digest: digest(&entry) };
            changes.effects.entry((index, logged.term)).or_insert_with(|| effect(&entry));
            self.log.insert(index, logged);
            changes.appeared.push(HostEntry { host_index: self.host_index, index });
        }
    }
}

fn entries(host: &Host, start: u64, end: u64) -> Vec<Entry> {
    host.running
        .as_ref()
        .map_or_else(Vec::new, |running| running.handle.parts.core.store.entries(start, end))
}

fn entry(host: &Host, index: u64) -> Option<Entry> {
    entries(host, index, index + 1).into_iter().find(|entry| entry.log_id.index == index)
}

fn digest(entry: &Entry) -> u64 {
    let mut hasher = DefaultHasher::new();
    match &entry.payload {
        EntryPayload::Blank => hasher.write_u8(0),
        EntryPayload::Normal(command) => {
            hasher.write_u64(command.time_ms);
            hasher.write(&command.envelope);
        }
        EntryPayload::Membership(membership) => hasher.write(format!("{membership:?}").as_bytes()),
    }
    hasher.finish()
}

fn effect(entry: &Entry) -> EntryEffect {
    let EntryPayload::Normal(command) = &entry.payload else { return EntryEffect::Other };
    let envelope: Envelope =
        codec::decode_exact(&command.envelope).expect("an envelope can be read");
    match envelope.command {
        Command::CreateOrganization(create) => {
            EntryEffect::Create { register: create.org_id.to_string(), value: create.display_name }
        }
        Command::UpdateOrganization(update) => EntryEffect::Write {
            register: update.org_id.to_string(),
            value: update.display_name.unwrap_or_default(),
        },
        Command::ClaimEpoch(_) => EntryEffect::Claim,
        command => match command.fence().and_then(|fence| fence.epoch) {
            Some(_) => EntryEffect::LeaderWork,
            None => EntryEffect::Other,
        },
    }
}
