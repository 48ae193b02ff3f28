//! A model of a device's side of its link to the gateway, after peat-mesh's `automerge_sync.rs`. It uses the same
//! libraries for Automerge and negentropy, so the gateway gets real messages.

mod flow_control;
mod kind;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use automerge::sync::{Message, State, SyncDoc as _};
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::negentropy;
use peat_gateway_mesh::node::collections::{Collections, SyncMode, split_key};
use peat_gateway_mesh::tombstone::{Direction, TOMBSTONE_BATCH_KEY, Tombstone};

use super::script::Member;
use crate::reply::LinkId;
use flow_control::FlowControl;
pub(super) use flow_control::{COOLDOWN, FAILURES_MAX};
pub(super) use kind::{Kind, Streams};
pub(super) use store::Version;
use store::{Reconciled, Store};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// When peat-protocol offers all documents to a new peer.
const OPENING_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(500)];
/// How long peat-protocol doesn't push a document again, except in a batch.
const PUSH_PAUSE: Duration = Duration::from_secs(2);
/// How long peat-protocol collects stored documents for a batch, and how many it puts into one.
const BATCH_DELAY: Duration = Duration::from_millis(50);
const BATCH_DOCUMENTS_MAX: usize = 20;

/// Work that a device does later.
pub(super) enum Task {
    Poll,
    OfferAll,
    Offer(String),
    SendBatch,
    /// Respond to a reconciliation request that arrived on this link.
    Reconcile(LinkId, Frame),
}

/// What a device wants done.
pub(super) enum Effect {
    /// Send on the persistent stream, or else on the connection in the device's table, if there is either.
    Send(Frame),
    SendBatch(Vec<Frame>),
    /// End a request's stream, with the response that belongs on that stream.
    Finish {
        link: LinkId,
        request: FrameKind,
        response: Option<Frame>,
    },
    Later(Duration, Task),
}

/// The work that the gateway has caused on a device.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct Load {
    /// Each reconciliation request reads all documents.
    pub reads: u64,
    /// Each sync message, even a probe, makes the device store its document.
    pub writes: u64,
}

pub(super) struct Device {
    pub(super) kind: Kind,
    /// Whether the device has a connection to the gateway in its table. That connection may be dead.
    pub(super) has_entry: bool,
    pub(super) load: Load,
    /// How long the device takes to read a document.
    read_time: Duration,
    padding_bytes: usize,
    collections: Collections,
    store: Store,
    flow_control: FlowControl,
    states: BTreeMap<String, State>,
    /// When peat-protocol last pushed each document, and what it has collected for its next batch.
    pushed_at: BTreeMap<String, Duration>,
    batch: BTreeSet<String>,
    effects: Vec<Effect>,
}

impl Device {
    pub(super) fn new(member: &Member, read_time: Duration) -> Self {
        let kind = member.kind;
        let poll = (kind == Kind::PeatMesh).then_some(Effect::Later(POLL_INTERVAL, Task::Poll));
        Self {
            kind,
            has_entry: false,
            load: Load::default(),
            read_time,
            padding_bytes: member.padding_bytes,
            collections: Collections::default(),
            store: Store::default(),
            flow_control: FlowControl::new(member.failures_max),
            states: BTreeMap::new(),
            pushed_at: BTreeMap::new(),
            batch: BTreeSet::new(),
            effects: Vec::from_iter(poll),
        }
    }

    pub(super) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Returns the number of a document's latest write or deletion; 0 if the device has neither.
    pub(super) fn number(&self, key: &str) -> u64 {
        self.store.number(key)
    }

    pub(super) fn is_breaker_open(&self) -> bool {
        self.flow_control.is_breaker_open()
    }

    pub(super) fn open_breaker(&mut self) {
        self.flow_control.open_breaker();
    }

    /// Whether a list has just started a document's cooldown, so that a write isn't pushed.
    pub(super) fn was_just_listed(&self, key: &str, now: Duration) -> bool {
        self.flow_control.was_just_listed(key, now)
    }

    pub(super) fn connect(&mut self) {
        self.has_entry = true;
        match self.kind {
            Kind::PeatNode | Kind::EarlyPeatNode => self.offer_all(),
            Kind::PeatMesh => {}
            Kind::PeatProtocol => {
                self.effects
                    .extend(OPENING_DELAYS.map(|delay| Effect::Later(delay, Task::OfferAll)));
            }
        }
    }

    /// Removes the gateway from the table of connections.
    pub(super) fn disconnect(&mut self) {
        self.has_entry = false;
        self.states.clear();
    }

    /// Writes a document, and returns the new version.
    pub(super) fn write(&mut self, key: &str, number: u64, now: Duration) -> Version {
        let is_rebased = self.kind.keeps_one_change() && self.is_latest_only(key);
        let before = self.store.documents.remove(key).filter(|_| !is_rebased);
        let history = before.map(|version| version.document);
        let version = Version::write(history, number, self.padding_bytes);
        self.store.documents.insert(key.to_owned(), version.clone());
        if self.kind != Kind::PeatMesh {
            self.states.remove(key);
        }
        self.announce(key, now);
        version
    }

    /// Stores a version from another device. Returns whether it is new.
    pub(super) fn copy(&mut self, key: &str, version: Version, now: Duration) -> bool {
        if version.number <= self.number(key) {
            return false;
        }
        self.store.documents.insert(key.to_owned(), version);
        self.announce(key, now);
        true
    }

    pub(super) fn delete(&mut self, key: &str, number: u64, unix_ms: u64) {
        self.store.documents.remove(key);
        self.states.remove(key);
        if !self.kind.sends_tombstones() {
            return;
        }
        let (collection, id) = split_key(key).unwrap();
        let tombstone = Tombstone {
            collection: collection.to_owned(),
            document_id: id.to_owned(),
            deleted_at_ms: unix_ms,
            lamport: number,
            deleted_by: "device".to_owned(),
            reason: None,
            direction: Direction::Bidirectional,
        };
        self.store.tombstones.insert(key.to_owned(), tombstone);
        if self.kind == Kind::PeatProtocol {
            self.send_tombstones();
        }
    }

    /// Handles a frame from the gateway.
    pub(super) fn receive(&mut self, link: LinkId, frame: Frame, now: Duration) {
        match frame.kind {
            FrameKind::NegentropyInit => {
                let documents = self.store.documents.len() as u32;
                self.load.reads += u64::from(documents);
                self.effects
                    .push(Effect::Later(self.read_time * documents, Task::Reconcile(link, frame)));
            }
            FrameKind::DeltaSync => {
                self.receive_message(&frame, now);
                self.effects.push(Effect::Finish { link, request: frame.kind, response: None });
            }
            kind => panic!("the gateway sent a frame of kind {kind:?}"),
        }
    }

    pub(super) fn run(&mut self, task: Task, now: Duration, unix_ms: u64) {
        match task {
            Task::Poll => {
                self.offer_all();
                self.effects.push(Effect::Later(POLL_INTERVAL, Task::Poll));
            }
            Task::OfferAll => self.offer_all(),
            Task::Offer(key) => self.offer(&key, now),
            Task::SendBatch => {
                let keys = Vec::from_iter(std::mem::take(&mut self.batch));
                keys.chunks(BATCH_DOCUMENTS_MAX).for_each(|keys| self.send_batch(keys));
            }
            Task::Reconcile(link, request) => {
                let response = match self.store.reconcile(&request.payload, unix_ms / 1000) {
                    Reconciled::Response(payload) => Some(negentropy::response(payload)),
                    Reconciled::Keys(keys) => {
                        self.list(&keys, now);
                        None
                    }
                };
                self.effects.push(Effect::Finish { link, request: request.kind, response });
            }
        }
    }

    fn is_latest_only(&self, key: &str) -> bool {
        self.collections.mode(key) == SyncMode::LatestOnly
    }

    /// Reacts to a stored document.
    fn announce(&mut self, key: &str, now: Duration) {
        match self.kind {
            Kind::PeatNode => self.offer(key, now),
            Kind::EarlyPeatNode => {
                self.states.remove(key);
                self.offer(key, now);
            }
            Kind::PeatMesh => {}
            Kind::PeatProtocol => {
                if self.pushed_at.get(key).is_none_or(|at| now >= *at + PUSH_PAUSE) {
                    self.pushed_at.insert(key.to_owned(), now);
                    self.states.remove(key);
                    self.offer(key, now);
                }
                if self.batch.is_empty() {
                    self.effects.push(Effect::Later(BATCH_DELAY, Task::SendBatch));
                }
                self.batch.insert(key.to_owned());
            }
        }
    }

    fn offer_all(&mut self) {
        if !self.has_entry {
            return;
        }
        for (turn, key) in (0..).zip(self.store.documents.keys()) {
            self.effects.push(Effect::Later(self.read_time * turn, Task::Offer(key.clone())));
        }
        self.send_tombstones();
    }

    /// Pushes a document like `initiate_sync`, which drops what the limits don't allow.
    fn offer(&mut self, key: &str, now: Duration) {
        if !self.has_entry || !self.flow_control.admit(key, now) {
            return;
        }
        let mut state = self.states.get(key).cloned().unwrap_or_default();
        // Having nothing to send counts as a failure, so a peer that doesn't reply opens the breaker.
        let Some(frame) = self.first_frame(key, &mut state) else {
            return self.flow_control.record_failure();
        };
        self.states.insert(key.to_owned(), state);
        self.flow_control.record_sent(key, now);
        self.effects.push(Effect::Send(frame));
    }

    /// Sends documents like `sync_documents_batch`, which needs no tokens but starts their cooldowns.
    fn list(&mut self, keys: &[String], now: Duration) {
        if !self.has_entry || self.flow_control.is_breaker_open() {
            return;
        }
        for key in keys {
            self.states.remove(key);
            self.flow_control.record_listed(key, now);
        }
        self.send_batch(keys);
    }

    fn send_batch(&mut self, keys: &[String]) {
        let frames = keys.iter().filter_map(|key| self.first_frame(key, &mut State::new()));
        let frames = Vec::from_iter(frames);
        if self.has_entry && !frames.is_empty() {
            self.effects.push(Effect::SendBatch(frames));
        }
    }

    fn send_tombstones(&mut self) {
        let tombstones = Vec::from_iter(self.store.tombstones.values().cloned());
        if self.has_entry && !tombstones.is_empty() {
            let payload = Tombstone::encode_batch(&tombstones).unwrap();
            let key = TOMBSTONE_BATCH_KEY.to_owned();
            self.effects.push(Effect::Send(Frame {
                key,
                kind: FrameKind::TombstoneBatch,
                payload,
            }));
        }
    }

    fn first_frame(&self, key: &str, state: &mut State) -> Option<Frame> {
        let version = self.store.documents.get(key)?;
        let key = key.to_owned();
        if self.is_latest_only(&key) {
            return Some(Frame { key, kind: FrameKind::StateSnapshot, payload: version.saved() });
        }
        let payload = version.document.generate_sync_message(state)?.encode().into();
        Some(Frame { key, kind: FrameKind::DeltaSync, payload })
    }

    /// Handles a sync message like `receive_sync_message`, whose reply passes no limit and starts no cooldown.
    fn receive_message(&mut self, frame: &Frame, now: Duration) {
        let key = &frame.key;
        if self.store.tombstones.contains_key(key) {
            return;
        }
        let message = Message::decode(&frame.payload).unwrap();
        let state = self.states.entry(key.clone()).or_default();
        let Some(Version { document, .. }) = self.store.documents.get_mut(key) else {
            let received = automerge::Automerge::new().receive_sync_message(state, message);
            assert!(received.is_err(), "the gateway created {key} on a device (INV-18)");
            return;
        };
        let heads = document.get_heads();
        document.receive_sync_message(state, message).unwrap();
        assert_eq!(document.get_heads(), heads, "the gateway changed {key} on a device (INV-18)");
        self.load.writes += 1;
        match document.generate_sync_message(state) {
            Some(reply) => {
                let payload = reply.encode().into();
                self.effects.push(Effect::Send(Frame {
                    key: key.clone(),
                    kind: FrameKind::DeltaSync,
                    payload,
                }));
            }
            None => *state = State { shared_heads: state.shared_heads.clone(), ..State::new() },
        }
        if self.kind.echoes() {
            self.announce(key, now);
        }
    }
}
