//! The outgoing queue for one device. Holds only the newest reply for each document.
//!
//! Reading from the device never blocks on this queue. Released peat-mesh versions respond to a reply on a
//! stream of their own, and keep the gateway's stream open until that succeeds. If the gateway stopped reading
//! because its queue was full, both sides would deadlock. The queue is therefore sized for every document of
//! a large mesh. Replies that don't fit are dropped, and their documents are requested again later.
//!
//! Replies leave in order of urgency. On a slow link, all but those for live writes wait until the link has room,
//! because their responses would queue up in front of the device's next write.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::ids::DocumentKey;
use tokio::sync::{Notify, watch};
use tokio::time::sleep_until;

use crate::device::Pace;
use crate::reply::{ACK_DELAY, Urgency};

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
/// Time after an optional ack during which an offer of the same document is treated as its echo, besides two round
/// trips.
const ECHO_WINDOW: Duration = Duration::from_millis(500);

/// The progress of an [`Outbox`].
pub(crate) struct OutboxCounts {
    /// The number of queued replies that aren't optional.
    pub queued_replies: u64,
    /// The number of frames dequeued so far.
    pub frames_sent: u64,
}

/// The queue of frames for one device, with a single reader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Outbox {
    inner: Arc<Inner>,
}

struct Inner {
    queue: Mutex<Queue>,
    filled: Notify,
}

/// An acknowledgment that waits for the document's next reply to replace it.
struct DeferredAck {
    frame: Frame,
    due_at: Instant,
}

struct Queue {
    /// Frames that are sent before any reply.
    requests: VecDeque<Frame>,
    replies: HashMap<DocumentKey, (Bytes, Urgency)>,
    bytes: usize,
    /// The documents for each urgency, in order. An entry is stale if its reply is gone or has changed urgency.
    orders: [VecDeque<DocumentKey>; Urgency::Optional as usize + 1],
    /// The number of replies that aren't optional.
    required: u64,
    /// Only one, because a poll counts each unacknowledged document as a failure, and five open a circuit breaker.
    deferred: Option<DeferredAck>,
    pace: Pace,
    /// Optional acks that were sent from a congested queue, oldest first.
    echoing: VecDeque<(DocumentKey, Instant)>,
    burst_remaining: u32,
    next_optional_ack: Option<Instant>,
    /// The number of frames dequeued so far.
    taken: u64,
}

impl Default for Outbox {
    fn default() -> Self {
        let queue = Queue {
            requests: VecDeque::new(),
            replies: HashMap::new(),
            bytes: 0,
            orders: Default::default(),
            required: 0,
            deferred: None,
            pace: Pace::UNLIMITED,
            echoing: VecDeque::new(),
            burst_remaining: OPTIONAL_ACK_BURST,
            next_optional_ack: None,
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
    pub(crate) fn reply(
        &self,
        document: DocumentKey,
        payload: Bytes,
        mut urgency: Urgency,
        now: Instant,
    ) {
        let mut queue = self.queue();
        let is_deferrable = urgency == Urgency::Deferrable;
        if is_deferrable && queue.deferred.is_none() && !queue.replies.contains_key(&document) {
            let frame = sync_frame(&document, payload);
            queue.deferred = Some(DeferredAck { frame, due_at: now + ACK_DELAY });
            return self.inner.filled.notify_one();
        }
        let replaced = queue.deferred.take_if(|ack| ack.frame.key == document.as_str());
        if is_deferrable || replaced.is_some() {
            urgency = Urgency::Live;
        }
        let echo_window = queue.echo_window();
        let is_echo = |(sent, at): &(_, Instant)| *sent == document && now - *at < echo_window;
        if urgency == Urgency::Optional && queue.echoing.iter().any(is_echo) {
            return;
        }
        let bytes = payload.len() + document.as_str().len();
        let before = queue.remove(&document).map(|(_, urgency)| urgency);
        let urgency = before.map_or(urgency, |before| before.min(urgency));
        if queue.replies.len() >= REPLIES_MAX || queue.bytes + bytes > REPLY_BYTES_MAX {
            return;
        }
        // A reply whose urgency is unchanged keeps its position in the queue.
        if before != Some(urgency) {
            queue.order(urgency).push_back(document.clone());
        }
        queue.bytes += bytes;
        queue.required += u64::from(urgency != Urgency::Optional);
        queue.replies.insert(document, (payload, urgency));
        if queue.order(Urgency::Optional).len() > OPTIONAL_ACKS_MAX
            && let Some(oldest) = queue.order(Urgency::Optional).pop_front()
        {
            queue.take(oldest, Urgency::Optional);
        }
        drop(queue);
        self.inner.filled.notify_one();
    }

    /// Waits for the next frame that the link's `load` allows. Only one task may call this at a time. Cancel-safe.
    pub(crate) async fn pop(&self, load: &mut watch::Receiver<usize>) -> Frame {
        loop {
            let current = *load.borrow_and_update();
            let next = self.try_pop(current, tokio::time::Instant::now().into_std());
            let filled = self.inner.filled.notified();
            match next {
                Next::Frame(frame) => return frame,
                Next::Nothing => filled.await,
                Next::Blocked => {
                    tokio::select! { () = filled => {}, Ok(()) = load.changed() => {} }
                }
                Next::Later(at) => {
                    tokio::select! { () = filled => {}, () = sleep_until(at.into()) => {} }
                }
            }
        }
    }

    /// Takes the next frame that a link with this `load` allows, or returns what it waits for.
    pub(crate) fn try_pop(&self, load: usize, now: Instant) -> Next {
        let mut queue = self.queue();
        let ack_due_at = queue.deferred.as_ref().map(|ack| ack.due_at);
        let next = match (queue.next(load, now), ack_due_at) {
            (Next::Nothing, Some(due_at)) => Next::Later(due_at),
            (next, _) => next,
        };
        queue.taken += u64::from(matches!(next, Next::Frame(_)));
        next
    }

    /// Sets how fast replies leave. Called every round, so the tables don't keep the size of a past backlog.
    pub(crate) fn set_pace(&self, pace: Pace) {
        let mut queue = self.queue();
        queue.pace = pace;
        let replies = queue.replies.len();
        queue.replies.shrink_to(2 * replies);
        queue.orders.iter_mut().for_each(|order| order.shrink_to(2 * order.len()));
        if replies > 0 {
            self.inner.filled.notify_one();
        }
    }

    pub(crate) fn counts(&self) -> OutboxCounts {
        let queue = self.queue();
        OutboxCounts { queued_replies: queue.required, frames_sent: queue.taken }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.inner.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What an [`Outbox`] has for its link.
pub(crate) enum Next {
    Frame(Frame),
    /// Only an ack that can wait is queued, and it is due at this time.
    Later(Instant),
    /// The queued replies wait for the link to have room.
    Blocked,
    Nothing,
}

impl Queue {
    fn order(&mut self, urgency: Urgency) -> &mut VecDeque<DocumentKey> {
        &mut self.orders[urgency as usize]
    }

    fn echo_window(&self) -> Duration {
        ECHO_WINDOW + 2 * self.pace.round_trip
    }

    fn next(&mut self, load: usize, now: Instant) -> Next {
        if let Some(ack) = self.deferred.take_if(|ack| ack.due_at <= now) {
            return Next::Frame(ack.frame);
        }
        if let Some(request) = self.requests.pop_front() {
            return Next::Frame(request);
        }
        let has_room = self.pace.window.is_none_or(|window| load < window);
        let has_budget = !self.pace.is_over_budget;
        for (urgency, is_allowed) in [
            (Urgency::Live, true),
            (Urgency::Critical, has_room),
            (Urgency::Backlog, has_room && has_budget),
        ] {
            while is_allowed && let Some(document) = self.order(urgency).pop_front() {
                if let Some(frame) = self.take(document, urgency) {
                    return Next::Frame(frame);
                }
            }
        }
        if !has_room && !self.replies.is_empty() {
            return Next::Blocked;
        }
        while let Some(document) = self.order(Urgency::Optional).pop_front() {
            if self.burst_remaining == 0
                && let Some(due) = self.next_optional_ack.filter(|due| now < *due)
            {
                self.order(Urgency::Optional).push_front(document);
                return Next::Later(due);
            }
            if let Some(frame) = self.take(document.clone(), Urgency::Optional) {
                let echo_window = self.echo_window();
                self.echoing.retain(|(_, at)| now - *at < echo_window);
                let waiting = self.order(Urgency::Optional).len();
                if waiting >= OPTIONAL_ACKS_CONGESTED || self.pace.window.is_some() {
                    self.echoing.push_back((document, now));
                }
                self.burst_remaining = self.burst_remaining.saturating_sub(1);
                self.next_optional_ack = Some(now + OPTIONAL_ACK_INTERVAL);
                return Next::Frame(frame);
            }
        }
        Next::Nothing
    }

    /// Removes a document's reply, unless its urgency has changed and it is in another queue.
    fn take(&mut self, document: DocumentKey, urgency: Urgency) -> Option<Frame> {
        let (_, present) = self.replies.get(&document)?;
        if *present != urgency {
            return None;
        }
        let (payload, _) = self.remove(&document)?;
        Some(sync_frame(&document, payload))
    }

    fn remove(&mut self, document: &DocumentKey) -> Option<(Bytes, Urgency)> {
        let (payload, urgency) = self.replies.remove(document)?;
        self.bytes -= payload.len() + document.as_str().len();
        self.required -= u64::from(urgency != Urgency::Optional);
        Some((payload, urgency))
    }
}

fn sync_frame(document: &DocumentKey, payload: Bytes) -> Frame {
    Frame { key: document.as_str().to_owned(), kind: FrameKind::DeltaSync, payload }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    /// Waits for the next frame on an idle link.
    async fn next(outbox: &Outbox) -> Frame {
        outbox.pop(&mut watch::channel(0).1).await
    }

    fn pop(outbox: &Outbox) -> Option<(String, Bytes)> {
        next(outbox).now_or_never().map(|frame| (frame.key, frame.payload))
    }

    #[test]
    fn only_the_newest_reply_per_document_is_queued() {
        let outbox = Outbox::default();
        outbox.reply(key(1), "old".into(), Urgency::Optional, now());
        outbox.reply(key(2), "other".into(), Urgency::Backlog, now());
        outbox.reply(key(1), "new".into(), Urgency::Backlog, now());
        assert_eq!(pop(&outbox), Some(("docs:2".into(), "other".into())));
        assert_eq!(pop(&outbox), Some(("docs:1".into(), "new".into())));
        assert_eq!(pop(&outbox), None);
    }

    #[test]
    fn overflow_is_dropped() {
        let outbox = Outbox::default();
        for number in 0..=REPLIES_MAX {
            outbox.reply(key(number), Bytes::new(), Urgency::Backlog, now());
        }
        for number in 0..REPLIES_MAX {
            assert_eq!(pop(&outbox).unwrap().0, format!("docs:{number}"));
        }
        assert_eq!(pop(&outbox), None);
    }

    #[tokio::test]
    async fn live_write_overtakes_a_backlog_that_waits_for_the_link() {
        let outbox = Outbox::default();
        let (load, mut watched) = watch::channel(2);
        outbox.set_pace(Pace { window: Some(2), ..Pace::UNLIMITED });
        for (number, urgency) in [(1, Urgency::Backlog), (2, Urgency::Critical), (3, Urgency::Live)]
        {
            outbox.reply(key(number), Bytes::new(), urgency, now());
        }
        assert_eq!(outbox.pop(&mut watched).await.key, "docs:3");
        let mut blocked = Box::pin(outbox.pop(&mut watched));
        assert!((&mut blocked).now_or_never().is_none());
        load.send_replace(1);
        assert_eq!(blocked.await.key, "docs:2");

        outbox.set_pace(Pace { is_over_budget: true, ..Pace::UNLIMITED });
        assert_eq!(pop(&outbox), None);
        outbox.set_pace(Pace::UNLIMITED);
        assert_eq!(pop(&outbox).unwrap().0, "docs:1");
    }

    #[tokio::test(start_paused = true)]
    async fn echo_of_an_optional_ack_from_a_congested_queue_is_not_acked() {
        let outbox = Outbox::default();
        (0..200)
            .for_each(|number| outbox.reply(key(number), Bytes::new(), Urgency::Optional, now()));
        for number in 0..100 {
            assert_eq!(next(&outbox).await.key, key(number).as_str());
            outbox.reply(key(number), Bytes::new(), Urgency::Optional, now());
        }
        assert_eq!(outbox.queue().replies.len(), 100);
    }

    #[test]
    fn oldest_optional_acks_are_dropped_but_urgent_replies_are_kept() {
        let outbox = Outbox::default();
        outbox.reply(key(0), Bytes::new(), Urgency::Optional, now());
        outbox.reply(key(0), Bytes::new(), Urgency::Backlog, now());
        (1..=1000)
            .for_each(|number| outbox.reply(key(number), Bytes::new(), Urgency::Optional, now()));
        assert_eq!(pop(&outbox).unwrap().0, key(0).as_str());
        assert_eq!(pop(&outbox).unwrap().0, key(1001 - OPTIONAL_ACKS_MAX).as_str());
    }

    #[tokio::test(start_paused = true)]
    async fn optional_acks_are_sent_last_and_paced() {
        let outbox = Outbox::default();
        let optional_acks = OPTIONAL_ACK_BURST as usize + 2;
        for number in 0..optional_acks {
            outbox.reply(key(number), Bytes::new(), Urgency::Optional, now());
        }
        outbox.reply(key(99), Bytes::new(), Urgency::Backlog, now());
        assert_eq!(next(&outbox).await.key, "docs:99");
        let started = now();
        for _ in 0..optional_acks {
            next(&outbox).await;
        }
        assert_eq!(now() - started, 2 * OPTIONAL_ACK_INTERVAL);
    }

    #[test]
    fn only_queued_urgent_replies_count_as_a_backlog() {
        let outbox = Outbox::default();
        outbox.reply(key(9), Bytes::new(), Urgency::Optional, now());
        for number in [0, 1, 1] {
            outbox.reply(key(number), Bytes::new(), Urgency::Backlog, now());
        }
        assert_eq!(outbox.counts().queued_replies, 2);
        pop(&outbox).unwrap();
        assert_eq!(outbox.counts().queued_replies, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn one_ack_is_deferred_until_a_reply_replaces_it_or_its_delay_ends() {
        let outbox = Outbox::default();
        outbox.reply(key(1), "ack".into(), Urgency::Deferrable, now());
        outbox.reply(key(2), "ack".into(), Urgency::Deferrable, now());
        assert_eq!(pop(&outbox).unwrap().0, "docs:2");
        assert_eq!(pop(&outbox), None);
        outbox.reply(key(1), "request".into(), Urgency::Live, now());
        assert_eq!(pop(&outbox).unwrap().1, "request");

        let started = now();
        outbox.reply(key(1), "last".into(), Urgency::Deferrable, started);
        assert_eq!(next(&outbox).await.payload, "last");
        assert_eq!(now() - started, ACK_DELAY);
        assert_eq!(pop(&outbox), None);
    }
}
