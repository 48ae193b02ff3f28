//! Handles received frames, and builds frames from the device's documents.

use std::error::Error;

use automerge::AutoCommit;
use automerge::sync::{Message, State, SyncDoc as _};
use bytes::Bytes;
use iroh::EndpointId;

use super::collections::SyncMode;
use super::document::take_snapshot;
use super::frame_bytes;
use super::reconcile::Reconciled;
use super::replica::{Replica, SessionId};
use super::session::{Next, Outgoing};
use crate::batch::{BATCH_ENTRIES_MAX, BATCH_TTL, SyncBatch};
use crate::clock::now_ms;
use crate::frame::{FRAME_BYTES_MAX, Frame, FrameKind};
use crate::tombstone::Tombstone;

/// A batch's overhead in bytes, rounded up.
const BATCH_FIXED_BYTES: usize = 64;

impl Replica {
    /// Handles a frame from a peer.
    pub(super) fn receive(&mut self, from: SessionId, frame: Frame) {
        if frame.kind == FrameKind::SyncBatch {
            match SyncBatch::decode(&frame.payload) {
                Ok(batch) => batch.entries.into_iter().for_each(|entry| {
                    // Released peat-mesh versions skip entries that don't belong in a batch.
                    if matches!(
                        entry.kind,
                        FrameKind::DeltaSync | FrameKind::StateSnapshot | FrameKind::Tombstone
                    ) {
                        self.receive_one(from, entry);
                    }
                }),
                Err(error) => self.malformed(&frame.key, &error),
            }
        } else {
            self.receive_one(from, frame);
        }
    }

    fn receive_one(&mut self, from: SessionId, frame: Frame) {
        let Some(peer) = self.sessions.get(&from).map(|session| session.peer) else { return };
        match frame.kind {
            FrameKind::DeltaSync => self.receive_delta(from, peer, &frame),
            FrameKind::StateSnapshot => self.receive_snapshot(from, &frame),
            FrameKind::Tombstone => match Tombstone::decode(&frame.payload) {
                Ok(tombstone) => {
                    if self.store_tombstone(tombstone.clone()) {
                        self.propagate_tombstone(&tombstone, Some(from));
                    }
                }
                Err(error) => self.malformed(&frame.key, &error),
            },
            FrameKind::TombstoneBatch => match Tombstone::decode_batch(&frame.payload) {
                // Batches are not relayed, because every device sends its own.
                Ok(tombstones) => tombstones.into_iter().for_each(|tombstone| {
                    self.store_tombstone(tombstone);
                }),
                Err(error) => self.malformed(&frame.key, &error),
            },
            FrameKind::NegentropyInit => {
                let frames = match self.reconcile(&frame) {
                    Some(Reconciled::Documents(keys)) => self.batches(from, &keys),
                    Some(Reconciled::Response(response)) => vec![response],
                    None => return,
                };
                let Some(session) = self.sessions.get_mut(&from) else { return };
                for frame in frames {
                    self.counts.dropped += u64::from(!session.push(frame));
                }
            }
            FrameKind::NegentropyResponse
            | FrameKind::NegentropyRequest
            | FrameKind::TombstoneAck
            | FrameKind::WindowedHistory
            | FrameKind::SyncBatch => {}
        }
    }

    fn receive_delta(&mut self, from: SessionId, peer: EndpointId, frame: &Frame) {
        let key = &frame.key;
        if self.is_deleted(key) {
            return;
        }
        let message = match Message::decode(&frame.payload) {
            Ok(message) => message,
            Err(error) => return self.malformed(key, &error),
        };
        let their_heads = message.heads.clone();
        let Some(session) = self.sessions.get_mut(&from) else { return };
        let document = self.documents.entry(key.clone()).or_default();
        let before = document.get_heads();
        let state = session.states.entry(key.clone()).or_default();
        let received = document.sync().receive_sync_message(state, message);
        if let Err(error) = received {
            if document.get_heads().is_empty() {
                self.documents.remove(key);
            }
            return self.malformed(key, &error);
        }
        let changed = document.get_heads() != before;
        session.reply(key);
        self.acknowledge(peer, key, &their_heads);
        if changed {
            self.counts.stored += 1;
            self.stored(key, false);
            self.propagate(key, Some(from));
        }
    }

    fn receive_snapshot(&mut self, from: SessionId, frame: &Frame) {
        let key = &frame.key;
        if self.is_deleted(key) {
            return;
        }
        let snapshot = match AutoCommit::load(&frame.payload) {
            Ok(snapshot) => snapshot,
            Err(error) => return self.malformed(key, &error),
        };
        let document = self.documents.entry(key.clone()).or_default();
        let before = document.get_heads();
        if let Err(error) = take_snapshot(document, snapshot) {
            return self.malformed(key, &error);
        }
        if document.get_heads() != before {
            self.counts.stored += 1;
            self.stored(key, false);
            self.propagate(key, Some(from));
        }
    }

    /// Returns these documents in as few batches as possible, which bypass the rate limiter. As in released peat-mesh
    /// versions, this resets their sync states for all peers.
    fn batches(&mut self, to: SessionId, keys: &[String]) -> Vec<Frame> {
        for session in self.sessions.values_mut() {
            keys.iter().for_each(|key| drop(session.states.remove(key)));
        }
        let Some(session) = self.sessions.get_mut(&to) else { return Vec::new() };
        let mut batches = vec![Vec::new()];
        let mut batch_bytes = BATCH_FIXED_BYTES;
        for key in keys {
            let Some(document) = self.documents.get_mut(key) else { continue };
            let state = session.states.entry(key.clone()).or_default();
            let Some(entry) = initial_frame(key, document, state, self.collections.mode(key))
            else {
                continue;
            };
            let entry_bytes = frame_bytes(&entry);
            let entries = batches.last().map_or(0, Vec::len);
            if batch_bytes + entry_bytes > FRAME_BYTES_MAX || entries == BATCH_ENTRIES_MAX {
                batches.push(Vec::new());
                batch_bytes = BATCH_FIXED_BYTES;
            }
            batch_bytes += entry_bytes;
            if let Some(batch) = batches.last_mut() {
                batch.push(entry);
            }
        }
        let batches = batches.into_iter().filter(|entries| !entries.is_empty());
        let frames = batches.map(|entries| batch(entries).into_frame());
        frames.filter_map(|frame| frame.inspect_err(|_| self.counts.dropped += 1).ok()).collect()
    }

    /// Returns the next frame for a peer, or `None` if there is nothing to send.
    pub(super) fn next_frame(&mut self, id: SessionId) -> Option<Frame> {
        loop {
            let session = self.sessions.get_mut(&id)?;
            let frame = match session.next()? {
                Next::Frame(frame) => Some(frame),
                Next::Document(outgoing) => self.document_frame(id, &outgoing),
            };
            if let Some(frame) = frame {
                return Some(self.wrap(frame));
            }
        }
    }

    fn document_frame(&mut self, id: SessionId, outgoing: &Outgoing) -> Option<Frame> {
        let (key, mode) = match outgoing {
            Outgoing::Initiate(key) => (key, self.collections.mode(key)),
            // A peer that sends sync messages gets sync messages, whatever the collection's mode.
            Outgoing::Reply(key) => (key, SyncMode::FullHistory),
        };
        let state = self.sessions.get_mut(&id)?.states.entry(key.clone()).or_default();
        let document = self.documents.get_mut(key)?;
        let frame = initial_frame(key, document, state, mode);
        // Automerge would repeat a reset message at every poll, until the peer sends another summary.
        state.their_have.take_if(|summaries| {
            let mut last_sync = summaries.iter().flat_map(|summary| &summary.last_sync);
            last_sync.any(|hash| document.get_change_meta_by_hash(hash).is_none())
        });
        frame
    }

    /// Wraps a document's frame in its own batch, if configured.
    fn wrap(&self, frame: Frame) -> Frame {
        let is_wrapped =
            self.batched && matches!(frame.kind, FrameKind::DeltaSync | FrameKind::StateSnapshot);
        if !is_wrapped {
            return frame;
        }
        batch(vec![frame.clone()]).into_frame().unwrap_or(frame)
    }

    pub(super) fn malformed(&mut self, key: &str, error: &(dyn Error + 'static)) {
        self.counts.malformed += 1;
        tracing::warn!(key, error, "failed to decode data from a peer");
    }
}

/// Returns the next frame about a document, or `None` if the peer is up to date.
pub(super) fn initial_frame(
    key: &str,
    document: &mut AutoCommit,
    state: &mut State,
    mode: SyncMode,
) -> Option<Frame> {
    let (kind, payload) = match mode {
        SyncMode::LatestOnly => (FrameKind::StateSnapshot, document.save()),
        SyncMode::FullHistory => {
            (FrameKind::DeltaSync, document.sync().generate_sync_message(state)?.encode())
        }
    };
    Some(Frame { key: key.to_owned(), kind, payload: Bytes::from(payload) })
}

fn batch(entries: Vec<Frame>) -> SyncBatch {
    SyncBatch { batch_id: 0, created_at_ms: now_ms(), ttl: BATCH_TTL, entries }
}
