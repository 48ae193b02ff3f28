//! How an imitated library version handles received frames and builds document frames. No IO or blocking.

use automerge::sync::{Message, State, SyncDoc as _};
use automerge::{AutoCommit, ChangeHash};
use bytes::{BufMut as _, Bytes, BytesMut};
use iroh::EndpointId;

use super::peers::Peer;
use crate::batch::{BATCH_KEY, BATCH_TTL, START_BYTES};
use crate::clock::now_ms;
use crate::frame::{Frame, FrameKind};
use crate::node::negotiate::initial_frame;
use crate::node::reconcile::Reconciled;
use crate::node::replica::Replica;
use crate::tombstone::Tombstone;

/// The reaction to a received frame.
#[derive(Debug)]
pub(super) enum Reaction {
    /// The peer expects no reply, or can't get one.
    Nothing,
    /// A reply about the same document.
    Frame(Frame),
    /// A reply on the request's own stream.
    Response(Frame),
    /// A batch of these documents.
    Documents(Vec<String>),
    /// No reply, but the tombstone is relayed to the other peers.
    PassOn(Tombstone),
}

impl Replica {
    /// Starts syncing a document with a peer. Returns the frame and the sync state to keep after sending, or
    /// `None` if the breaker, the limiter or the sync state prevents a sync.
    pub(super) fn begin(&mut self, id: &EndpointId, key: &str) -> Option<(Frame, State)> {
        let peer = self.peers.peer(id);
        if peer.breaker.is_open() || !peer.limiter.admit(key) {
            self.counts.dropped += 1;
            return None;
        }
        let mut state = peer.states.get(key).cloned().unwrap_or_default();
        let mode = self.collections.mode(key);
        let frame = self
            .documents
            .get_mut(key)
            .and_then(|document| initial_frame(key, document, &mut state, mode));
        if frame.is_none() {
            // Having nothing to send counts as a failure, so peers that don't reply open the breaker.
            peer.breaker.failed();
        }
        Some((frame?, state))
    }

    /// Records whether the frame from [`Replica::begin`] was sent.
    pub(super) fn begun(&mut self, id: &EndpointId, key: &str, sent: Option<State>) {
        let peer = self.peers.peer(id);
        match sent {
            Some(state) => {
                peer.breaker.succeeded();
                peer.limiter.record_sent(key);
                peer.states.insert(key.to_owned(), state);
            }
            None => peer.breaker.failed(),
        }
    }

    /// Handles a frame, and returns the reaction.
    pub(super) fn take(&mut self, from: &EndpointId, frame: &Frame) -> Reaction {
        match frame.kind {
            FrameKind::DeltaSync => {
                return self.take_message(from, frame).map_or(Reaction::Nothing, Reaction::Frame);
            }
            FrameKind::StateSnapshot => self.take_snapshot(frame),
            FrameKind::Tombstone => match Tombstone::decode(&frame.payload) {
                Ok(tombstone) if self.store_tombstone(tombstone.clone()) => {
                    return Reaction::PassOn(tombstone);
                }
                Ok(_) => {}
                Err(error) => self.malformed(&frame.key, &error),
            },
            FrameKind::TombstoneBatch => match Tombstone::decode_batch(&frame.payload) {
                Ok(tombstones) => tombstones.into_iter().for_each(|tombstone| {
                    self.store_tombstone(tombstone);
                }),
                Err(error) => self.malformed(&frame.key, &error),
            },
            FrameKind::NegentropyInit => match self.reconcile(frame) {
                Some(Reconciled::Response(response)) => return Reaction::Response(response),
                Some(Reconciled::Documents(keys)) => return Reaction::Documents(keys),
                None => {}
            },
            FrameKind::NegentropyResponse | FrameKind::TombstoneAck => {}
            FrameKind::WindowedHistory | FrameKind::NegentropyRequest | FrameKind::SyncBatch => {
                self.counts.malformed += 1;
            }
        }
        Reaction::Nothing
    }

    /// Applies a sync message and returns the reply. The document is stored even if nothing changed.
    fn take_message(&mut self, from: &EndpointId, frame: &Frame) -> Option<Frame> {
        let key = &frame.key;
        if self.is_deleted(key) {
            return None;
        }
        let message = match Message::decode(&frame.payload) {
            Ok(message) => message,
            Err(error) => {
                self.malformed(key, &error);
                return None;
            }
        };
        let their_heads = message.heads.clone();
        let document = self.documents.entry(key.clone()).or_default();
        let Peer { states, .. } = self.peers.peer(from);
        let state = states.entry(key.clone()).or_default();
        let received = document.sync().receive_sync_message(state, message);
        if let Err(error) = received {
            // peat-mesh stores a new document only after the message was applied.
            if document.get_heads().is_empty() {
                self.documents.remove(key);
            }
            self.malformed(key, &error);
            return None;
        }
        let reply = document.sync().generate_sync_message(state);
        if reply.is_none() {
            // Both sides are in sync. Everything but the shared heads is reset.
            let shared_heads = std::mem::take(&mut state.shared_heads);
            *state = State { shared_heads, ..State::new() };
        }
        self.acknowledge(*from, key, &their_heads);
        self.counts.stored += 1;
        self.stored(key, false);
        let payload = Bytes::from(reply?.encode());
        Some(Frame { key: key.clone(), kind: FrameKind::DeltaSync, payload })
    }

    /// Applies a snapshot. If the document was deleted, this restores it.
    fn take_snapshot(&mut self, frame: &Frame) {
        let key = &frame.key;
        let merged = AutoCommit::load(&frame.payload).and_then(|mut snapshot| {
            self.documents.entry(key.clone()).or_default().merge(&mut snapshot)
        });
        match merged {
            Ok(_) => {
                self.counts.stored += 1;
                self.stored(key, false);
            }
            Err(error) => self.malformed(key, &error),
        }
    }

    /// Returns frames that start syncing these documents with any peer.
    pub(super) fn fresh_frames<'a>(
        &mut self,
        keys: impl IntoIterator<Item = &'a String>,
    ) -> Vec<Frame> {
        let frame = |key: &String| {
            let mode = self.collections.mode(key);
            initial_frame(key, self.documents.get_mut(key)?, &mut State::new(), mode)
        };
        keys.into_iter().filter_map(frame).collect()
    }

    /// Returns these documents in one batch of unbounded size, and resets their sync states for all peers. Returns
    /// `None` if there are none or the breaker is open.
    pub(super) fn batch_for(&mut self, to: &EndpointId, keys: &[String]) -> Option<[Bytes; 2]> {
        if keys.is_empty() || self.peers.peer(to).breaker.is_open() {
            return None;
        }
        keys.iter().for_each(|key| self.peers.forget_document(key));
        Some(batch(&self.fresh_frames(keys)))
    }

    /// Records whether the batch from [`Replica::batch_for`] was sent. If so, a write in the next 100 ms isn't pushed.
    pub(super) fn batched(&mut self, to: &EndpointId, keys: &[String], is_sent: bool) {
        let peer = self.peers.peer(to);
        if !is_sent {
            return peer.breaker.failed();
        }
        peer.breaker.succeeded();
        keys.iter().for_each(|key| peer.limiter.record_sent(key));
    }

    /// Returns a document's heads, which are empty if the device doesn't have it.
    pub(super) fn heads_of(&mut self, key: &str) -> Vec<ChangeHash> {
        self.documents.get_mut(key).map(AutoCommit::get_heads).unwrap_or_default()
    }
}

/// Returns a batch's wire form: the header and the entries. The batch may exceed our own limit on
/// frames.
pub(super) fn batch(frames: &[Frame]) -> [Bytes; 2] {
    let mut entries = BytesMut::new();
    let mut count = 0;
    for frame in frames {
        // A document that is too large for a frame is skipped.
        count += u32::from(frame.encode_into(&mut entries).is_ok());
    }
    let length = u32::try_from(START_BYTES + entries.len()).unwrap_or(u32::MAX);
    let mut start = BytesMut::new();
    start.put_u16(u16::try_from(BATCH_KEY.len()).expect("it is short"));
    start.put_slice(BATCH_KEY.as_bytes());
    start.put_u8(FrameKind::SyncBatch.byte());
    start.put_u32(length);
    start.put_u64(0);
    start.put_u64(now_ms());
    start.put_u8(BATCH_TTL);
    start.put_u32(count);
    [start.freeze(), entries.freeze()]
}
