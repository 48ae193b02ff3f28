//! A simulated device, independent of its transport: documents, and the queue of those that need a message.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use automerge::ChangeHash;
use automerge::sync::Message;
use tokio::sync::Notify;

use super::document::Document;
use super::ledger::Ledger;

/// Maximum number of documents that a device offers again in one poll, as in peat-mesh.
const OFFERS_MAX: usize = 100;

/// How a device sends a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SyncStyle {
    /// The device keeps its sync state, so a change takes two messages.
    KeepsState,
    /// A write discards the sync state, as in peat-mesh. The peer must then request each change, so a change takes
    /// four messages.
    ResetsState,
    /// The device sends the whole saved document, which gets no reply.
    SendsHistory,
    /// The same, but each write starts a new history, as in a latest-only collection of peat-node.
    SendsLatest,
}

/// The totals of the messages that a device has sent for its writes.
#[derive(Clone, Copy, Default)]
pub(super) struct Sent {
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

/// How a device syncs.
#[derive(Clone, Copy)]
pub(super) struct Behavior {
    pub(super) style: SyncStyle,
    /// Whether a change counts as arrived when the peer acknowledges it, because the peer has no sink.
    pub(super) arrives_on_ack: bool,
}

/// A device with one peer.
pub(super) struct Device {
    behavior: Behavior,
    ledger: Ledger,
    state: Mutex<State>,
    wake: Notify,
    has_peer: AtomicBool,
}

#[derive(Default)]
struct State {
    documents: Vec<Document>,
    /// The indexes of the documents that may have a message to send.
    queued: BTreeSet<usize>,
    sent: Sent,
}

impl Device {
    /// Returns a device without documents.
    pub(super) fn new(behavior: Behavior, ledger: Ledger) -> Arc<Self> {
        let (state, wake, has_peer) = Default::default();
        Arc::new(Self { behavior, ledger, state, wake, has_peer })
    }

    /// Adds a document whose updates also have the device's time.
    pub(super) fn add_timed_document(&self) {
        self.lock().documents.push(Document::timed());
    }

    /// Updates a document, which is created if `index` is the number of documents.
    pub(super) fn write(&self, index: usize, due: Instant) {
        self.write_many(index, 1, due);
    }

    /// Like [`Device::write`], for `count` updates that are sent together.
    pub(super) fn write_many(&self, index: usize, count: usize, due: Instant) {
        let mut state = self.lock();
        if index == state.documents.len() {
            state.documents.push(Document::default());
        }
        let document = &mut state.documents[index];
        let is_latest_only = self.behavior.style == SyncStyle::SendsLatest;
        let write = if is_latest_only { Document::replace } else { Document::update };
        (0..count).for_each(|_| self.ledger.record_write(write(document), due));
        if self.behavior.style == SyncStyle::ResetsState {
            document.reset_sync();
        }
        state.queued.insert(index);
        self.wake.notify_one();
    }

    /// Handles a sync message. Messages about unknown documents are ignored.
    pub(super) fn receive(&self, index: usize, message: Message) {
        let mut state = self.lock();
        let Some(document) = state.documents.get_mut(index) else { return };
        let acknowledged = document.receive(message);
        if self.behavior.arrives_on_ack {
            acknowledged.iter().for_each(|hash| self.ledger.record_arrival(hash));
        }
        state.queued.insert(index);
        self.wake.notify_one();
    }

    /// Waits for the next sync message, and returns it encoded, with its document's index. Cancel-safe.
    pub(super) async fn next_message(&self) -> (usize, Vec<u8>) {
        loop {
            if let Some(next) = self.dequeue() {
                return next;
            }
            self.wake.notified().await;
        }
    }

    fn dequeue(&self) -> Option<(usize, Vec<u8>)> {
        let mut state = self.lock();
        loop {
            let index = state.queued.pop_first()?;
            if let Some(message) = self.generate(&mut state.documents[index]) {
                state.sent.messages += 1;
                state.sent.bytes += message.len();
                return Some((index, message));
            }
        }
    }

    fn generate(&self, document: &mut Document) -> Option<Vec<u8>> {
        if self.sends_history() {
            document.save()
        } else {
            document.generate().map(Message::encode)
        }
    }

    /// Whether the device's messages are saved documents instead of sync messages.
    pub(super) fn sends_history(&self) -> bool {
        matches!(self.behavior.style, SyncStyle::SendsHistory | SyncStyle::SendsLatest)
    }

    /// Returns the totals of [`Device::next_message`].
    pub(super) fn sent(&self) -> Sent {
        self.lock().sent
    }

    /// Returns the hash of a document's latest change.
    pub(super) fn head(&self, index: usize) -> Option<ChangeHash> {
        self.lock().documents.get(index)?.head()
    }

    /// Starts over with a new connection.
    pub(super) fn record_connection(&self) {
        self.lock().documents.iter_mut().for_each(Document::reset_sync);
        self.has_peer.store(true, Ordering::Relaxed);
        self.offer_unacknowledged();
    }

    /// Whether the device has had a connection.
    pub(super) fn has_peer(&self) -> bool {
        self.has_peer.load(Ordering::Relaxed)
    }

    /// Restarts the exchanges that haven't finished, in case a message was lost.
    pub(super) fn offer_unacknowledged(&self) {
        let State { documents, queued, .. } = &mut *self.lock();
        let all = documents.iter_mut().enumerate();
        for (index, document) in all.filter(|(_, one)| !one.is_acknowledged()).take(OFFERS_MAX) {
            document.reset_sync();
            queued.insert(index);
            self.wake.notify_one();
        }
    }

    /// Restarts every exchange, and returns the first message of each, in the order of the documents.
    pub(super) fn offer_all(&self) -> Vec<Vec<u8>> {
        let offer = |document: &mut Document| {
            document.reset_sync();
            self.generate(document).expect("a new exchange starts with a message")
        };
        self.lock().documents.iter_mut().map(offer).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
