//! A device's documents and tombstones, and the pending sends of its links. No IO or blocking.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use automerge::{AutoCommit, ChangeHash};
use iroh::EndpointId;
use tokio::sync::{Notify, broadcast};

use super::collections::{Collections, SyncMode};
use super::event::{EVENTS_MAX, Event};
use super::profile::PeerProfile;
use super::released::peers::Peers;
use super::session::Session;
use super::{DocumentState, History, NodeConfig, Pacing, Status};
use crate::frame::{Frame, FrameKind};
use crate::json;
use crate::negentropy;
use crate::tombstone::{Direction, TOMBSTONE_BATCH_KEY, Tombstone};

/// Identifies a link.
pub(super) type SessionId = u64;

/// A device's complete state.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) node_name: String,
    pub(super) collections: Collections,
    pub(super) profile: PeerProfile,
    pub(super) history: History,
    pub(super) writes_after_tombstone: bool,
    pacing: Pacing,
    pub(super) batched: bool,
    pub(super) documents: BTreeMap<String, AutoCommit>,
    pub(super) tombstones: BTreeMap<String, Tombstone>,
    /// The links of a gentle device.
    pub(super) sessions: BTreeMap<SessionId, Session>,
    /// The peers of a device that imitates a released library.
    pub(super) peers: Peers,
    /// Notifies the tasks of an imitated library about document changes.
    pub(super) events: broadcast::Sender<Event>,
    acknowledged: HashMap<EndpointId, BTreeMap<String, HashSet<ChangeHash>>>,
    /// Keys of documents and tombstones that changed since they were last saved.
    pub(super) unsaved: BTreeSet<String>,
    next_session: SessionId,
    pub(super) counts: Status,
}

impl Replica {
    pub(super) fn new(config: &NodeConfig) -> Self {
        let events_max = if config.peer_profile == PeerProfile::Gentle { 1 } else { EVENTS_MAX };
        Self {
            node_name: config.node_name.clone(),
            collections: config.collections.clone(),
            profile: config.peer_profile,
            history: config.history,
            writes_after_tombstone: config.writes_after_tombstone,
            pacing: config.pacing,
            batched: config.batched,
            documents: BTreeMap::new(),
            tombstones: BTreeMap::new(),
            sessions: BTreeMap::new(),
            peers: Peers::new(config.pacing, config.peer_profile.failures_max()),
            events: broadcast::Sender::new(events_max),
            acknowledged: HashMap::new(),
            unsaved: BTreeSet::new(),
            next_session: 0,
            counts: Status::default(),
        }
    }

    /// Records that a document was stored.
    pub(super) fn stored(&mut self, key: &str, is_own: bool) {
        self.unsaved.insert(key.to_owned());
        self.emit(Event::Stored { key: key.to_owned(), is_own });
    }

    /// Sends an event to the device's tasks. Gentle devices have no subscribers.
    pub(super) fn emit(&self, event: Event) {
        drop(self.events.send(event));
    }

    pub(super) fn count_sent(&mut self, bytes: usize) {
        self.counts.pushed += 1;
        self.counts.bytes_sent += bytes as u64;
    }

    pub(super) fn count_received(&mut self, bytes: usize) {
        self.counts.bytes_received += bytes as u64;
    }

    /// Whether a tombstone prevents the device from syncing a document.
    pub(super) fn is_deleted(&self, key: &str) -> bool {
        let is_recreated = self.writes_after_tombstone && self.documents.contains_key(key);
        self.tombstones.contains_key(key) && !is_recreated
    }

    /// Stores a tombstone and deletes its document. Returns `false` if the document already had a tombstone.
    pub(super) fn store_tombstone(&mut self, tombstone: Tombstone) -> bool {
        let key = tombstone.document_key();
        if self.tombstones.contains_key(&key) {
            return false;
        }
        self.documents.remove(&key);
        for session in self.sessions.values_mut() {
            session.states.remove(&key);
        }
        self.unsaved.insert(key.clone());
        self.tombstones.insert(key, tombstone);
        true
    }

    /// Queues a changed document for every peer except its sender. As in released peat-mesh versions, the sync
    /// state is reset, and the next exchange starts over with heads.
    pub(super) fn propagate(&mut self, key: &str, from: Option<SessionId>) {
        for (id, session) in &mut self.sessions {
            if Some(*id) == from {
                continue;
            }
            session.states.remove(key);
            if !session.initiate(key) {
                self.counts.dropped += 1;
            }
        }
    }

    /// Queues a tombstone for every peer except its sender. A directional tombstone waits for the next poll.
    pub(super) fn propagate_tombstone(&mut self, tombstone: &Tombstone, from: Option<SessionId>) {
        if matches!(tombstone.direction, Direction::UpOnly | Direction::DownOnly) {
            return;
        }
        let Ok(frame) = tombstone.to_frame() else {
            self.counts.dropped += 1;
            return;
        };
        for (id, session) in &mut self.sessions {
            if Some(*id) != from && !session.push(frame.clone()) {
                self.counts.dropped += 1;
            }
        }
    }

    /// Opens a link and pushes all documents, subject to the rate limit.
    pub(super) fn open_session(&mut self, peer: EndpointId) -> (SessionId, Arc<Notify>) {
        let id = self.next_session;
        self.next_session += 1;
        let session = Session::new(peer, self.pacing);
        let wake = Arc::clone(&session.wake);
        self.sessions.insert(id, session);
        self.push_everything(id);
        (id, wake)
    }

    /// Closes a link and drops its sync states.
    pub(super) fn close_session(&mut self, id: SessionId) {
        self.sessions.remove(&id);
    }

    /// Offers everything to every peer once more.
    pub(super) fn poll(&mut self) {
        let ids: Vec<SessionId> = self.sessions.keys().copied().collect();
        for id in ids {
            self.push_everything(id);
        }
    }

    fn push_everything(&mut self, id: SessionId) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        for (key, document) in &mut self.documents {
            // An exchange that is stuck because a reply was lost starts over with heads. While this device's reply is
            // queued, that would discard the peer's request, which released peat-mesh versions serve on arrival.
            let is_stuck = !session.has_queued_reply(key)
                && session.states.get(key).is_some_and(|state| !document.has_our_changes(state));
            if is_stuck && self.collections.mode(key) == SyncMode::FullHistory {
                session.states.remove(key);
            }
            if !session.initiate(key) {
                self.counts.dropped += 1;
            }
        }
        let Some(tombstones) = self.all_tombstones() else { return };
        let is_queued = self.sessions.get_mut(&id).is_some_and(|session| session.push(tombstones));
        if !is_queued {
            self.counts.dropped += 1;
        }
    }

    /// Returns a frame with all tombstones, if there are any.
    pub(super) fn all_tombstones(&self) -> Option<Frame> {
        if self.tombstones.is_empty() {
            return None;
        }
        let tombstones: Vec<Tombstone> = self.tombstones.values().cloned().collect();
        let payload = Tombstone::encode_batch(&tombstones).ok()?;
        let key = TOMBSTONE_BATCH_KEY.to_owned();
        Some(Frame { key, kind: FrameKind::TombstoneBatch, payload })
    }

    /// Queues an empty negentropy init for every peer.
    pub(super) fn request_full_sync(&mut self) {
        self.emit(Event::FullSyncRequested);
        for session in self.sessions.values_mut() {
            if !session.push(negentropy::empty_init()) {
                self.counts.dropped += 1;
            }
        }
    }

    /// Records that a peer has these heads, and therefore all their ancestors.
    pub(super) fn acknowledge(&mut self, peer: EndpointId, key: &str, heads: &[ChangeHash]) {
        let Some(document) = self.documents.get_mut(key) else { return };
        let is_new = |hash: &ChangeHash| {
            !self
                .acknowledged
                .values()
                .any(|documents| documents.get(key).is_some_and(|hashes| hashes.contains(hash)))
        };
        let mut new_changes = 0;
        let mut found = Vec::new();
        let known = self.acknowledged.get(&peer).and_then(|documents| documents.get(key));
        let mut seen: HashSet<ChangeHash> = HashSet::new();
        let mut stack = heads.to_vec();
        while let Some(hash) = stack.pop() {
            if known.is_some_and(|known| known.contains(&hash)) || !seen.insert(hash) {
                continue;
            }
            // Heads that we do not have are the peer's own changes.
            let Some(change) = document.get_change_by_hash(&hash) else { continue };
            stack.extend(change.deps());
            new_changes += u64::from(is_new(&hash));
            found.push(hash);
        }
        self.counts.acknowledged += new_changes;
        let documents = self.acknowledged.entry(peer).or_default();
        documents.entry(key.to_owned()).or_default().extend(found);
    }

    pub(super) fn acknowledged(&self, peer: &EndpointId) -> BTreeMap<String, BTreeSet<ChangeHash>> {
        let Some(documents) = self.acknowledged.get(peer) else { return BTreeMap::new() };
        documents
            .iter()
            .map(|(key, hashes)| (key.clone(), hashes.iter().copied().collect()))
            .collect()
    }

    pub(super) fn documents(&mut self) -> BTreeMap<String, DocumentState> {
        self.documents.iter_mut().map(|(key, document)| (key.clone(), state(document))).collect()
    }

    pub(super) fn document(&mut self, key: &str) -> Option<DocumentState> {
        self.documents.get_mut(key).map(state)
    }

    pub(super) fn all_change_hashes(&mut self, key: &str) -> Vec<ChangeHash> {
        let Some(document) = self.documents.get_mut(key) else { return Vec::new() };
        document.get_changes(&[]).iter().map(automerge::Change::hash).collect()
    }

    pub(super) fn tombstones(&self) -> Vec<Tombstone> {
        self.tombstones.values().cloned().collect()
    }

    pub(super) fn connected_peers(&self) -> Vec<EndpointId> {
        let linked = self.sessions.values().map(|session| session.peer);
        let peers: BTreeSet<EndpointId> = linked.chain(self.peers.connected()).collect();
        peers.into_iter().collect()
    }

    pub(super) fn status(&self) -> Status {
        Status {
            documents: self.documents.len(),
            tombstones: self.tombstones.len(),
            links: self.sessions.len() + self.peers.connected().count(),
            blocked_peers: self.peers.blocked(),
            ..self.counts
        }
    }
}

fn state(document: &mut AutoCommit) -> DocumentState {
    let mut heads = document.get_heads();
    heads.sort_unstable();
    DocumentState { heads, json: json::document(document) }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{Message, State, SyncDoc as _};
    use iroh::SecretKey;

    use super::*;
    use crate::node::Change;

    #[test]
    fn poll_does_not_discard_a_request_whose_reply_is_queued() {
        let mut config = NodeConfig::new("unit", "field", [1; 32].into());
        config.pacing = Pacing::Unlimited;
        let mut device = Replica::new(&config);
        let write = Change::PutText { key: "messages:1".to_owned(), text: "hello".to_owned() };
        let heads = device.write(&write).unwrap();
        let (link, _) = device.open_session(SecretKey::from_bytes(&[2; 32]).public());
        let mut peer = AutoCommit::new();
        let mut state = State::new();

        let offer = device.next_frame(link).unwrap();
        let message = Message::decode(&offer.payload).unwrap();
        peer.sync().receive_sync_message(&mut state, message).unwrap();
        let request = peer.sync().generate_sync_message(&mut state).unwrap();
        device.receive(link, Frame { payload: request.encode().into(), ..offer });
        device.poll();

        let reply = Message::decode(&device.next_frame(link).unwrap().payload).unwrap();
        peer.sync().receive_sync_message(&mut state, reply).unwrap();
        assert_eq!(peer.get_heads(), heads);
    }
}
