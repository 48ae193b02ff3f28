//! Lanes deliver each document's events in order, without blocking documents in other lanes.
//!
//! A document always hashes to the same lane of a sink. A lane has at most one attempt in flight. While its
//! first event is being retried, the whole lane is parked and all other lanes continue.
//!
//! The response to a batch doesn't identify which event was rejected. A lane therefore halves its batch size
//! until that event is isolated, and doubles it again after each success. The event's document then moves to a
//! lane of its own, so that the other documents can show whether the destination accepts anything at all.

use std::collections::hash_map::DefaultHasher;
use std::collections::{HashMap, VecDeque};
use std::hash::{Hash, Hasher};

use peat_gateway_state::ids::{AppId, DocumentKey};

use super::sinks::{Delivery, DeliveryLimits};

/// Maximum number of events in one sink's lanes. At the limit, the worker stops reading.
pub(crate) const WINDOW_EVENTS_MAX: usize = 4096;
/// Maximum bytes of events in one sink's lanes. A single larger event is still accepted.
pub(crate) const WINDOW_BYTES_MAX: usize = 16 << 20;
/// Events larger than this are sent alone. Size is the most common reason for a rejection, and bisecting a
/// batch to find the event would redeliver its neighbors.
const UNBATCHED_BYTES_MIN: usize = 256 << 10;

/// A document within one organization.
pub(crate) type DocumentId = (AppId, DocumentKey);

/// Returns the document that an event belongs to.
pub(crate) fn document(delivery: &Delivery) -> DocumentId {
    (delivery.app.clone(), delivery.document.clone())
}

/// All lanes of one sink.
pub(crate) struct Lanes {
    /// The shared lanes, followed by those for isolated documents.
    lanes: Vec<Lane>,
    /// The lanes of the documents that are isolated.
    isolated: HashMap<DocumentId, usize>,
    /// Lanes for isolated documents that aren't in use.
    spare: Vec<usize>,
    /// Lanes that can start an attempt, in FIFO order.
    ready: VecDeque<usize>,
    limits: DeliveryLimits,
    /// The number of events queued or in flight.
    events: usize,
    /// The total body size of all queued events.
    bytes: usize,
}

#[derive(Default)]
struct Lane {
    queue: VecDeque<Delivery>,
    /// Whether the lane is ready, in flight or parked, and so must not be added to the ready queue again.
    is_scheduled: bool,
    /// Maximum number of events in the next batch. Set after a batch fails.
    batch_events: Option<usize>,
}

impl Lanes {
    /// Builds empty lanes.
    pub(crate) fn new(limits: DeliveryLimits) -> Self {
        let mut lanes = Vec::new();
        lanes.resize_with(limits.lanes.max(1), Lane::default);
        Self {
            lanes,
            isolated: HashMap::new(),
            spare: Vec::new(),
            ready: VecDeque::new(),
            limits,
            events: 0,
            bytes: 0,
        }
    }

    /// Whether there is room for an event of this size.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.events == 0
            || (self.events < WINDOW_EVENTS_MAX && self.bytes + bytes <= WINDOW_BYTES_MAX)
    }

    /// Queues an event at the end of its document's lane.
    pub(crate) fn push(&mut self, delivery: Delivery) {
        self.events += 1;
        self.bytes += delivery.body.len();
        self.enqueue(delivery);
    }

    fn enqueue(&mut self, delivery: Delivery) {
        let index = self.index(&delivery);
        let lane = &mut self.lanes[index];
        lane.queue.push_back(delivery);
        if !lane.is_scheduled {
            lane.is_scheduled = true;
            self.ready.push_back(index);
        }
    }

    /// Whether any lane is ready to start an attempt.
    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes the next ready lane and a batch of at least one event from the front of its queue.
    pub(crate) fn next_attempt(&mut self) -> Option<(usize, Vec<Delivery>)> {
        let index = self.ready.pop_front()?;
        let Lane { queue, batch_events, .. } = &mut self.lanes[index];
        let limit = batch_events.unwrap_or(self.limits.batch_events);
        let mut batch: Vec<Delivery> = Vec::new();
        let mut bytes = 0;
        while let Some(next) = queue.front() {
            let is_full = batch.len() >= limit
                || batch
                    .first()
                    .into_iter()
                    .chain([next])
                    .any(|one| one.body.len() > UNBATCHED_BYTES_MIN)
                || bytes + next.body.len() > self.limits.batch_bytes;
            if is_full && !batch.is_empty() {
                break;
            }
            bytes += next.body.len();
            batch.extend(queue.pop_front());
        }
        Some((index, batch))
    }

    /// Removes and returns a lane's queued events of the same document as `first`.
    pub(crate) fn remove_document(&mut self, index: usize, first: &Delivery) -> Vec<Delivery> {
        let removed = self.take_document(index, first);
        self.release(&removed);
        removed
    }

    fn take_document(&mut self, index: usize, first: &Delivery) -> Vec<Delivery> {
        let queue = std::mem::take(&mut self.lanes[index].queue);
        let is_same = |one: &Delivery| one.document == first.document && one.app == first.app;
        let (taken, left): (Vec<_>, Vec<_>) = queue.into_iter().partition(is_same);
        self.lanes[index].queue = left.into();
        taken
    }

    fn release(&mut self, removed: &[Delivery]) {
        self.events -= removed.len();
        self.bytes -= removed.iter().map(|delivery| delivery.body.len()).sum::<usize>();
    }

    /// Moves the queued events of a failed event's document to a lane of their own, and returns that lane. The failed
    /// event counts as in flight there. The shared lane continues.
    pub(crate) fn isolate(&mut self, index: usize, failed: &Delivery) -> usize {
        if self.is_isolated(index) {
            return index;
        }
        let queue = self.take_document(index, failed).into();
        self.schedule(index);
        let own = self.spare.pop().unwrap_or_else(|| {
            self.lanes.push(Lane::default());
            self.lanes.len() - 1
        });
        self.lanes[own] = Lane { queue, is_scheduled: true, batch_events: Some(1) };
        self.isolated.insert(document(failed), own);
        own
    }

    /// Whether a lane belongs to a single document.
    pub(crate) fn is_isolated(&self, index: usize) -> bool {
        index >= self.limits.lanes.max(1)
    }

    /// Returns the isolated documents, each with its lane.
    pub(crate) fn isolated(&self) -> &HashMap<DocumentId, usize> {
        &self.isolated
    }

    /// Releases a batch that was delivered, so that the lane continues. An isolated document returns to its shared lane.
    pub(crate) fn complete(&mut self, index: usize, batch: &[Delivery]) {
        self.release(batch);
        if let (true, Some(first)) = (self.is_isolated(index), batch.first()) {
            return self.dissolve(index, first);
        }
        let lane = &mut self.lanes[index];
        lane.batch_events = lane
            .batch_events
            .map(|limit| limit * 2)
            .filter(|limit| *limit < self.limits.batch_events);
        self.schedule(index);
    }

    /// Releases an event that was dead-lettered. Returns whether its document stays isolated, because it has more events.
    pub(crate) fn set_aside(&mut self, index: usize, delivery: &Delivery) -> bool {
        if !self.is_isolated(index) || self.lanes[index].queue.is_empty() {
            self.complete(index, std::slice::from_ref(delivery));
            return false;
        }
        self.release(std::slice::from_ref(delivery));
        self.schedule(index);
        true
    }

    fn dissolve(&mut self, index: usize, of: &Delivery) {
        self.isolated.remove(&document(of));
        self.spare.push(index);
        for delivery in std::mem::take(&mut self.lanes[index]).queue {
            self.enqueue(delivery);
        }
    }

    /// Makes a lane that has no attempt in flight ready, if it has events.
    fn schedule(&mut self, index: usize) {
        let lane = &mut self.lanes[index];
        lane.is_scheduled = !lane.queue.is_empty();
        if lane.is_scheduled {
            self.ready.push_back(index);
        }
    }

    /// Requeues a batch at the front and parks the lane until [`Lanes::wake`].
    pub(crate) fn park(&mut self, index: usize, batch: Vec<Delivery>) {
        let lane = &mut self.lanes[index];
        #[cfg(feature = "mutants")]
        let batch = requeue_at_back(&mut lane.queue, batch);
        for delivery in batch.into_iter().rev() {
            lane.queue.push_front(delivery);
        }
    }

    /// Requeues a batch at the front, to retry when the circuit breaker allows. Not counted as a lane failure.
    pub(crate) fn requeue(&mut self, index: usize, batch: Vec<Delivery>) {
        let lane = &mut self.lanes[index];
        for delivery in batch.into_iter().rev() {
            lane.queue.push_front(delivery);
        }
        self.ready.push_front(index);
    }

    /// Limits a lane's next batch to half the size of the one that failed.
    pub(crate) fn halve(&mut self, index: usize, failed_events: usize) {
        self.lanes[index].batch_events = Some(failed_events.div_ceil(2));
    }

    /// Whether no events are queued or in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.events == 0
    }

    /// Unparks a lane.
    pub(crate) fn wake(&mut self, index: usize) {
        self.ready.push_back(index);
    }

    fn index(&self, delivery: &Delivery) -> usize {
        if !self.isolated.is_empty()
            && let Some(own) = self.isolated.get(&document(delivery))
        {
            return *own;
        }
        let mut hasher = DefaultHasher::new();
        delivery.app.as_str().hash(&mut hasher);
        delivery.document.as_str().hash(&mut hasher);
        (hasher.finish() % self.limits.lanes.max(1) as u64) as usize
    }
}

/// Moves a failed batch to the end of the queue, if that injected bug is enabled.
#[cfg(feature = "mutants")]
fn requeue_at_back(queue: &mut VecDeque<Delivery>, batch: Vec<Delivery>) -> Vec<Delivery> {
    use peat_gateway_cluster::bugs::{Bug, is_injected};
    if !is_injected(Bug::RetryBehindOthers) {
        return batch;
    }
    queue.extend(batch);
    Vec::new()
}
