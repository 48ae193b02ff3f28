//! Lets a document's newer states overtake one that the destination keeps rejecting. (ADR 0032)
//!
//! ```text
//!   dead letters of one document    1 rejected     2 waiting     3 waiting
//!   a rejection that has ended      delivered  ──► delivered ──► delivered
//!   a bad version                   rejected   ──► delivered ──► delivered     1 is overtaken
//! ```
//!
//! Each *pass* tries a document's dead letters one at a time, oldest first, so none is overtaken unless it is still
//! being rejected. An overtaken dead letter blocks nothing, and stays until an operator redrives or discards it,
//! because delivering it would break the document's order. (INV-3)

use peat_gateway_state::command::RejectedEvent;
use peat_gateway_state::record::{DeadLetter, DeadLetterState, DeliveryOrder};

use super::{DeadLetterEntry, DeadLetters, Stage};
use crate::attempt_log::truncate;
use crate::lanes::DocumentId;
use crate::milliseconds;

/// Precedes the stored response of an overtaken dead letter. Later leaders recognize it, so it must not be reworded.
const OVERTAKEN: &str = "overtaken by a newer state, so only a redrive retries it: ";
/// Maximum number of a document's oldest rejected dead letters that a pass retries. It then skips to those that were
/// never tried, so that a long rejection doesn't flood the destination.
const PASS_RETRIES_MAX: usize = 8;

/// Whether a newer state was delivered before a stored dead letter.
pub(crate) fn is_overtaken(stored: &DeadLetter) -> bool {
    stored.answer.starts_with(OVERTAKEN)
}

impl DeadLetterEntry {
    pub(super) fn is_overtaken(&self) -> bool {
        self.rejection.answer.starts_with(OVERTAKEN)
    }

    pub(super) fn mark_overtaken(&mut self) {
        self.rejection.answer = truncate(&format!("{OVERTAKEN}{}", self.rejection.answer));
    }

    fn is_waiting(&self) -> bool {
        matches!(
            self.stage,
            Stage::Pending(DeadLetterState::Due) | Stage::Stored(DeadLetterState::Due)
        )
    }
}

impl DeadLetters {
    fn allows_overtaking(&self) -> bool {
        self.has_states && self.order == DeliveryOrder::Strict
    }

    /// Whether a newer state of a document waits for the next pass.
    pub(crate) fn has_waiting_state(&self, document: &DocumentId) -> bool {
        let newest = self.documents.get(document).and_then(|all| self.entries.get(all.last()?));
        self.allows_overtaking() && newest.is_some_and(DeadLetterEntry::is_waiting)
    }

    /// Whether a newer state was delivered before this dead letter.
    pub(crate) fn is_overtaken(&self, sequence: u64) -> bool {
        self.entries.get(&sequence).is_some_and(DeadLetterEntry::is_overtaken)
    }

    /// Starts a pass for each document with waiting states, because they have filled the queue.
    pub(crate) fn start_passes(&mut self) {
        let is_due =
            |one: &&DocumentId| self.has_waiting_state(one) && !self.turns.contains_key(*one);
        let due: Vec<DocumentId> = self.documents.keys().filter(is_due).cloned().collect();
        for document in due {
            let Some(oldest) = self.next_of(&document) else { continue };
            if let Some(entry) = self.entries.get_mut(&oldest) {
                entry.is_urgent = true;
            }
            self.set_turn(&document, Some(oldest));
        }
    }

    /// Continues a pass after a dead letter was rejected. An outage ends the pass, because the state that is in flight
    /// when the destination returns would overtake all earlier ones.
    pub(super) fn pass_rejected(
        &mut self,
        document: &DocumentId,
        sequence: u64,
        may_be_outage: bool,
    ) {
        let Some(all) = self.documents.get(document).filter(|_| self.allows_overtaking()) else {
            return;
        };
        let oldest = all.first().and_then(|oldest| self.entries.get(oldest));
        let has_waited = oldest.is_some_and(|oldest| {
            oldest.is_urgent
                || self.clock.now() >= oldest.created_at + milliseconds(self.policy.dead_letter_min)
        });
        let retries_all = all.range(..=sequence).nth(PASS_RETRIES_MAX - 1).is_none();
        let is_tried = |later: &u64| {
            retries_all
                || all.last() == Some(later)
                || self.entries.get(later).is_some_and(DeadLetterEntry::is_waiting)
        };
        let next = all.range(sequence + 1..).copied().find(is_tried);
        self.set_turn(document, next.filter(|_| has_waited && !may_be_outage));
    }

    /// Continues a pass after a dead letter was delivered, and marks the earlier ones as overtaken.
    pub(super) fn pass_delivered(&mut self, document: &DocumentId, sequence: u64) {
        let allows = self.allows_overtaking();
        let Some(all) = self.documents.get_mut(document).filter(|_| allows) else { return };
        let rest = all.split_off(&sequence);
        let next = rest.range(sequence + 1..).next().copied();
        for earlier in std::mem::replace(all, rest) {
            let Some(entry) = self.entries.get_mut(&earlier) else { continue };
            entry.mark_overtaken();
            entry.stage = Stage::Stored(DeadLetterState::Rejected);
            self.ready.remove(&earlier);
            self.report.refused.push(RejectedEvent { attempts: 0, ..entry.rejection.clone() });
        }
        self.set_turn(document, next);
    }

    /// Gives a dead letter the document's next attempt, or ends the pass.
    fn set_turn(&mut self, document: &DocumentId, sequence: Option<u64>) {
        match sequence {
            Some(sequence) => self.turns.insert(document.clone(), sequence),
            None => self.turns.remove(document),
        };
        self.mark_ready(document);
    }
}
