//! Handles failed delivery attempts by backing off, splitting the batch, or dead-lettering the event.

use std::time::Duration;

use peat_gateway_state::record::HaltCause;
use tokio::time::Instant;

use super::Worker;
use crate::journal::Journal;
use crate::sinks::{Delivery, Failure, FailureClass};

/// If a sink has no `attempts_max`, an event is dead-lettered after this many failed attempts, provided that
/// other events were delivered in the meantime.
pub(crate) const TRIES_MAX: u32 = 16;

impl<J: Journal> Worker<J> {
    /// Decides whether a failed batch is retried, split or dead-lettered.
    pub(super) fn fail(&mut self, lane: usize, batch: Vec<Delivery>, failure: &Failure) {
        let now = Instant::now();
        let delay = if failure.class == FailureClass::Down {
            if let Some(delay) = self.breaker.trip(&self.policy, now) {
                let (org, sink) = (&self.sink.org_id, &self.sink.sink_id);
                tracing::warn!(%org, %sink, ?delay, %failure, "sink is unavailable; retrying");
            }
            self.lanes.returned(lane, batch);
            Some(Duration::ZERO)
        } else {
            self.breaker.record_response(now);
            self.fail_in_lane(lane, batch, failure)
        };
        if let Some(asked) = failure.retry_after {
            self.breaker.open_for(asked.min(self.policy.retry_after_max), now);
        }
        let open_for = self.breaker.half_opens_at(now).map_or(Duration::ZERO, |at| at - now);
        match delay {
            Some(delay) => self.logbook.failing(failure, delay.max(open_for)),
            None => self.logbook.recovered(),
        }
        if failure.class == FailureClass::Gone {
            self.logbook.halt(HaltCause::Gone);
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
            && self.is_refused_for_good(lane, delivery, failure)
        {
            self.set_aside(lane, delivery, failure);
            self.lanes.done(lane, &batch);
            return None;
        }
        self.lanes.halve(lane, batch.len());
        if failure.class == FailureClass::Rejected && batch.len() > 1 {
            self.lanes.returned(lane, batch);
            return None;
        }
        let first = batch.first().map(|delivery| (delivery.sequence, delivery.event_id));
        let (sequence, event_id) = first.unwrap_or_default();
        let failures = self.lanes.failed(lane, batch);
        let delay = match failure.class {
            FailureClass::Transient | FailureClass::Down => self.policy.transient.delay(failures),
            FailureClass::Rejected | FailureClass::Gone => self.policy.rejected.delay(failures),
        };
        // Log at exponentially growing intervals, so that a long outage doesn't flood the log.
        if failures.is_power_of_two() {
            let (org, sink, class) = (&self.sink.org_id, &self.sink.sink_id, failure.class.word());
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
    fn is_refused_for_good(&mut self, lane: usize, delivery: &Delivery, failure: &Failure) -> bool {
        let (failures, since) = self.lanes.failures(lane);
        let is_for_good = match failure.class {
            FailureClass::Rejected => true,
            FailureClass::Transient => match self.sink.attempts_max {
                Some(most) => failures + 1 >= most,
                None => {
                    failures + 1 >= TRIES_MAX
                        && since.zip(self.delivered_at).is_some_and(|(since, at)| at > since)
                }
            },
            FailureClass::Down | FailureClass::Gone => false,
        };
        if !is_for_good || delivery.is_letter {
            return is_for_good;
        }
        // If the dead-letter queue is full, the event stays in its lane and blocks it.
        if !self.desk.letters.has_room(delivery.body.len()) {
            self.wanted_room = Some(delivery.body.len());
            return false;
        }
        self.journal.keeps_letters().unwrap_or_else(|error| {
            tracing::error!(%error, "failed to read the cluster version");
            false
        })
    }

    /// Dead-letters a failed event and, in strict order, the queued events of the same document.
    fn set_aside(&mut self, lane: usize, delivery: &Delivery, failure: &Failure) {
        let attempts = self.lanes.failures(lane).0 + 1;
        let letters = &mut self.desk.letters;
        if delivery.is_letter {
            letters.refused(delivery.sequence, attempts, failure);
        } else {
            letters.set_aside(delivery, attempts, Some(failure));
            if letters.holds(delivery) {
                let behind = self.lanes.withdraw(lane, delivery);
                behind.iter().for_each(|waiting| letters.set_aside(waiting, 0, None));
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
