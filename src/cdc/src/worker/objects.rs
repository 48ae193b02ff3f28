//! When accumulated events are sent, and when a failed upload is repeated to a destination that writes objects.
//!
//! An object is named after its content. A retry with other events would store those of an upload whose response was lost
//! a second time, so a batch is split only if its events may be the cause.

use peat_gateway_host::clock::unix_ms;
use tokio::time::Instant;

use super::Worker;
use crate::journal::Journal;
use crate::milliseconds;
use crate::sinks::{Delivery, Failure, FailureClass};

/// Size in bytes up to which events accumulate however little memory the node has.
const ACCUMULATED_BYTES_MIN: usize = 4 << 20;
/// How often a batch is repeated after failures that its size may have caused.
const REPEATS_MAX: u32 = 2;
/// How many retries of rejected batches pass between two probes with one of their events.
const RETRIES_PER_PROBE: u32 = 4;

impl<J: Journal> Worker<J> {
    /// Whether the lanes can take an event of this size.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.lanes.has_room(bytes)
            || (self.lanes.has_room_in_object(bytes) && self.may_accumulate())
    }

    fn may_accumulate(&self) -> bool {
        self.lanes.bytes() < ACCUMULATED_BYTES_MIN
            || self.journal.memory().is_none_or(|memory| memory.has_spare())
    }

    /// Ends the wait for more events if this one has already waited for as long, as after an outage.
    pub(super) fn note_backlog(&mut self, delivery: &Delivery) {
        if self.lingers_until.is_some()
            && delivery.observed_at + milliseconds(self.destination.linger()) <= unix_ms()
        {
            self.lingers_until = None;
        }
    }

    /// Releases the accumulated events if they are due. Otherwise, returns when they will be.
    pub(super) fn release_accumulated(&mut self, now: Instant) -> Option<Instant> {
        if !self.lanes.is_accumulating() {
            return None;
        }
        let may_wait =
            self.pending.is_empty() && !self.lanes.has_full_batch() && self.may_accumulate();
        let until = self.lingers_until.filter(|at| may_wait && *at > now);
        if until.is_none() {
            self.lanes.release();
            self.lingers_until = Some(now + self.destination.linger());
        }
        until
    }

    /// Returns one event of a batch that keeps being rejected as a whole, in case that is due to its content or size. It
    /// is the first of a random document, and is stored again with its batch.
    pub(super) fn object_probe(
        &self,
        held: impl Iterator<Item = usize>,
        retries: u32,
    ) -> Option<Delivery> {
        if !self.limits.writes_objects || retries == 0 || !retries.is_multiple_of(RETRIES_PER_PROBE)
        {
            return None;
        }
        let repeated =
            held.filter(|lane| self.lanes.repeats(*lane).is_some() && self.lanes.queued(*lane) > 1);
        let first =
            self.lanes.first_of_random_document(fastrand::choice(Vec::from_iter(repeated))?)?;
        Some(Delivery { is_dead_letter: true, ..first.clone() })
    }

    /// Whether a failed batch is retried as it was.
    pub(super) fn repeats_objects(
        &self,
        lane: usize,
        batch: &[Delivery],
        failure: &Failure,
    ) -> bool {
        self.limits.writes_objects
            && !self.lanes.is_isolated(lane)
            && match failure.class {
                // Unless another folder is accepted meanwhile, the whole bucket is denied.
                FailureClass::Rejected => {
                    !self.evidence.implicates(lane)
                        && !self.evidence.is_splitting(lane)
                        && !batch.iter().any(Delivery::is_retried_dead_letter)
                }
                FailureClass::Down => {
                    !failure.is_ambiguous || self.lanes.repeats(lane) < Some(REPEATS_MAX)
                }
                FailureClass::Transient | FailureClass::Gone => false,
            }
    }
}
