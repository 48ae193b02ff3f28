//! A fixture: devices that write, merge and delete one document, and an observer that they report to.

mod outcome;

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use automerge::sync::{Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{ActorId, Automerge, AutomergeError, ChangeHash, ROOT, ReadDoc as _};
use bytes::Bytes;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::tombstone::{Direction, Tombstone};
use peat_gateway_state::command::{
    AppendChanges, ChangeDocument, ChangePresence, DocumentBatch, PresenceChange, RowForm,
    SequencedEvent, SetHistoryRetention, SetPolicies,
};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{CollectionPolicy, DocumentAction, EVENTS_KEPT, HistoryRetention};
use peat_gateway_state::{Command, Outcome};
use prometheus::Registry;

use super::fake_journal::FakeJournal;
use super::harness::{app, device, key, org};
use crate::device::{Pace, Sample};
use crate::document::aging::Aging;
use crate::document_message::DocumentMessage;
use crate::gaps::{Gaps, Guard};
use crate::journal::proposer::Proposer;
use crate::journal::{Journal, compaction, retention};
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::observation::versions::{DECISION_DELAY, Transport};
use crate::reply::LinkId;

const KEY: &str = "cells:alpha";
/// Number of messages after which an exchange must have ended.
const MESSAGES_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Device {
    pub document: Option<Automerge>,
    pub link: Option<LinkId>,
    /// The number of its key.
    key: u8,
    /// A copy of its disk.
    image: (Option<Automerge>, Option<Tombstone>),
    sync: State,
    /// The newest one, which it resends on every connection.
    tombstone: Option<Tombstone>,
}

impl Device {
    pub(super) fn heads(&self) -> Vec<ChangeHash> {
        self.document.as_ref().map(Automerge::get_heads).unwrap_or_default()
    }
}

pub(super) struct Fleet {
    pub devices: Vec<Device>,
    transport: Transport,
    journal: FakeJournal,
    observation: Observation<FakeJournal>,
    gaps: (Gaps, Guard),
    now: Instant,
    /// Numbers links, actors and tombstones.
    counter: u64,
    /// The number of changes that devices have sent in sync messages.
    pub changes_sent: usize,
    /// The number of items that the leader commits before it is cut off.
    pub commits_left: usize,
}

fn proposer(journal: &FakeJournal) -> Proposer<FakeJournal> {
    let metrics = Metrics::register(&Registry::new()).unwrap();
    Proposer { org: org(), journal: journal.clone(), metrics }
}

fn observe(journal: &FakeJournal, aging: Aging) -> (Observation<FakeJournal>, (Gaps, Guard)) {
    let metrics = proposer(journal).metrics;
    let gaps = (metrics.gaps.clone(), metrics.gaps.track(&org(), &app()));
    let mut observation = Observation::new(org(), app(), journal.clone(), metrics, Moment::now());
    observation.store.aging = aging;
    observation.read_identities(Moment::now()).unwrap();
    observation.read_policies(Moment::now()).unwrap();
    (observation, gaps)
}

impl Fleet {
    /// Creates devices that are all offline.
    pub(super) fn new(devices: usize, transport: Transport, aging: Aging) -> Self {
        let journal = FakeJournal::new();
        let (observation, gaps) = observe(&journal, aging);
        Self {
            devices: (0..devices as u8).map(|key| Device { key, ..Device::default() }).collect(),
            transport,
            observation,
            gaps,
            journal,
            now: Instant::now(),
            counter: 0,
            changes_sent: 0,
            commits_left: usize::MAX,
        }
    }

    pub(super) fn connect(&mut self, at: usize) {
        self.disconnect(at);
        self.counter += 1;
        self.observation.connect(self.counter, device(self.devices[at].key), Moment::at(self.now));
        self.devices[at].link = Some(self.counter);
        if let Some(tombstone) = &self.devices[at].tombstone {
            self.report_tombstone(at, tombstone.encode().unwrap());
        }
        self.report(at, true);
        self.confirm_deletions();
    }

    /// Answers the lists that show whether a device has a document along with its tombstone.
    fn confirm_deletions(&mut self) {
        for (key, document) in self.observation.postponed_deletions() {
            let is_asked = |one: &Device| device(one.key) == key && one.link.is_some();
            match self.devices.iter().position(is_asked) {
                Some(at) if self.devices[at].document.is_some() => self.report(at, true),
                Some(_) => {
                    self.observation.confirm_suspect(key, document, Moment::at(self.now)).unwrap()
                }
                None => {}
            }
            self.commit();
        }
    }

    /// Gives a device a new key, and links it to the previous one.
    pub(super) fn change_key(&mut self, at: usize, change: fn(PublicKey) -> PresenceChange) {
        self.disconnect(at);
        let unused = self.devices.iter().map(|one| one.key).max().unwrap() + 1;
        let old = device(std::mem::replace(&mut self.devices[at].key, unused));
        let new = device(unused);
        [old, new].into_iter().for_each(|key| self.journal.add_peer(key));
        let command = ChangePresence::new((org(), app()), Some(new), vec![change(old)]);
        self.operate(Command::ChangePresence(command));
    }

    /// Replaces a device with one that has no documents.
    pub(super) fn replace(&mut self, at: usize) {
        self.change_key(at, PresenceChange::Replace);
        self.devices[at] = Device { key: self.devices[at].key, ..Device::default() };
    }

    pub(super) fn copy_disk(&mut self, at: usize) {
        let device = &mut self.devices[at];
        device.image = (device.document.clone(), device.tombstone.clone());
    }

    /// Stops a device, and puts the copy of its disk back.
    pub(super) fn restore_disk(&mut self, at: usize) {
        self.disconnect(at);
        let device = &mut self.devices[at];
        (device.document, device.tombstone) = device.image.clone();
    }

    pub(super) fn disconnect(&mut self, at: usize) {
        if let Some(link) = self.devices[at].link.take() {
            self.observation.disconnect(link, &Sample::default(), Moment::at(self.now));
        }
    }

    /// Starts a new leader, to which no device is connected yet.
    pub(super) fn fail_over(&mut self) {
        (self.observation, self.gaps) = observe(&self.journal, self.observation.store.aging);
        self.devices.iter_mut().for_each(|device| device.link = None);
        self.commits_left = usize::MAX;
    }

    /// Writes a value on top of the device's history.
    pub(super) fn update(&mut self, at: usize, value: &str) {
        self.write(at, value);
        self.report(at, false);
    }

    /// Writes `count` distinct values, and reports them together.
    pub(super) fn update_many(&mut self, at: usize, count: usize) {
        (0..count).for_each(|_| self.write(at, &format!("value {}", self.counter)));
        self.report(at, false);
    }

    fn write(&mut self, at: usize, value: &str) {
        self.counter += 1;
        let document = self.devices[at].document.get_or_insert_default();
        // The actor decides conflicts, so its order must not follow the order of the writes.
        let actor = self.counter.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        document.set_actor(ActorId::from(actor.as_slice()));
        document.transact::<_, _, AutomergeError>(|tx| tx.put(ROOT, "v", value)).unwrap();
    }

    /// Writes a value as a new history.
    pub(super) fn recreate(&mut self, at: usize, value: &str) {
        self.devices[at].document = None;
        self.update(at, value);
    }

    /// Writes a value as a new history, with Peat's own version field.
    pub(super) fn recreate_at(&mut self, at: usize, value: &str, unix_ms: u64) {
        self.devices[at].document = None;
        self.write(at, value);
        self.put(at, "timestamp", unix_ms.into());
    }

    /// Writes another field on top of the device's history.
    pub(super) fn put(&mut self, at: usize, field: &str, value: automerge::ScalarValue) {
        self.put_all(at, [(field, value)]);
    }

    /// Sets several fields in one change.
    pub(super) fn put_all<const N: usize>(
        &mut self,
        at: usize,
        fields: [(&str, automerge::ScalarValue); N],
    ) {
        let mut change = self.devices[at].document.as_mut().unwrap().transaction();
        fields.into_iter().for_each(|(field, value)| change.put(ROOT, field, value).unwrap());
        change.commit();
        self.report(at, false);
    }

    /// Writes a value as a new history that wins a merge with earlier ones, as peat-mesh does since 0.9.0-rc.50.
    pub(super) fn rebase(&mut self, at: usize, value: &str) {
        self.counter += 1;
        let actor = ActorId::from(self.counter.to_be_bytes().as_slice());
        let document = self.devices[at].document.insert(Automerge::new().with_actor(actor));
        document.transact::<_, _, AutomergeError>(|tx| tx.put(ROOT, "v", value)).unwrap();
        self.report(at, false);
    }

    /// Deletes the document on every device, and has one of them send the tombstone.
    pub(super) fn delete(&mut self, at: usize) {
        if self.devices[at].link.is_some() {
            self.devices.iter_mut().for_each(|device| device.document = None);
            self.counter += 1;
            self.report_tombstone(at, self.counter.to_be_bytes().to_vec().into());
        }
    }

    /// Deletes the document on one device, whose clock shows `deleted_at_ms`.
    pub(super) fn delete_locally(&mut self, at: usize, deleted_at_ms: u64) {
        let tombstone = Tombstone {
            collection: "cells".into(),
            document_id: "alpha".into(),
            deleted_at_ms,
            lamport: deleted_at_ms,
            deleted_by: "a".into(),
            reason: None,
            direction: Direction::Bidirectional,
        };
        self.receive_tombstone(at, tombstone);
    }

    /// Passes a device's tombstone to another. As on a peat-node, a new one deletes even a later write.
    pub(super) fn copy_tombstone(&mut self, from: usize, to: usize) {
        if let Some(tombstone) = self.devices[from].tombstone.clone() {
            self.receive_tombstone(to, tombstone);
        }
    }

    fn receive_tombstone(&mut self, at: usize, tombstone: Tombstone) {
        let device = &mut self.devices[at];
        let payload = tombstone.encode().unwrap();
        if device.tombstone.as_ref().is_none_or(|own| own.lamport < tombstone.lamport) {
            device.document = None;
            device.tombstone = Some(tombstone);
            self.report_tombstone(at, payload);
            self.confirm_deletions();
        }
    }

    fn report_tombstone(&mut self, at: usize, payload: Bytes) {
        if let Some(link) = self.devices[at].link {
            self.deliver(
                link,
                DocumentMessage::Tombstone { key: KEY.into(), deleted_by: "a".into(), payload },
            );
        }
    }

    /// Gives every collection this policy.
    pub(super) fn set_policy(&mut self, change: impl FnOnce(&mut CollectionPolicy)) {
        let mut policy = CollectionPolicy::default();
        policy.collection = "*".into();
        change(&mut policy);
        self.operate(Command::SetPolicies(SetPolicies::new((org(), app()), None, vec![policy])));
    }

    /// Makes an operator's request about the document.
    pub(super) fn request(&mut self, action: DocumentAction) {
        self.operate(Command::ChangeDocument(ChangeDocument::new(
            (org(), app()),
            key(KEY),
            action,
        )));
    }

    fn operate(&mut self, command: Command) {
        assert_eq!(self.journal.apply(command), Outcome::Done);
        self.observation.read_identities(Moment::now()).unwrap();
        self.observation.read_policies(Moment::now()).unwrap();
        self.pass(Duration::ZERO);
    }

    /// Lets time pass, without any probe.
    pub(super) fn pass(&mut self, time: Duration) {
        self.now += time;
        let lead = self.now.saturating_duration_since(Instant::now());
        let retention_ms = self.journal.retention_time() + lead.as_millis() as u64;
        self.observation.review(Moment::at(self.now), retention_ms).unwrap();
        self.commit();
    }

    /// Replaces a device's version with another device's.
    pub(super) fn copy(&mut self, from: usize, to: usize) {
        if let Some(document) = self.devices[from].document.clone() {
            self.devices[to].document = Some(document);
            self.report(to, false);
        }
    }

    /// Merges a device's version into another device's, as the peat-mesh library does.
    pub(super) fn merge(&mut self, from: usize, to: usize) {
        if let Some(mut document) = self.devices[from].document.clone() {
            self.devices[to].document.get_or_insert_default().merge(&mut document).unwrap();
            self.report(to, false);
        }
    }

    /// Whether two devices have a change in common.
    pub(super) fn shares_history(&self, one: usize, other: usize) -> bool {
        let Some(one) = &self.devices[one].document else { return false };
        let Some(other) = &self.devices[other].document else { return false };
        one.get_changes(&[]).iter().any(|change| other.get_change_by_hash(&change.hash()).is_some())
    }

    /// Stores a checkpoint, so that the next leader knows only the heads.
    pub(super) async fn checkpoint(&self) {
        compaction::checkpoint_now(&proposer(&self.journal), &app(), &key(KEY)).await.unwrap();
    }

    /// Deletes as much of the history as retention may.
    pub(super) async fn trim(&self) {
        let retention = Some(HistoryRetention { age_ms: None, bytes: Some(1 << 30) });
        let set = SetHistoryRetention { org_id: org(), expected_revision: None, retention };
        self.journal.apply(Command::SetHistoryRetention(set));
        let head = self.journal.document_head(&org(), &app(), &key(KEY)).unwrap().unwrap();
        let floor = head.document_sequence.saturating_sub(EVENTS_KEPT);
        retention::trim_now(&proposer(&self.journal), &app(), &key(KEY), floor).await.unwrap();
    }

    /// Lets time pass, and delivers the observer's probes until it has none left.
    pub(super) fn settle(&mut self) {
        let mut quiet_rounds = 0;
        for round in 0.. {
            assert!(round < 20, "the observer keeps probing");
            self.pass(DECISION_DELAY / 2);
            if self.current_value().is_null() {
                self.journal.set_modified_at(&key(KEY), unix_ms() - 60_000);
            }
            quiet_rounds += 1;
            for at in 0..self.devices.len() {
                let Some(link) = self.devices[at].link else { continue };
                for probe in self.observation.due_probes(link, self.now, Pace::UNLIMITED) {
                    quiet_rounds = 0;
                    self.exchange(at, VecDeque::from([probe.payload]));
                }
            }
            if quiet_rounds == 2 {
                return;
            }
        }
    }

    fn report(&mut self, at: usize, is_listed: bool) {
        let Device { document: Some(document), link: Some(link), sync, .. } = &mut self.devices[at]
        else {
            return;
        };
        *sync = State::new();
        let link = *link;
        let key = KEY.to_owned();
        let received = match self.transport {
            Transport::Snapshot => {
                DocumentMessage::Snapshot { key, payload: document.save().into(), is_listed }
            }
            Transport::Sync => {
                let payload = document.generate_sync_message(sync).unwrap().encode().into();
                DocumentMessage::Sync { key, payload, is_listed }
            }
        };
        let responses = self.deliver(link, received);
        self.exchange(at, responses);
    }

    /// Passes messages between a device and the observer until neither has any left.
    fn exchange(&mut self, at: usize, mut to_device: VecDeque<Bytes>) {
        for _ in 0..MESSAGES_MAX {
            let Device { document: Some(document), link: Some(link), sync, .. } =
                &mut self.devices[at]
            else {
                return;
            };
            let Some(payload) = to_device.pop_front() else { return };
            document.receive_sync_message(sync, Message::decode(&payload).unwrap()).unwrap();
            if let Some(message) = document.generate_sync_message(sync) {
                self.changes_sent += message.changes.len();
                let link = *link;
                let payload = message.encode().into();
                let received = DocumentMessage::Sync { key: KEY.into(), payload, is_listed: false };
                to_device.extend(self.deliver(link, received));
            }
        }
        panic!("the exchange between the device and the observer never ends");
    }

    /// Passes a message to the observer, commits its events, and returns its responses.
    fn deliver(&mut self, link: LinkId, received: DocumentMessage) -> VecDeque<Bytes> {
        self.observation.take(link, received, Moment::at(self.now)).unwrap();
        while let Some(due) = self.observation.deferred_until() {
            self.observation.process_deferred(Moment::at(due.max(self.now))).unwrap();
        }
        self.commit()
    }

    fn commit(&mut self) -> VecDeque<Bytes> {
        while self.commits_left > 0
            && let Some(item) = self.observation.output.next_item()
        {
            self.commits_left -= 1;
            let events = item.events.into_iter().map(SequencedEvent::Inline).collect();
            let batch =
                DocumentBatch { app_id: app(), document: key(KEY), events, sender: item.sender };
            let outcome = self.journal.append(&AppendChanges {
                fence: self.journal.fence(),
                org_id: org(),
                batches: vec![batch],
                rows: RowForm::Shared,
            });
            assert!(matches!(outcome, Outcome::Appended { known: 0, .. }), "{outcome:?}");
            self.observation.committed(item.ticket);
        }
        self.observation.output.take_replies().into_iter().map(|reply| reply.payload).collect()
    }
}
