//! Lanes deliver each document's events in order, without blocking documents in other lanes.
//!
//! A document always hashes to the same lane of a sink. A lane has at most one attempt in flight. While its
//! first event is being retried, the whole lane is parked and all other lanes continue.
//!
//! The response to a batch doesn't identify which event was rejected. A lane therefore halves its batch size
//! until that event is isolated, and doubles it again after each success.

use std::collections::VecDeque;
use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};

use tokio::time::Instant;

use super::sinks::{Delivery, DeliveryLimits};

/// Maximum number of events in one sink's lanes. At the limit, the worker stops reading.
pub(crate) const WINDOW_EVENTS_MAX: usize = 4096;
/// Maximum bytes of events in one sink's lanes. A single larger event is still accepted.
pub(crate) const WINDOW_BYTES_MAX: usize = 16 << 20;
/// Events larger than this are sent alone. Size is the most common reason for a rejection, and bisecting a
/// batch to find the event would redeliver its neighbors.
const UNBATCHED_BYTES_MIN: usize = 256 << 10;

/// All lanes of one sink.
pub(crate) struct Lanes {
    lanes: Vec<Lane>,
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
    /// The number of consecutive failed attempts for the first event.
    failures: u32,
    failing_since: Option<Instant>,
    /// Maximum number of events in the next batch. Set after a batch fails.
    batch_events: Option<usize>,
}

impl Lanes {
    /// Builds empty lanes.
    pub(crate) fn new(limits: DeliveryLimits) -> Self {
        let mut lanes = Vec::new();
        lanes.resize_with(limits.lanes.max(1), Lane::default);
        Self { lanes, ready: VecDeque::new(), limits, events: 0, bytes: 0 }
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

    /// Returns the number of consecutive failures of a lane's first event, and the time of the first failure.
    pub(crate) fn failures(&self, index: usize) -> (u32, Option<Instant>) {
        let lane = &self.lanes[index];
        (lane.failures, lane.failing_since)
    }

    /// Removes and returns a lane's queued events of the same document as `first`.
    pub(crate) fn remove_document(&mut self, index: usize, first: &Delivery) -> Vec<Delivery> {
        let queue = std::mem::take(&mut self.lanes[index].queue);
        let is_same = |one: &Delivery| one.document == first.document && one.app == first.app;
        let (removed, left): (Vec<_>, Vec<_>) = queue.into_iter().partition(is_same);
        self.lanes[index].queue = left.into();
        self.release(&removed);
        removed
    }

    fn release(&mut self, removed: &[Delivery]) {
        self.events -= removed.len();
        self.bytes -= removed.iter().map(|delivery| delivery.body.len()).sum::<usize>();
    }

    /// Releases a batch that was delivered or dead-lettered, so that the lane continues.
    pub(crate) fn complete(&mut self, index: usize, batch: &[Delivery]) {
        self.release(batch);
        let lane = &mut self.lanes[index];
        lane.failures = 0;
        lane.failing_since = None;
        lane.batch_events = lane
            .batch_events
            .map(|limit| limit * 2)
            .filter(|limit| *limit < self.limits.batch_events);
        lane.is_scheduled = !lane.queue.is_empty();
        if lane.is_scheduled {
            self.ready.push_back(index);
        }
    }

    /// Requeues a batch at the front and parks the lane until [`Lanes::wake`]. Returns the number of times
    /// that its first event has failed.
    pub(crate) fn park(&mut self, index: usize, batch: Vec<Delivery>) -> u32 {
        let lane = &mut self.lanes[index];
        #[cfg(feature = "mutants")]
        let batch = requeue_at_back(&mut lane.queue, batch);
        for delivery in batch.into_iter().rev() {
            lane.queue.push_front(delivery);
        }
        lane.failures = lane.failures.saturating_add(1);
        lane.failing_since.get_or_insert_with(Instant::now);
        lane.failures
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
        let mut hasher = DefaultHasher::new();
        delivery.app.as_str().hash(&mut hasher);
        delivery.document.as_str().hash(&mut hasher);
        (hasher.finish() % self.lanes.len() as u64) as usize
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
