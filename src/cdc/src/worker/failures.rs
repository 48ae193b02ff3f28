//! Handles failed delivery attempts by backing off, splitting the batch, or dead-lettering the event.

use std::time::Duration;

use peat_gateway_state::record::HaltCause;
use tokio::time::Instant;

use super::Worker;
use crate::journal::Journal;
use crate::sinks::{Delivery, Failure, FailureClass};

/// If a sink has no `attempts_max`, an event is dead-lettered after this many failed attempts, provided that
/// other events were delivered in the meantime.
pub(crate) const DEFAULT_ATTEMPTS_MAX: u32 = 16;

impl<J: Journal> Worker<J> {
    /// Decides whether a failed batch is retried, split or dead-lettered.
    pub(super) fn fail(&mut self, lane: usize, batch: Vec<Delivery>, failure: &Failure) {
        let now = Instant::now();
        let delay = if failure.class == FailureClass::Down {
            if let Some(delay) = self.breaker.trip(&self.policy, now) {
                let (org, sink) = (&self.sink.org_id, &self.sink.sink_id);
                tracing::warn!(%org, %sink, ?delay, %failure, "sink is unavailable; retrying");
            }
            self.lanes.requeue(lane, batch);
            Some(Duration::ZERO)
        } else {
            self.breaker.record_response(now);
            self.fail_in_lane(lane, batch, failure)
        };
        if let Some(retry_delay) = failure.retry_after {
            self.breaker.open_for(retry_delay.min(self.policy.retry_after_max), now);
        }
        let open_for = self.breaker.half_opens_at(now).map_or(Duration::ZERO, |at| at - now);
        match delay {
            Some(delay) => self.attempt_log.record_failure(failure, delay.max(open_for)),
            None => self.attempt_log.record_recovery(),
        }
        if failure.class == FailureClass::Gone {
            self.attempt_log.halt(HaltCause::Gone);
        }
    }

    /// Handles a failure that affects only this lane. Returns the lane's backoff delay, or `None` if the lane
    /// continues immediately.
    fn fail_in_lane(
        &mut self,
        lane: usize,
        batch: Vec<Delivery>,
        failure: &Failure,
    ) -> Option<Duration> {
        if let [delivery] = &batch[..]
            && self.should_dead_letter(lane, delivery, failure)
        {
            self.dead_letter(lane, delivery, failure);
            self.lanes.complete(lane, &batch);
            return None;
        }
        self.lanes.halve(lane, batch.len());
        if failure.class == FailureClass::Rejected && batch.len() > 1 {
            self.lanes.requeue(lane, batch);
            return None;
        }
        let first = batch.first().map(|delivery| (delivery.sequence, delivery.event_id));
        let (sequence, event_id) = first.unwrap_or_default();
        let failures = self.lanes.park(lane, batch);
        let delay = match failure.class {
            FailureClass::Transient | FailureClass::Down => self.policy.transient.delay(failures),
            FailureClass::Rejected | FailureClass::Gone => self.policy.rejected.delay(failures),
        };
        // Log at exponentially growing intervals, so that a long outage doesn't flood the log.
        if failures.is_power_of_two() {
            let (org, sink, class) =
                (&self.sink.org_id, &self.sink.sink_id, failure.class.as_str());
            tracing::warn!(
                %org, %sink, sequence, %event_id, class, failures, ?delay, %failure,
                "delivery failed; retrying"
            );
        }
        self.parked.push(Box::pin(async move {
            tokio::time::sleep(delay).await;
            lane
        }));
        Some(delay)
    }

    /// Whether an event becomes a dead letter: the destination rejects the event, or keeps failing
    /// on this event while accepting others.
    fn should_dead_letter(&mut self, lane: usize, delivery: &Delivery, failure: &Failure) -> bool {
        let (failures, since) = self.lanes.failures(lane);
        let is_permanent = match failure.class {
            FailureClass::Rejected => true,
            FailureClass::Transient => match self.sink.attempts_max {
                Some(attempts_max) => failures + 1 >= attempts_max,
                None => {
                    failures + 1 >= DEFAULT_ATTEMPTS_MAX
                        && since.zip(self.last_delivered_at).is_some_and(|(since, at)| at > since)
                }
            },
            FailureClass::Down | FailureClass::Gone => false,
        };
        if !is_permanent || delivery.is_letter {
            return is_permanent;
        }
        // If the dead-letter queue is full, the event stays in its lane and blocks it.
        if !self.dead_letters.queue.has_room(delivery.body.len()) {
            self.blocked_event_bytes = Some(delivery.body.len());
            return false;
        }
        self.journal.supports_dead_letters().unwrap_or_else(|error| {
            tracing::error!(%error, "failed to read the cluster version");
            false
        })
    }

    /// Dead-letters a failed event and, in strict order, the queued events of the same document.
    fn dead_letter(&mut self, lane: usize, delivery: &Delivery, failure: &Failure) {
        let attempts = self.lanes.failures(lane).0 + 1;
        let queue = &mut self.dead_letters.queue;
        if delivery.is_letter {
            queue.record_rejected(delivery.sequence, attempts, failure);
        } else {
            queue.dead_letter(delivery, attempts, Some(failure));
            if queue.blocks(delivery) {
                let queued = self.lanes.remove_document(lane, delivery);
                queued.iter().for_each(|waiting| queue.dead_letter(waiting, 0, None));
            }
        }
        let (org, sink, sequence) = (&self.sink.org_id, &self.sink.sink_id, delivery.sequence);
        let (app, document) = (&delivery.app, &delivery.document);
        tracing::warn!(
            %org, %sink, sequence, %app, %document, attempts, %failure,
            "event moved to the dead-letter queue; redrive or discard it"
        );
    }
}
