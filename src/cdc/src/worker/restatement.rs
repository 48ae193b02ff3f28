//! Sends a document's current state again after a dead letter has overwritten it with an older one. (INV-3)
//!
//! The dead letter counts as delivered only once that *restatement* is, so a failure or a new leader repeats both.

use super::Worker;
use crate::journal::Journal;
use crate::sinks::{Delivery, PRESENCE_KIND};

impl<J: Journal> Worker<J> {
    /// Handles a dead letter, or its restatement, that the destination has accepted.
    pub(super) fn settle_dead_letter(&mut self, delivery: &Delivery) {
        match self.dead_letters.queue.take_restated(delivery) {
            Some(sequence) => self.dead_letters.queue.record_delivered(sequence),
            None if self.overwrote_latest(delivery) => self.dead_letters.restate(delivery),
            None => self.dead_letters.queue.record_delivered(delivery.sequence),
        }
    }

    /// Whether the document's latest event may have been delivered before this one. Otherwise, it still follows.
    fn overwrote_latest(&self, delivery: &Delivery) -> bool {
        let queue = &self.dead_letters.queue;
        if !queue.has_states() || delivery.kind == PRESENCE_KIND {
            return false;
        }
        match self.journal.latest_sequence(&self.sink.org_id, &delivery.app, &delivery.document) {
            Ok(Some(latest)) => {
                latest > delivery.sequence
                    && self.progress.is_acknowledged(latest)
                    && !queue.contains(latest)
            }
            // The document's deletion was forgotten, or its formation was deleted.
            Ok(None) => queue.is_overtaken(delivery.sequence),
            Err(_) => true,
        }
    }
}
