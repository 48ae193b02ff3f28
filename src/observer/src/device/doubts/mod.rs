//! The record of what a device may have written without telling the gateway. (ADR 0073)
//!
//! Events only add doubt. A doubt has a scope, and a time until which the device may have dropped writes. Only what the
//! device has reported after that time removes it.
//!
//! | Doubt | Scope | Removed by | Status |
//! |---|---|---|---|
//! | [`Pushed`] | A document | A probe | `complete` |
//! | [`Listed`] | A document | Another list | `catching_up` until the first of those, after a background check only once that is overdue |
//! | Possible loss | All documents | A check | `complete` |
//! | Probable loss | All documents | A check | `catching_up` |
//!
//! Whatever this record doesn't name is in doubt since the last check, which is why checks also recur.

mod listed;
mod pushed;

use std::time::Instant;

use crate::memory::MemoryBudget;
use listed::Listed;
use pushed::Pushed;

/// Writes that the device has probably dropped.
#[derive(Clone, Copy)]
struct ProbableLoss {
    until: Instant,
    /// An estimate of the documents that are affected. A check has its own once it has compared the device's keys.
    documents: u64,
}

/// One device's doubts.
pub(super) struct Doubts {
    pub(super) pushed: Pushed,
    pub(super) listed: Listed,
    possible_until: Option<Instant>,
    probable: Option<ProbableLoss>,
}

impl Doubts {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            pushed: Pushed::default(),
            listed: Listed::new(budget),
            possible_until: None,
            probable: None,
        }
    }

    /// Records that the device may have dropped a write of any document.
    pub(super) fn add_possible_loss(&mut self, until: Instant) {
        self.possible_until = self.possible_until.max(Some(until));
    }

    /// Records that the device has probably dropped writes, of at least this many documents.
    pub(super) fn add_probable_loss(&mut self, until: Instant, documents: u64) {
        let loss = self.probable.get_or_insert(ProbableLoss { until, documents });
        loss.until = loss.until.max(until);
        loss.documents = loss.documents.max(documents);
    }

    pub(super) fn possible_loss_until(&self) -> Option<Instant> {
        self.possible_until
    }

    pub(super) fn probable_loss_until(&self) -> Option<Instant> {
        self.probable.map(|loss| loss.until)
    }

    /// Returns the number of documents that are probably missing, and whose keys are unknown.
    pub(super) fn lost_documents(&self) -> u64 {
        self.probable.map_or(0, |loss| loss.documents)
    }

    /// Whether the formation can't be called complete while the device is connected.
    pub(super) fn is_urgent(&self) -> bool {
        self.probable.is_some() || self.listed.is_urgent()
    }

    /// Records that the device has reported something new. It may be any of the lost documents but the last.
    pub(super) fn record_found(&mut self) {
        if let Some(loss) = self.probable.as_mut().filter(|loss| loss.documents > 1) {
            loss.documents -= 1;
        }
    }

    /// Records that a check, whose evidence is no older than `began_at`, knows which documents the gateway lacks.
    pub(super) fn record_survey(&mut self, began_at: Instant) {
        if let Some(loss) = self.probable.as_mut().filter(|loss| loss.until <= began_at) {
            loss.documents = 0;
        }
    }

    /// Records that the device has reported every document to such a check.
    pub(super) fn record_check(&mut self, began_at: Instant) {
        self.possible_until.take_if(|until| *until <= began_at);
        self.probable.take_if(|loss| loss.until <= began_at);
    }

    /// Gives up on the lost documents of a disconnected device. Its next connect adds doubt about all of them again.
    pub(super) fn dismiss(&mut self) {
        self.probable = None;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_check_that_asks_after_the_last_loss_removes_its_doubt_and_its_count() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for first in 0..4 {
            for second in 0..4 {
                for asked in 0..4 {
                    let mut doubts = Doubts::new(&MemoryBudget::of_bytes(1 << 20));
                    for until in [first, second] {
                        doubts.add_possible_loss(at(until));
                        doubts.add_probable_loss(at(until), 3);
                    }
                    let remains = asked < first.max(second);
                    doubts.record_survey(at(asked));
                    assert_eq!(doubts.lost_documents() > 0, remains);
                    assert!(doubts.is_urgent());
                    doubts.record_check(at(asked));
                    assert_eq!(doubts.is_urgent(), remains);
                    assert_eq!(doubts.possible_loss_until().is_some(), remains);
                }
            }
        }
    }
}
