//! Finds the documents whose writes a list, or a push without a probe, may have suppressed.
//!
//! peat-mesh doesn't push a document that it has just listed, so a write at that moment goes unannounced. The next write
//! or its probe makes up for that in a document that changes regularly. If the device is updating other documents,
//! those that it listed meanwhile are listed again once it pauses.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crate::memory::{Charge, MemoryBudget, Usage};

/// Estimated memory of an entry.
const ENTRY_BYTES: usize = 24;

/// The documents that one connection has listed, by position.
pub(super) struct Cooldowns {
    /// Those that were listed recently while the device seemed idle, oldest first.
    recent: VecDeque<(Instant, u64)>,
    /// Those to list again, because it listed them while it was writing, or because no probe followed their push.
    exposed: BTreeSet<u64>,
    /// Since when there have been any.
    exposed_at: Option<Instant>,
    /// When the device last updated a document that doesn't change regularly. `None` once it has paused.
    written_at: Option<Instant>,
    charge: Charge,
}

impl Cooldowns {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        let (recent, exposed, exposed_at, written_at) = Default::default();
        Self { recent, exposed, exposed_at, written_at, charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Records a list's entry, which includes any write that was suppressed earlier.
    pub(super) fn record_listed(&mut self, position: u64, now: Instant) {
        if self.written_at.is_some() {
            self.exposed.insert(position);
        } else {
            self.exposed.remove(&position);
            self.recent.push_back((now, position));
        }
    }

    /// Records a push of a new version, which includes any write that was suppressed.
    pub(super) fn record_push(
        &mut self,
        position: impl FnOnce() -> u64,
        is_irregular: bool,
        now: Instant,
    ) {
        if is_irregular {
            self.written_at = Some(now);
            self.exposed.extend(self.recent.drain(..).map(|(_, position)| position));
        }
        if self.is_exposed() {
            self.exposed.remove(&position());
        }
    }

    /// Records a push that may have suppressed a write, and that neither a probe nor a check follows.
    pub(super) fn expose(&mut self, position: u64) {
        self.exposed.insert(position);
    }

    /// Ends a round. A device has paused if it hasn't written for `pause`.
    pub(super) fn record_round(&mut self, pause: Duration, now: Instant) {
        self.written_at.take_if(|at| now > *at + pause);
        self.recent.drain(..self.recent.partition_point(|(at, _)| now > *at + pause));
        self.recent.shrink_to(2 * self.recent.len());
        self.exposed_at = self.is_exposed().then(|| self.exposed_at.unwrap_or(now));
        self.charge.set((self.recent.len() + self.exposed.len()) * ENTRY_BYTES);
    }

    /// Whether a write may be missing.
    pub(super) fn is_exposed(&self) -> bool {
        !self.exposed.is_empty()
    }

    /// Takes the documents to list again, if the device has paused or they have waited for `patience`.
    pub(super) fn take_due(&mut self, patience: Duration, now: Instant) -> BTreeSet<u64> {
        if self.written_at.is_some() && self.exposed_at.is_none_or(|at| now < at + patience) {
            return BTreeSet::new();
        }
        self.exposed_at = None;
        std::mem::take(&mut self.exposed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Lists documents 1 and 2 in round 10, while the device updates document 2 in the rounds `writes`. Returns the
    /// first round in which any are due, and which.
    fn first_due(writes: std::ops::Range<u32>, is_irregular: bool) -> Option<(u32, Vec<u64>)> {
        let (mut cooldowns, start) =
            (Cooldowns::new(&MemoryBudget::of_bytes(1 << 20)), Instant::now());
        (0..200).find_map(|round| {
            let now = start + SECOND * round;
            if round == 10 {
                [1, 2].into_iter().for_each(|position| cooldowns.record_listed(position, now));
            }
            if writes.contains(&round) {
                cooldowns.record_push(|| 2, is_irregular, now);
            }
            cooldowns.record_round(5 * SECOND, now);
            let due = Vec::from_iter(cooldowns.take_due(120 * SECOND, now));
            (!due.is_empty()).then_some((round, due))
        })
    }

    #[test]
    fn list_is_repeated_only_if_irregular_updates_were_close_to_it() {
        assert_eq!(first_due(0..4, true), None);
        assert_eq!(first_due(17..20, true), None);
        assert_eq!(first_due(0..200, false), None);
        assert_eq!(first_due(0..8, true), Some((13, vec![1, 2])));
        assert_eq!(first_due(12..20, true), Some((25, vec![1])));
        assert_eq!(first_due(0..200, true), Some((130, vec![1])));
    }

    #[test]
    fn document_that_a_check_has_listed_since_its_push_is_not_listed_again() {
        let (mut cooldowns, now) =
            (Cooldowns::new(&MemoryBudget::of_bytes(1 << 20)), Instant::now());
        [1, 2].into_iter().for_each(|position| cooldowns.expose(position));
        cooldowns.record_listed(1, now);
        assert_eq!(cooldowns.take_due(SECOND, now), BTreeSet::from([2]));
    }
}
