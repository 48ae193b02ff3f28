//! Lanes deliver each document's events in order, without blocking documents in other lanes.
//!
//! A document always hashes to the same lane of a sink. A lane has at most one attempt in flight. While its
//! first event is being retried, the whole lane is parked and all other lanes continue.
//!
//! The response to a batch doesn't identify which event was rejected. A lane therefore halves its batch size
//! until that event is alone, and grows it again after successes. The event's document then moves to a
//! lane of its own, so that the other documents can show whether the destination accepts anything at all.
//!
//! If the destination lingers, new events wait until they are released. If it writes objects, each collection has a lane.

use std::collections::hash_map::DefaultHasher;
use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use peat_gateway_state::ids::{AppId, DocumentKey};

use super::batch_size::BatchSize;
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
    /// Lanes whose events all wait for [`Lanes::release`].
    accumulating: Vec<usize>,
    /// The lanes of the first collections, if the destination writes objects. Further ones share these by hash.
    collections: HashMap<String, usize>,
    limits: DeliveryLimits,
    /// Whether new events wait for [`Lanes::release`].
    accumulates: bool,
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
    size: BatchSize,
    /// Whether the queue has events that must not wait for [`Lanes::release`].
    is_due: bool,
    repeat: Option<Repeat>,
}

/// A failed batch that a lane's next attempt repeats.
#[derive(Clone, Copy, Debug)]
struct Repeat {
    events: usize,
    ambiguous_failures: u32,
}

impl Lanes {
    /// Builds empty lanes.
    pub(crate) fn new(limits: DeliveryLimits, linger: Duration) -> Self {
        let mut lanes = Vec::new();
        lanes.resize_with(limits.lanes.max(1), Lane::default);
        Self {
            lanes,
            isolated: HashMap::new(),
            spare: Vec::new(),
            ready: VecDeque::new(),
            accumulating: Vec::new(),
            collections: HashMap::new(),
            limits,
            accumulates: limits.writes_objects || !linger.is_zero(),
            events: 0,
            bytes: 0,
        }
    }

    /// Returns the size of all events.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether there is room for an event of this size.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.events == 0
            || (self.events < WINDOW_EVENTS_MAX && self.bytes + bytes <= WINDOW_BYTES_MAX)
    }

    /// Like [`Lanes::has_room`], up to the size that the destination wants for its objects.
    pub(crate) fn has_room_in_object(&self, bytes: usize) -> bool {
        self.limits.writes_objects && self.bytes + bytes <= self.limits.batch_bytes
    }

    /// Queues an event at the end of its document's lane.
    pub(crate) fn push(&mut self, delivery: Delivery) {
        self.events += 1;
        self.bytes += delivery.body.len();
        let is_new = !delivery.is_dead_letter && delivery.unjournaled.is_none();
        self.enqueue(delivery, !is_new);
    }

    fn enqueue(&mut self, delivery: Delivery, is_due: bool) {
        let index = self.index(&delivery);
        let lane = &mut self.lanes[index];
        lane.queue.push_back(delivery);
        let has_become_due = is_due && !std::mem::replace(&mut lane.is_due, true);
        if !lane.is_scheduled {
            self.schedule(index);
        } else if has_become_due
            && let Some(at) = self.accumulating.iter().position(|one| *one == index)
        {
            self.ready.push_back(self.accumulating.remove(at));
        }
    }

    /// Whether any lane waits for [`Lanes::release`].
    pub(crate) fn is_accumulating(&self) -> bool {
        !self.accumulating.is_empty()
    }

    /// Lets all queued events be sent.
    pub(crate) fn release(&mut self) {
        self.lanes.iter_mut().for_each(|lane| lane.is_due = !lane.queue.is_empty());
        self.ready.extend(self.accumulating.drain(..));
    }

    /// Whether any lane is ready to start an attempt.
    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes the next ready lane and a batch of at least one event from the front of its queue.
    pub(crate) fn next_attempt(&mut self) -> Option<(usize, Vec<Delivery>)> {
        let index = self.ready.pop_front()?;
        let is_isolated = self.is_isolated(index);
        let lane = &mut self.lanes[index];
        let limit = match lane.repeat {
            _ if is_isolated => 1,
            Some(repeat) => repeat.events,
            None => lane.size.limit().min(self.limits.batch_events),
        };
        let is_large =
            |one: &Delivery| !self.limits.writes_objects && one.body.len() > UNBATCHED_BYTES_MIN;
        let queue = &mut lane.queue;
        let mut batch: Vec<Delivery> = Vec::new();
        let mut bytes = 0;
        while let Some(next) = queue.front() {
            let is_full = batch.len() >= limit
                || batch.first().into_iter().chain([next]).any(is_large)
                || bytes + next.body.len() > self.limits.batch_bytes;
            if is_full && !batch.is_empty() {
                break;
            }
            bytes += next.body.len();
            batch.extend(queue.pop_front());
        }
        // What a repeated batch leaves behind may have arrived after it.
        lane.is_due = !queue.is_empty() && (lane.is_due || lane.repeat.is_none());
        Some((index, batch))
    }

    /// Removes and returns a lane's queued events of the same document as `first`.
    pub(crate) fn remove_document(&mut self, index: usize, first: &Delivery) -> Vec<Delivery> {
        let removed = self.take_document(index, first);
        self.forget(&removed);
        removed
    }

    fn take_document(&mut self, index: usize, first: &Delivery) -> Vec<Delivery> {
        let queue = std::mem::take(&mut self.lanes[index].queue);
        let is_same = |one: &Delivery| one.document == first.document && one.app == first.app;
        let (taken, left): (Vec<_>, Vec<_>) = queue.into_iter().partition(is_same);
        self.lanes[index].queue = left.into();
        taken
    }

    fn forget(&mut self, removed: &[Delivery]) {
        self.events -= removed.len();
        self.bytes -= removed.iter().map(|delivery| delivery.body.len()).sum::<usize>();
    }

    /// Moves the queued events of a failed event's document to a lane of their own, and returns that lane. The failed
    /// event counts as in flight there. The shared lane continues.
    pub(crate) fn isolate(&mut self, index: usize, failed: &Delivery) -> usize {
        if self.is_isolated(index) {
            return index;
        }
        let own = self.move_document(index, failed);
        self.lanes[index].repeat = None;
        self.schedule(index);
        own
    }

    /// Gives one queued document of a lane that has no attempt in flight the next attempt, in a lane of its own. It
    /// is the first of a collection that isn't in `tried`, or else the newest, because similar events tend to be
    /// neighbors.
    pub(crate) fn promote(&mut self, index: usize, tried: &mut HashSet<(AppId, String)>) {
        let collection = |one: &Delivery| (one.app.clone(), one.document.collection().to_owned());
        let queue = &self.lanes[index].queue;
        let Some(first) = queue.front().map(document) else { return };
        // The first document stays, because the lane is scheduled.
        let mut others =
            queue.iter().filter(|one| (&one.app, &one.document) != (&first.0, &first.1));
        let newest = others.clone().next_back();
        let Some(chosen) = others.find(|one| !tried.contains(&collection(one))).or(newest).cloned()
        else {
            return;
        };
        tried.insert(collection(&chosen));
        let own = self.move_document(index, &chosen);
        self.ready.push_front(own);
    }

    /// Moves a document's queued events to a new lane, which counts as scheduled.
    fn move_document(&mut self, index: usize, of: &Delivery) -> usize {
        let queue = self.take_document(index, of).into();
        let own = self.spare.pop().unwrap_or_else(|| {
            self.lanes.push(Lane::default());
            self.lanes.len() - 1
        });
        self.lanes[own] = Lane { queue, is_scheduled: true, ..Lane::default() };
        self.isolated.insert(document(of), own);
        own
    }

    /// Whether a lane belongs to a single document.
    pub(crate) fn is_isolated(&self, index: usize) -> bool {
        index >= self.limits.lanes.max(1)
    }

    /// Returns the documents that have queued events.
    pub(crate) fn documents(&self) -> impl Iterator<Item = DocumentId> {
        self.lanes.iter().flat_map(|lane| &lane.queue).map(document)
    }

    /// Returns the first queued event of one of a lane's documents.
    pub(crate) fn first_of_random_document(&self, index: usize) -> Option<&Delivery> {
        let queue = &self.lanes[index].queue;
        let chosen = fastrand::choice(queue)?;
        queue.iter().find(|one| one.document == chosen.document && one.app == chosen.app)
    }

    /// Returns the number of a lane's events that aren't in flight.
    pub(crate) fn queued(&self, index: usize) -> usize {
        self.lanes[index].queue.len()
    }

    /// Whether the queued events would fill a batch.
    pub(crate) fn has_full_batch(&self) -> bool {
        self.bytes >= self.limits.batch_bytes || self.events >= self.limits.batch_events
    }

    /// Releases a batch that was delivered, so that the lane continues. An isolated document returns to its shared lane.
    pub(crate) fn complete(&mut self, index: usize, batch: &[Delivery]) {
        self.forget(batch);
        self.lanes[index].repeat = None;
        if self.is_isolated(index)
            && let Some(first) = batch.first()
        {
            return self.dissolve(index, first);
        }
        self.schedule(index);
    }

    /// Releases an event that was dead-lettered. Returns whether its document stays isolated, because it has more events.
    pub(crate) fn dead_lettered(&mut self, index: usize, delivery: &Delivery) -> bool {
        if !self.is_isolated(index) || self.lanes[index].queue.is_empty() {
            self.complete(index, std::slice::from_ref(delivery));
            return false;
        }
        self.forget(std::slice::from_ref(delivery));
        self.schedule(index);
        true
    }

    fn dissolve(&mut self, index: usize, of: &Delivery) {
        self.isolated.remove(&document(of));
        self.spare.push(index);
        for delivery in std::mem::take(&mut self.lanes[index]).queue {
            self.enqueue(delivery, true);
        }
    }

    /// Makes a lane that has no attempt in flight ready, if it has events.
    fn schedule(&mut self, index: usize) {
        let may_wait = self.accumulates && !self.is_isolated(index);
        let lane = &mut self.lanes[index];
        lane.is_scheduled = !lane.queue.is_empty();
        if !lane.is_scheduled {
            lane.is_due = false;
        } else if may_wait && !lane.is_due {
            self.accumulating.push(index);
        } else {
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

    /// Makes a lane's next attempt repeat the failed one, which had this many events.
    pub(crate) fn repeat(&mut self, index: usize, events: usize, is_ambiguous: bool) {
        let ambiguous_failures = self.repeats(index).unwrap_or(0) + u32::from(is_ambiguous);
        self.lanes[index].repeat = Some(Repeat { events, ambiguous_failures });
    }

    /// If a lane repeats a batch, returns the number of failures that the batch may have caused.
    pub(crate) fn repeats(&self, index: usize) -> Option<u32> {
        self.lanes[index].repeat.map(|repeat| repeat.ambiguous_failures)
    }

    /// Adapts a lane's batch size to the result of an attempt.
    pub(crate) fn resize(
        &mut self,
        index: usize,
        events: usize,
        duration: Duration,
        is_delivered: bool,
    ) {
        let Lane { size, repeat, is_due, .. } = &mut self.lanes[index];
        // The rest of a batch that is split has already waited.
        *repeat = None;
        *is_due = *is_due || !is_delivered;
        if is_delivered {
            size.record_success(events, duration)
        } else {
            size.record_failure(events, duration)
        }
    }

    /// Whether no events are queued or in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.events == 0
    }

    /// Unparks a lane.
    pub(crate) fn wake(&mut self, index: usize) {
        self.ready.push_back(index);
    }

    fn index(&mut self, delivery: &Delivery) -> usize {
        if !self.isolated.is_empty()
            && let Some(own) = self.isolated.get(&document(delivery))
        {
            return *own;
        }
        let mut hasher = DefaultHasher::new();
        if self.limits.writes_objects {
            let name = delivery.document.collection();
            let next = self.collections.len();
            if let Some(own) = self.collections.get(name) {
                return *own;
            }
            if next < self.limits.lanes {
                self.collections.insert(name.to_owned(), next);
                return next;
            }
            name.hash(&mut hasher);
        } else {
            delivery.app.as_str().hash(&mut hasher);
            delivery.document.as_str().hash(&mut hasher);
        }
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
