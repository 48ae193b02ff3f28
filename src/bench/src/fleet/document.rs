//! A device's Automerge document, and the device's side of the Automerge sync protocol.
//!
//! Only one device writes a document, so its history is a list and a set of changes is a range of that list.
//! That makes a device much cheaper than one with a materialized document, and lets it hold a history that
//! would take Automerge gigabytes. A test checks that the messages are identical to Automerge's.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::Range;

use automerge::legacy::{Key, ObjectId, Op, OpId, OpType};
use automerge::sync::{BloomFilter, Have, Message, MessageFlags, MessageVersion};
use automerge::{ActorId, Change, ChangeHash, ExpandedChange, ScalarValue};
use peat_gateway_crypto::sha256;

use super::fields::{FIELDS, value};

/// The field with the time of an update, which sorts after the others, and its first value in Unix ms.
const TIME_FIELD: &str = "time";
const FIRST_TIME_MS: u64 = 1_700_000_000_000;

/// A linear history, and its sync state with one peer.
#[derive(Default)]
pub(super) struct Document {
    changes: Vec<Vec<u8>>,
    hashes: Vec<ChangeHash>,
    /// The actor of each change.
    actors: Vec<ActorId>,
    /// The number of changes that the peer has acknowledged, on any connection.
    acknowledged: usize,
    sync: SyncState,
    /// The number of operations in the histories that this one has replaced.
    forgotten: u64,
    is_timed: bool,
}

/// The counterpart of `automerge::sync::State`. Heads are stored as a number of changes.
#[derive(Default)]
struct SyncState {
    shared: usize,
    last_sent: usize,
    their_heads: Option<Vec<ChangeHash>>,
    their_have: Option<Vec<Have>>,
    their_need: Vec<ChangeHash>,
    /// The indexes of the changes that were sent and aren't acknowledged yet.
    sent: BTreeSet<usize>,
    is_in_flight: bool,
    has_responded: bool,
}

impl Document {
    /// Returns a document whose updates also have a time, one second apart. It can't be saved.
    pub(super) fn timed() -> Self {
        Self { is_timed: true, ..Self::default() }
    }

    /// Overwrites all fields, and returns the change's hash. As in peat-mesh, each update has a new actor.
    pub(super) fn update(&mut self) -> ChangeHash {
        let fields = FIELDS.into_iter().chain(self.is_timed.then_some(TIME_FIELD));
        let count = fields.clone().count() as u64;
        let updates = self.changes.len() as u64;
        let earlier_operations = updates * count;
        let operation = |(counter, field): (u64, &str)| {
            let overwritten = self
                .actors
                .last()
                .map(|actor| OpId::new(earlier_operations - count + counter, actor));
            let written = if field == TIME_FIELD {
                ScalarValue::Uint(FIRST_TIME_MS + updates * 1000)
            } else {
                ScalarValue::F64(value(self.forgotten + earlier_operations + counter))
            };
            Op {
                action: OpType::Put(written),
                obj: ObjectId::Root,
                key: Key::Map(field.into()),
                pred: overwritten.into_iter().collect(),
                insert: false,
            }
        };
        let actor = ActorId::random();
        let change = Change::from(ExpandedChange {
            operations: (1..).zip(fields).map(operation).collect(),
            actor_id: actor.clone(),
            hash: None,
            seq: 1,
            start_op: NonZeroU64::MIN.saturating_add(earlier_operations),
            time: 0,
            message: None,
            deps: self.heads_after(self.hashes.len()),
            extra_bytes: Vec::new(),
            author: None,
        });
        self.actors.push(actor);
        self.changes.push(change.raw_bytes().to_vec());
        self.hashes.push(change.hash());
        change.hash()
    }

    /// Replaces the history with one update, as peat-node does for a latest-only document. Returns the hash that its event has.
    pub(super) fn replace(&mut self) -> ChangeHash {
        let forgotten = self.forgotten + (self.changes.len() * FIELDS.len()) as u64;
        // Nothing acknowledges a snapshot, so it is never offered again.
        *self = Self { forgotten, acknowledged: 1, ..Self::default() };
        ChangeHash(sha256::digest(self.update().0))
    }

    /// Returns the hash of the latest change.
    pub(super) fn head(&self) -> Option<ChangeHash> {
        self.hashes.last().copied()
    }

    /// Returns the whole history as a saved document, or `None` if there are no changes.
    pub(super) fn save(&self) -> Option<Vec<u8>> {
        Some(super::saved::save(&self.actors, self.head()?, self.forgotten))
    }

    /// Discards the sync state, so that the next exchange starts over with heads.
    pub(super) fn reset_sync(&mut self) {
        self.sync = SyncState::default();
    }

    /// Whether the peer has acknowledged every change.
    pub(super) fn is_acknowledged(&self) -> bool {
        self.acknowledged == self.hashes.len()
    }

    /// Handles a message from the peer, and returns the changes that it acknowledges for the first time.
    pub(super) fn receive(&mut self, message: Message) -> &[ChangeHash] {
        let shared = self.length_at(&message.heads).unwrap_or(self.sync.shared);
        let sync = &mut self.sync;
        sync.is_in_flight = false;
        sync.shared = shared;
        sync.sent = sync.sent.split_off(&shared);
        if message.heads.is_empty() {
            sync.last_sent = 0;
            sync.sent.clear();
        } else if message.changes.is_empty() && shared == self.hashes.len() {
            sync.last_sent = shared;
        }
        sync.their_heads = Some(message.heads);
        sync.their_have = Some(message.have);
        sync.their_need = message.need;
        let acknowledged = self.acknowledged..shared.max(self.acknowledged);
        self.acknowledged = acknowledged.end;
        &self.hashes[acknowledged]
    }

    /// Returns the next message for the peer, or `None` if there is nothing to send.
    pub(super) fn generate(&mut self) -> Option<Message> {
        let length = self.hashes.len();
        let heads = self.heads_after(length);
        let Some(missing) = self.missing() else {
            // The peer's last sync is unknown. Automerge would repeat this reset message indefinitely.
            self.sync.their_have = None;
            return Some(message(heads, Have::default(), Vec::new()));
        };
        let sync = &self.sync;
        let is_in_sync = sync.their_heads.as_ref() == Some(&heads) && missing.is_empty();
        if sync.last_sent == length && sync.has_responded && (is_in_sync || sync.is_in_flight) {
            return None;
        }
        let have = Have {
            last_sync: self.heads_after(sync.shared),
            bloom: BloomFilter::from_hashes(self.hashes[sync.shared..].iter()),
        };
        let changes = missing.iter().map(|index| self.changes[*index].clone()).collect();
        self.sync.sent.extend(missing);
        self.sync.last_sent = length;
        self.sync.has_responded = true;
        self.sync.is_in_flight = true;
        Some(message(heads, have, changes))
    }

    /// Returns the indexes of the unsent changes that the peer lacks, or `None` if its last sync is unknown.
    fn missing(&self) -> Option<Vec<usize>> {
        let Some(their_have) = &self.sync.their_have else { return Some(Vec::new()) };
        let mut lacking: Range<usize> = 0..0;
        if let Some(have) = their_have.first() {
            let since = self.length_at(&have.last_sync)?;
            let known =
                self.hashes[since..].iter().take_while(|hash| have.bloom.contains_hash(hash));
            lacking = since + known.count()..self.hashes.len();
        }
        let needed = self.sync.their_need.iter().filter_map(|hash| self.index(hash));
        let all = needed.filter(|index| !lacking.contains(index)).chain(lacking.clone());
        Some(all.filter(|index| !self.sync.sent.contains(index)).collect())
    }

    fn heads_after(&self, length: usize) -> Vec<ChangeHash> {
        self.hashes[length.saturating_sub(1)..length].to_vec()
    }

    /// Returns the number of changes up to these heads, or `None` if one of them is unknown.
    fn length_at(&self, heads: &[ChangeHash]) -> Option<usize> {
        heads.iter().try_fold(0, |length: usize, head| Some(length.max(self.index(head)? + 1)))
    }

    /// Searches from the end, because peers mostly refer to recent changes.
    fn index(&self, hash: &ChangeHash) -> Option<usize> {
        self.hashes.iter().rposition(|own| own == hash)
    }
}

fn message(heads: Vec<ChangeHash>, have: Have, changes: Vec<Vec<u8>>) -> Message {
    let mut flags = MessageFlags::new();
    flags.set(MessageFlags::SUPPORTS_SYNC_RESET);
    Message {
        heads,
        need: Vec::new(),
        have: vec![have],
        changes: changes.into(),
        flags: Some(flags),
        version: MessageVersion::V1,
    }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{State, SyncDoc as _};
    use automerge::{Automerge, ROOT, ReadDoc as _};

    use super::*;

    #[test]
    fn automerge_loads_the_saved_history() {
        let mut document = Document::default();
        // Above 127 actors, an actor's index takes two bytes.
        for updates in 1..=150 {
            let head = document.update();
            // Loading rebuilds every change from the columns, and verifies the hashes.
            let loaded = Automerge::load(&document.save().unwrap()).unwrap();
            assert_eq!(loaded.get_heads(), [head], "{updates}");
        }
    }

    #[test]
    fn messages_are_identical_to_those_of_automerge() {
        let mut document = Document::default();
        let mut reference = Automerge::new();
        let mut reference_state = State::new();
        let mut peer = Automerge::new();
        let mut peer_state = State::new();
        for round in 0..30 {
            for _ in 0..=round % 3 {
                document.update();
                reference.load_incremental(document.changes.last().unwrap()).unwrap();
            }
            if round % 2 == 0 {
                document.reset_sync();
                reference_state = State::new();
            }
            loop {
                let ours = document.generate();
                assert_eq!(ours, reference.generate_sync_message(&mut reference_state), "{round}");
                let Some(ours) = ours else { break };
                peer.receive_sync_message(&mut peer_state, ours).unwrap();
                let Some(reply) = peer.generate_sync_message(&mut peer_state) else { break };
                // The gateway sends no flags, which limits devices to V1 messages.
                let reply = Message { flags: None, ..reply };
                reference.receive_sync_message(&mut reference_state, reply.clone()).unwrap();
                document.receive(reply);
            }
            assert!(document.is_acknowledged(), "{round}");
        }
        assert_eq!(peer.get_all(ROOT, "speed").unwrap().len(), 1, "updates overwrite each other");
    }
}
