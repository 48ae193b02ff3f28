//! Handles failed delivery attempts by backing off, splitting the batch, isolating the document, or dead-lettering the event.

use std::time::Duration;

use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::HaltCause;
use tokio::time::Instant;

use super::Worker;
use super::evidence::Start;
use crate::journal::Journal;
use crate::sinks::{Delivery, Failure, FailureClass};

/// If a sink has no `attempts_max`, an event that fails transiently is treated like a rejected one after this many
/// attempts.
pub(crate) const DEFAULT_ATTEMPTS_MAX: u32 = 16;

/// Number of consecutive failed attempts during which other documents are tried without a growing backoff.
const SEARCH_ATTEMPTS_MAX: u64 = 64;
/// Number of consecutive failed attempts after which documents are tried out of order.
const ORDERED_ATTEMPTS_MAX: u64 = 8;

impl<J: Journal> Worker<J> {
    /// Decides whether a failed batch is retried, split or dead-lettered.
    pub(super) fn fail(
        &mut self,
        lane: usize,
        start: Start,
        batch: Vec<Delivery>,
        failure: &Failure,
    ) {
        self.note_loss(failure);
        let now = Instant::now();
        // A failure that follows one event around says nothing about the destination.
        let is_local = self.evidence.strikes(lane) > 1;
        if failure.is_rate_limit && !is_local {
            self.throttle.record_rejection(now);
        }
        let delay = match (failure.class, failure.is_ambiguous) {
            (FailureClass::Down, false) => {
                self.trip(failure);
                self.lanes.requeue(lane, batch);
                Some(Duration::ZERO)
            }
            (FailureClass::Down, true) => self.fail_ambiguously(lane, start, batch, failure),
            _ => {
                self.breaker.record_response(now);
                self.fail_in_lane(lane, start, batch, failure)
            }
        };
        if let Some(retry_delay) = self.policy.requested_delay(failure).filter(|_| !is_local) {
            self.breaker.open_for(retry_delay, now);
        }
        let open_for = self.breaker.half_opens_at(now).map_or(Duration::ZERO, |at| at - now);
        match delay {
            Some(delay) => self.attempt_log.record_failure(failure, delay.max(open_for)),
            None if self.evidence.has_suspects() => {}
            None => self.attempt_log.record_recovery(),
        }
        if failure.class == FailureClass::Gone {
            self.attempt_log.halt(HaltCause::Gone);
        }
    }

    fn trip(&mut self, failure: &Failure) {
        if let Some(delay) = self.breaker.trip(&self.policy, Instant::now()) {
            let org = &self.sink.org_id;
            let sink = &self.sink.sink_id;
            tracing::warn!(%org, %sink, ?delay, %failure, "sink is unavailable; retrying");
        }
    }

    /// Handles a failure that looks like an outage, but that these events may have caused. Attempts are paced as in an
    /// outage, and each tries something else: a smaller batch, or another document.
    fn fail_ambiguously(
        &mut self,
        shared: usize,
        start: Start,
        batch: Vec<Delivery>,
        failure: &Failure,
    ) -> Option<Duration> {
        self.failed_attempts += 1;
        let [delivery] = &batch[..] else {
            self.pace(failure, true);
            self.lanes.requeue(shared, batch);
            return Some(Duration::ZERO);
        };
        let was_isolated = self.lanes.is_isolated(shared);
        let is_repeated = self.evidence.is_suspect(shared);
        self.evidence.record_failure(shared, start, delivery.sequence, true);
        let strikes = self.evidence.strikes(shared);
        let is_final = self.evidence.is_bad(shared)
            || self.sink.attempts_max.is_some_and(|attempts_max| strikes >= attempts_max)
            || (delivery.is_retried_dead_letter()
                && self.dead_letters.queue.is_automatic(delivery.sequence));
        if is_final && self.can_dead_letter(delivery) {
            self.dead_letter(shared, strikes + 1, delivery, failure);
            return None;
        }
        if !was_isolated {
            self.pace(failure, self.lanes.has_ready() || self.lanes.queued(shared) > 0);
            // One failure is most likely a broken connection, which is no reason to reorder documents.
            if !is_repeated {
                self.lanes.requeue(shared, batch);
                return Some(Duration::ZERO);
            }
        }
        let lane = self.isolate(shared, delivery);
        self.lanes.park(lane, batch);
        Some(self.hold(lane))
    }

    /// Opens the circuit breaker. Its backoff doesn't grow at first if the next attempt `differs` from this one.
    fn pace(&mut self, failure: &Failure, differs: bool) {
        if differs && (2..=SEARCH_ATTEMPTS_MAX).contains(&self.failed_attempts) {
            self.breaker.open_for(self.policy.down.delay(1), Instant::now())
        } else {
            self.trip(failure)
        }
    }

    /// Moves a failed event's document to a lane of its own, and returns that lane.
    fn isolate(&mut self, shared: usize, delivery: &Delivery) -> usize {
        let lane = self.lanes.isolate(shared, delivery);
        self.evidence.transfer(shared, lane);
        if lane != shared && self.failed_attempts >= ORDERED_ATTEMPTS_MAX {
            self.probes
                .tried
                .insert((delivery.app.clone(), delivery.document.collection().to_owned()));
            self.lanes.promote(shared, &mut self.probes.tried);
        }
        lane
    }

    /// Handles a failure that affects only this lane. Returns the lane's backoff delay, or `None` if the lane
    /// continues immediately.
    fn fail_in_lane(
        &mut self,
        mut lane: usize,
        start: Start,
        batch: Vec<Delivery>,
        failure: &Failure,
    ) -> Option<Duration> {
        let through = batch.iter().map(|delivery| delivery.sequence).max().unwrap_or(0);
        let first = batch.first().map(|delivery| (delivery.sequence, delivery.event_id));
        if self.lanes.repeats(lane).is_some() {
            let failures = self.evidence.record_failure(lane, start, through, false);
            self.lanes.park(lane, batch);
            let delay = self.hold(lane);
            self.log_retry(first, failure, failures, delay);
            return Some(delay);
        }
        if failure.class == FailureClass::Rejected && batch.len() > 1 {
            self.evidence.record_split(lane, start, through);
            self.lanes.requeue(lane, batch);
            return None;
        }
        // Only an event that failed alone has a record, and a smaller batch needs no longer backoff.
        let failures = match batch.len() {
            1 => self.evidence.record_failure(lane, start, through, false),
            _ => 1,
        };
        let mut backoff = self.policy.transient;
        if let [delivery] = &batch[..] {
            let is_suspect = match failure.class {
                FailureClass::Rejected => true,
                FailureClass::Transient => failures >= DEFAULT_ATTEMPTS_MAX,
                FailureClass::Down | FailureClass::Gone => false,
            };
            if self.is_final(lane, failures, delivery, failure, is_suspect) {
                if self.can_dead_letter(delivery) {
                    self.dead_letter(lane, failures, delivery, failure);
                    return None;
                }
                backoff = self.policy.rejected;
            }
            // The other documents of the lane don't wait for the verdict, unless they all seem to fail.
            let may_block_others = failure.class == FailureClass::Transient
                && failures > 1
                && self.lanes.queued(lane) > 0
                && (self.evidence.implicates(lane) || self.probes.take_search_permit());
            if is_suspect || may_block_others {
                lane = self.isolate(lane, delivery);
            }
        }
        if failure.class == FailureClass::Gone {
            backoff = self.policy.rejected;
        }
        self.lanes.park(lane, batch);
        let may_be_outage = self.lanes.is_isolated(lane)
            && !self.evidence.implicates(lane)
            && self.sink.attempts_max.is_none();
        // The failures before the first strike may have been an outage, and mustn't slow down the verdict.
        let step = if self.lanes.is_isolated(lane) && self.sink.attempts_max.is_none() {
            self.evidence.strikes(lane)
        } else {
            failures
        };
        let delay = if may_be_outage {
            self.hold(lane)
        } else {
            let requested = self.policy.requested_delay(failure).unwrap_or_default();
            self.wake_after(lane, backoff.delay(step).max(requested))
        };
        self.log_retry(first, failure, failures, delay);
        Some(delay)
    }

    /// Logs at exponentially growing intervals, so that a long outage doesn't flood the log.
    fn log_retry(
        &mut self,
        first: Option<(u64, Hash32)>,
        failure: &Failure,
        failures: u32,
        delay: Duration,
    ) {
        self.failed_attempts += 1;
        if self.failed_attempts.is_power_of_two() {
            let (sequence, event_id) = first.unwrap_or_default();
            let org = &self.sink.org_id;
            let sink = &self.sink.sink_id;
            let class = failure.class.as_str();
            tracing::warn!(
                %org, %sink, sequence, %event_id, class, failures, ?delay, %failure,
                "delivery failed; retrying"
            );
        }
    }

    fn wake_after(&mut self, lane: usize, delay: Duration) -> Duration {
        self.parked.push(Box::pin(async move {
            tokio::time::sleep(delay).await;
            lane
        }));
        delay
    }

    /// Whether the worker should stop retrying an event that failed in a batch of its own.
    fn is_final(
        &self,
        lane: usize,
        failures: u32,
        delivery: &Delivery,
        failure: &Failure,
        is_suspect: bool,
    ) -> bool {
        if !matches!(failure.class, FailureClass::Rejected | FailureClass::Transient) {
            return false;
        }
        // A dead letter is retried on its own schedule anyway.
        let returns = delivery.is_retried_dead_letter()
            && (failure.class == FailureClass::Rejected
                || (!failure.is_rate_limit
                    && self.dead_letters.queue.is_automatic(delivery.sequence)));
        let is_bad = is_suspect && self.evidence.is_bad(lane);
        returns
            || match self.sink.attempts_max.filter(|_| !failure.is_rate_limit) {
                Some(attempts_max) => {
                    failures >= attempts_max || (is_bad && failure.class == FailureClass::Rejected)
                }
                None => is_bad,
            }
    }

    /// Whether the cluster can store an event as a dead letter. If not, the event stays in its lane.
    fn can_dead_letter(&mut self, delivery: &Delivery) -> bool {
        if delivery.is_retried_dead_letter() {
            return true;
        }
        if !self.dead_letters.queue.has_room(delivery.body.len()) {
            self.blocked_event_bytes = Some(delivery.body.len());
            return false;
        }
        true
    }

    /// Dead-letters a failed event and, in strict order, the queued events of the same document.
    fn dead_letter(&mut self, lane: usize, attempts: u32, delivery: &Delivery, failure: &Failure) {
        let queue = &mut self.dead_letters.queue;
        let is_repeated = queue.is_automatic(delivery.sequence);
        if delivery.is_retried_dead_letter() {
            let sequence = queue.take_restated(delivery).unwrap_or(delivery.sequence);
            let may_be_outage = failure.class == FailureClass::Down
                && self.failed_attempts > 1
                && self.progress.oldest_observed_at().is_some();
            queue.record_rejected(sequence, attempts, failure, may_be_outage);
        } else {
            queue.dead_letter(delivery, attempts, Some(failure));
            if queue.blocks(delivery) {
                let queued = self.lanes.remove_document(lane, delivery);
                queued.iter().for_each(|waiting| queue.dead_letter(waiting, 0, None));
            }
        }
        if self.lanes.dead_lettered(lane, delivery) {
            self.evidence.inherit(lane)
        } else {
            self.evidence.clear(lane, delivery.sequence)
        }
        if !is_repeated {
            let org = &self.sink.org_id;
            let sink = &self.sink.sink_id;
            let sequence = delivery.sequence;
            let app = &delivery.app;
            let document = &delivery.document;
            tracing::warn!(
                %org, %sink, sequence, %app, %document, attempts, %failure,
                "event moved to the dead-letter queue; it stays there until it is accepted or discarded"
            );
        }
    }
}
