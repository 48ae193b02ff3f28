//! The outgoing queue for one device. Holds only the newest reply for each document.
//!
//! Reading from the device never blocks on this queue. Released peat-mesh versions respond to a reply on a
//! stream of their own, and keep the gateway's stream open until that succeeds. If the gateway stopped reading
//! because its queue was full, both sides would deadlock. The queue is therefore sized for every document of
//! a large mesh. Replies that don't fit are dropped, and their documents are requested again later.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::ids::DocumentKey;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::reply::Urgency;

/// Maximum number of documents with a queued reply. Further replies are dropped.
pub(crate) const REPLIES_MAX: usize = 200_000;
/// Maximum total size of queued replies, including document keys. Further replies are dropped.
const REPLY_BYTES_MAX: usize = 64 << 20;
/// Maximum number of optional acks (`Urgency::Optional`) in the initial burst. Later ones are paced.
const OPTIONAL_ACK_BURST: u32 = 32;
/// Interval between optional acks after the initial burst. Each makes a device store the document and push it
/// again, and most of its 100 pushes per second must remain available for real writes. A polling device offers
/// 100 documents every 5 s.
const OPTIONAL_ACK_INTERVAL: Duration = Duration::from_millis(25);
/// Maximum number of queued optional acks. Beyond it, the oldest is dropped: it would arrive too late for a
/// polling device, and other devices don't need it.
const OPTIONAL_ACKS_MAX: usize = 200;
/// Queue length at which optional acks wait so long that the observation no longer recognizes their echoes.
/// Devices offer whatever they store, so each ack would then cause another.
const OPTIONAL_ACKS_CONGESTED: usize = 40;
/// Time after an optional ack during which an offer of the same document is treated as its echo.
const ECHO_WINDOW: Duration = Duration::from_millis(500);

/// The queue of frames for one device, with a single reader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Outbox {
    inner: Arc<Inner>,
}

struct Inner {
    queue: Mutex<Queue>,
    filled: Notify,
}

struct Queue {
    /// Frames that are sent before any reply.
    requests: VecDeque<Frame>,
    replies: HashMap<DocumentKey, (Bytes, Urgency)>,
    bytes: usize,
    /// Documents with urgent replies, in order. An entry is stale if its reply is gone or has changed urgency.
    urgent: VecDeque<DocumentKey>,
    optional_acks: VecDeque<DocumentKey>,
    /// Optional acks that were sent from a congested queue, oldest first.
    echoing: VecDeque<(DocumentKey, Instant)>,
    burst_remaining: u32,
    next_optional_ack: Instant,
    has_dropped_replies: bool,
    /// The number of frames dequeued so far.
    taken: u64,
}

impl Default for Outbox {
    fn default() -> Self {
        let queue = Queue {
            requests: VecDeque::new(),
            replies: HashMap::new(),
            bytes: 0,
            urgent: VecDeque::new(),
            optional_acks: VecDeque::new(),
            echoing: VecDeque::new(),
            burst_remaining: OPTIONAL_ACK_BURST,
            next_optional_ack: Instant::now(),
            has_dropped_replies: false,
            taken: 0,
        };
        Self { inner: Arc::new(Inner { queue: Mutex::new(queue), filled: Notify::new() }) }
    }
}

impl Outbox {
    /// Queues a frame ahead of all replies.
    pub(crate) fn request(&self, frame: Frame) {
        self.queue().requests.push_back(frame);
        self.inner.filled.notify_one();
    }

    /// Whether frames from [`Outbox::request`] are still queued.
    pub(crate) fn has_requests(&self) -> bool {
        !self.queue().requests.is_empty()
    }

    /// Queues a document's reply. It replaces any queued reply for the same document, and the higher urgency
    /// applies.
    pub(crate) fn reply(&self, document: DocumentKey, payload: Bytes, urgency: Urgency) {
        let mut queue = self.queue();
        let is_echo = |(sent, at): &(_, Instant)| *sent == document && at.elapsed() < ECHO_WINDOW;
        if urgency == Urgency::Optional && queue.echoing.iter().any(is_echo) {
            return;
        }
        let bytes = payload.len() + document.as_str().len();
        let before = queue.remove(&document);
        let urgency = before.map_or(urgency, |before| before.min(urgency));
        if queue.replies.len() >= REPLIES_MAX || queue.bytes + bytes > REPLY_BYTES_MAX {
            queue.has_dropped_replies = true;
            return;
        }
        // A reply whose urgency is unchanged keeps its position in the queue.
        if before != Some(urgency) {
            let order = match urgency {
                Urgency::Urgent => &mut queue.urgent,
                Urgency::Optional => &mut queue.optional_acks,
            };
            order.push_back(document.clone());
        }
        queue.bytes += bytes;
        queue.replies.insert(document, (payload, urgency));
        if queue.optional_acks.len() > OPTIONAL_ACKS_MAX
            && let Some(oldest) = queue.optional_acks.pop_front()
        {
            queue.take(oldest, Urgency::Optional);
        }
        drop(queue);
        self.inner.filled.notify_one();
    }

    /// Waits for the next frame. Only one task may call this at a time. Cancel-safe.
    pub(crate) async fn pop(&self) -> Frame {
        loop {
            let next = self.queue().next(Instant::now());
            match next {
                Next::Frame(frame) => {
                    self.queue().taken += 1;
                    return frame;
                }
                Next::Nothing => self.inner.filled.notified().await,
                // Wake when the optional ack is due, or earlier for a new frame.
                Next::Later(at) => drop(timeout_at(at, self.inner.filled.notified()).await),
            }
        }
    }

    /// Returns roughly how many documents wait for an urgent reply.
    pub(crate) fn urgent_replies(&self) -> u64 {
        let queue = self.queue();
        queue.urgent.len().min(queue.replies.len()) as u64
    }

    /// Returns the number of frames dequeued so far.
    pub(crate) fn taken(&self) -> u64 {
        self.queue().taken
    }

    /// Returns whether replies were dropped and the queue has since drained, so that their documents can be
    /// requested again. Resets the flag if so.
    pub(crate) fn take_dropped_replies(&self) -> bool {
        let mut queue = self.queue();
        // This is called every round, so the tables don't keep the size of a past backlog.
        let (replies, urgent) = (queue.replies.len(), queue.urgent.len());
        queue.replies.shrink_to(2 * replies);
        queue.urgent.shrink_to(2 * urgent);
        queue.urgent.is_empty() && std::mem::take(&mut queue.has_dropped_replies)
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.inner.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

enum Next {
    Frame(Frame),
    /// Only an optional ack is queued, and it is due at this time.
    Later(Instant),
    Nothing,
}

impl Queue {
    fn next(&mut self, now: Instant) -> Next {
        if let Some(request) = self.requests.pop_front() {
            return Next::Frame(request);
        }
        while let Some(document) = self.urgent.pop_front() {
            if let Some(frame) = self.take(document, Urgency::Urgent) {
                return Next::Frame(frame);
            }
        }
        while let Some(document) = self.optional_acks.pop_front() {
            if self.burst_remaining == 0 && now < self.next_optional_ack {
                self.optional_acks.push_front(document);
                return Next::Later(self.next_optional_ack);
            }
            if let Some(frame) = self.take(document.clone(), Urgency::Optional) {
                self.echoing.retain(|(_, at)| now - *at < ECHO_WINDOW);
                if self.optional_acks.len() >= OPTIONAL_ACKS_CONGESTED {
                    self.echoing.push_back((document, now));
                }
                self.burst_remaining = self.burst_remaining.saturating_sub(1);
                self.next_optional_ack = now + OPTIONAL_ACK_INTERVAL;
                return Next::Frame(frame);
            }
        }
        Next::Nothing
    }

    /// Removes a document's reply, unless its urgency has changed and it is in the other queue.
    fn take(&mut self, document: DocumentKey, urgency: Urgency) -> Option<Frame> {
        let (_, present) = self.replies.get(&document)?;
        if *present != urgency {
            return None;
        }
        let (payload, _) = self.replies.remove(&document)?;
        self.bytes -= payload.len() + document.as_str().len();
        Some(Frame { key: document.as_str().to_owned(), kind: FrameKind::DeltaSync, payload })
    }

    fn remove(&mut self, document: &DocumentKey) -> Option<Urgency> {
        let (payload, urgency) = self.replies.remove(document)?;
        self.bytes -= payload.len() + document.as_str().len();
        Some(urgency)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    fn pop(outbox: &Outbox) -> Option<(String, Bytes)> {
        outbox.pop().now_or_never().map(|frame| (frame.key, frame.payload))
    }

    #[test]
    fn only_the_newest_reply_per_document_is_queued() {
        let outbox = Outbox::default();
        outbox.reply(key(1), "old".into(), Urgency::Optional);
        outbox.reply(key(2), "other".into(), Urgency::Urgent);
        outbox.reply(key(1), "new".into(), Urgency::Urgent);
        assert_eq!(pop(&outbox), Some(("docs:2".into(), "other".into())));
        assert_eq!(pop(&outbox), Some(("docs:1".into(), "new".into())));
        assert_eq!(pop(&outbox), None);
    }

    #[test]
    fn overflow_is_dropped_and_reported_once_the_queue_drains() {
        let outbox = Outbox::default();
        for number in 0..=REPLIES_MAX {
            outbox.reply(key(number), Bytes::new(), Urgency::Urgent);
        }
        assert!(!outbox.take_dropped_replies(), "the queue has no room for more replies yet");
        for number in 0..REPLIES_MAX {
            assert_eq!(pop(&outbox).unwrap().0, format!("docs:{number}"));
        }
        assert_eq!(pop(&outbox), None);
        assert!(outbox.take_dropped_replies());
        assert!(!outbox.take_dropped_replies());
    }

    #[tokio::test(start_paused = true)]
    async fn echo_of_an_optional_ack_from_a_congested_queue_is_not_acked() {
        let outbox = Outbox::default();
        (0..200).for_each(|number| outbox.reply(key(number), Bytes::new(), Urgency::Optional));
        for number in 0..100 {
            assert_eq!(outbox.pop().await.key, key(number).as_str());
            outbox.reply(key(number), Bytes::new(), Urgency::Optional);
        }
        assert_eq!(outbox.queue().replies.len(), 100);
    }

    #[test]
    fn oldest_optional_acks_are_dropped_but_urgent_replies_are_kept() {
        let outbox = Outbox::default();
        outbox.reply(key(0), Bytes::new(), Urgency::Optional);
        outbox.reply(key(0), Bytes::new(), Urgency::Urgent);
        (1..=1000).for_each(|number| outbox.reply(key(number), Bytes::new(), Urgency::Optional));
        assert_eq!(pop(&outbox).unwrap().0, key(0).as_str());
        assert_eq!(pop(&outbox).unwrap().0, key(1001 - OPTIONAL_ACKS_MAX).as_str());
    }

    #[tokio::test(start_paused = true)]
    async fn optional_acks_are_sent_last_and_paced() {
        let outbox = Outbox::default();
        let optional_acks = OPTIONAL_ACK_BURST as usize + 2;
        for number in 0..optional_acks {
            outbox.reply(key(number), Bytes::new(), Urgency::Optional);
        }
        outbox.reply(key(99), Bytes::new(), Urgency::Urgent);
        assert_eq!(outbox.pop().await.key, "docs:99");
        let started = Instant::now();
        for _ in 0..optional_acks {
            outbox.pop().await;
        }
        assert_eq!(started.elapsed(), 2 * OPTIONAL_ACK_INTERVAL);
    }

    #[test]
    fn only_queued_urgent_replies_count_as_a_backlog() {
        let outbox = Outbox::default();
        outbox.reply(key(9), Bytes::new(), Urgency::Optional);
        for number in [0, 1, 1] {
            outbox.reply(key(number), Bytes::new(), Urgency::Urgent);
        }
        assert_eq!(outbox.urgent_replies(), 2);
        pop(&outbox).unwrap();
        assert_eq!(outbox.urgent_replies(), 1);
    }
}
