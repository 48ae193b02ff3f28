//! The replica's state of one link: sync states and pending sends.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use automerge::sync::State;
use iroh::EndpointId;
use tokio::sync::Notify;

use super::Pacing;
use super::limiter::Limiter;
use crate::frame::Frame;

/// Maximum number of prebuilt frames (tombstones, batches) queued for a peer. Further frames are dropped, and
/// the next poll resends their content.
const FRAMES_MAX: usize = 1000;

/// A pending send. A document is queued by key, and its frame is built just before sending.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(super) enum Outgoing {
    /// Send the document's state or heads.
    Initiate(String),
    /// Reply to the peer's latest sync messages about the document.
    Reply(String),
}

/// The sync states and the outgoing queue of one link.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) peer: EndpointId,
    pub(super) states: HashMap<String, State>,
    pub(super) wake: Arc<Notify>,
    limiter: Limiter,
    /// Deduplicated, so there are at most two entries per document.
    outgoing: VecDeque<Outgoing>,
    queued: HashSet<Outgoing>,
    frames: VecDeque<Frame>,
}

/// What a session sends next.
pub(super) enum Next {
    Frame(Frame),
    Document(Outgoing),
}

impl Session {
    pub(super) fn new(peer: EndpointId, pacing: Pacing) -> Self {
        Self {
            peer,
            states: HashMap::new(),
            wake: Arc::new(Notify::new()),
            limiter: Limiter::new(pacing),
            outgoing: VecDeque::new(),
            queued: HashSet::new(),
            frames: VecDeque::new(),
        }
    }

    /// Queues a locally initiated sync. Returns `false` if the rate limiter drops it.
    pub(super) fn initiate(&mut self, key: &str) -> bool {
        let admitted = self.limiter.admit(key);
        if admitted {
            self.limiter.record_sent(key);
        }
        if admitted {
            self.queue(Outgoing::Initiate(key.to_owned()));
        }
        admitted
    }

    /// Queues a reply. Replies are not rate-limited.
    pub(super) fn reply(&mut self, key: &str) {
        self.queue(Outgoing::Reply(key.to_owned()));
    }

    /// Whether a reply about a document is queued.
    pub(super) fn has_queued_reply(&self, key: &str) -> bool {
        self.queued.contains(&Outgoing::Reply(key.to_owned()))
    }

    /// Queues a frame. Returns `false` if the queue is full.
    pub(super) fn push(&mut self, frame: Frame) -> bool {
        if self.frames.len() >= FRAMES_MAX {
            return false;
        }
        self.frames.push_back(frame);
        self.wake.notify_one();
        true
    }

    /// Dequeues the next item to send.
    pub(super) fn next(&mut self) -> Option<Next> {
        if let Some(frame) = self.frames.pop_front() {
            return Some(Next::Frame(frame));
        }
        let outgoing = self.outgoing.pop_front()?;
        self.queued.remove(&outgoing);
        Some(Next::Document(outgoing))
    }

    fn queue(&mut self, outgoing: Outgoing) {
        if self.queued.insert(outgoing.clone()) {
            self.outgoing.push_back(outgoing);
            self.wake.notify_one();
        }
    }
}
