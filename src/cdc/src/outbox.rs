//! Delivers one message that isn't in the journal, such as a notification, by the rules of a sink's worker.
//!
//! ```text
//!   rejected ──► split ──► a part is accepted, or else the notice ──► three more failures ──► the part is dropped
//! ```
//!
//! As with a dead letter, only the acceptance of something else shows that a part is to blame (ADR 0032). If there is
//! nothing else, a notice without the message's content serves as the probe. It also tells the reader what is missing.

use std::collections::VecDeque;

use tokio::time::Instant;

use super::retry::retry_delay;
use super::sinks::{Delivery, Destination, Failure, FailureClass};
use super::worker::evidence::Evidence;
use super::worker::failures::DEFAULT_ATTEMPTS_MAX;

/// Number of rejections after which a part is suspect. One may be a deployment that is half done.
const REJECTIONS_MIN: u32 = 2;
/// Maximum number of parts while nothing is accepted, so that an outage doesn't end in a flood of small messages.
const UNPROVEN_PARTS_MAX: usize = 8;

/// What an [`Outbox`] delivers.
pub trait Message: Sized {
    /// Encodes the message. Each part has an ID of its own.
    fn delivery(&self) -> Delivery;

    /// Divides the content between two messages, in any order; `None` if it can't be divided.
    fn split(&self) -> Option<[Self; 2]>;
}

/// The parts of a message that are left to deliver.
pub struct Outbox<M> {
    /// Each with its number in `evidence`.
    parts: VecDeque<(usize, M)>,
    next_number: usize,
    notice: Delivery,
    sends_notice: bool,
    is_announced: bool,
    dropped: usize,
    evidence: Evidence,
    /// The number of failed attempts since the last success.
    failures: u32,
    next_at: Instant,
}

impl<M: Message> Outbox<M> {
    /// Starts to deliver `message`. `notice` says that it wasn't accepted.
    pub fn new(message: M, notice: Delivery) -> Self {
        Self {
            parts: [(0, message)].into(),
            next_number: 1,
            notice,
            sends_notice: false,
            is_announced: false,
            dropped: 0,
            evidence: Evidence::default(),
            failures: 0,
            next_at: Instant::now(),
        }
    }

    /// Whether the next attempt may start.
    pub fn is_due(&self) -> bool {
        self.next_at <= Instant::now()
    }

    /// Returns the number of parts that were dropped, once nothing is left to send.
    pub fn outcome(&self) -> Option<usize> {
        (self.parts.is_empty() && !self.sends_notice).then_some(self.dropped)
    }

    /// Delays the next attempt after a failure, which is `None` if the destination couldn't be opened.
    pub fn back_off(&mut self, failure: Option<&Failure>) {
        self.failures = self.failures.saturating_add(1);
        self.next_at = Instant::now() + retry_delay(self.failures, failure);
    }

    /// Makes one attempt.
    ///
    /// # Errors
    /// It has failed, and the next one is delayed.
    pub async fn attempt(&mut self, destination: &dyn Destination) -> Result<(), Failure> {
        let part = self.parts.front().filter(|_| !self.sends_notice);
        let delivery = part.map_or_else(|| self.notice.clone(), |(_, part)| part.delivery());
        let start = self.evidence.start();
        let result = destination.deliver(&[delivery]).await.map(drop);
        let part = if self.sends_notice { None } else { self.parts.pop_front() };
        match &result {
            Ok(()) => {
                self.evidence.record_success(start);
                self.failures = 0;
                self.is_announced |= std::mem::take(&mut self.sends_notice);
            }
            Err(failure) => {
                self.back_off(Some(failure));
                let is_rejected = failure.class == FailureClass::Rejected;
                let is_own = is_rejected
                    || (failure.class == FailureClass::Transient && !failure.is_rate_limit);
                match part {
                    Some((number, part)) if is_own => {
                        let failures = self.evidence.record_failure(number, start, 0, false);
                        self.judge(number, part, is_rejected, failures);
                    }
                    Some(part) => self.parts.push_front(part),
                    None => {
                        // The last notice can't be replaced by anything.
                        self.is_announced |= is_rejected && self.parts.is_empty();
                        self.sends_notice = false;
                    }
                }
            }
        }
        self.sends_notice |= self.parts.is_empty() && self.dropped > 0 && !self.is_announced;
        result
    }

    /// Splits, drops or requeues a part that may have caused its failure.
    fn judge(&mut self, number: usize, part: M, is_rejected: bool, failures: u32) {
        let is_implicated = self.evidence.strikes(number) > 0;
        let is_suspect =
            failures >= if is_rejected { REJECTIONS_MIN } else { DEFAULT_ATTEMPTS_MAX };
        // A request that failed in another way may have been processed, and its parts would be duplicates.
        let splits = is_implicated
            || (is_suspect && is_rejected && self.parts.len() + 2 <= UNPROVEN_PARTS_MAX);
        if let Some(halves) = splits.then(|| part.split()).flatten() {
            self.parts.extend((self.next_number..).zip(halves));
            self.next_number += 2;
        } else if self.evidence.is_bad(number) {
            self.dropped += 1;
        } else {
            self.parts.push_back((number, part));
            let is_stuck = |(number, _): &(usize, M)| {
                self.evidence.is_suspect(*number) && !self.evidence.implicates(*number)
            };
            self.sends_notice = is_suspect && self.parts.iter().all(is_stuck);
        }
    }
}
