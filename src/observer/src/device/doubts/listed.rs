//! The documents that a device has listed or offered while it was writing, or pushed in a backlog that is too large to probe.
//!
//! peat-mesh doesn't push a document that it has just listed, so a write at that moment goes unannounced. The next write
//! or its probe makes up for that in a document that changes regularly. If the device is updating other documents, those
//! that it listed meanwhile are listed again once it pauses.
//!
//! The status waits for the first repetition: at once if it has waited for the check, and otherwise only when the
//! repetition is overdue. A fleet's recurring checks would else keep its formation from ever being `complete`.
//! Each further one waits twice as long as the last, so no pattern of writes keeps a device listing.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crate::device::timing::POLL_INTERVAL;
use crate::memory::{Charge, MemoryBudget, Usage};

/// Estimated memory of an entry.
const ENTRY_BYTES: usize = 24;
/// Maximum number of times that the waits double. The recurring check comes earlier than that.
const DOUBLINGS_MAX: u32 = 12;
/// How long the doubt from a background check's list may last before the status shows it.
const BACKGROUND_GRACE: Duration = POLL_INTERVAL.saturating_mul(4);

/// The progress of the repetition that the status waits for.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Awaited {
    /// It follows a check in the background, and becomes pending once it is overdue.
    Tolerated,
    /// It starts if any document is in doubt.
    Pending,
    Arriving,
}

/// One device's documents that wait for another list, by position.
pub(in crate::device) struct Listed {
    /// Those that were listed recently while the device seemed idle, oldest first.
    recent: VecDeque<(Instant, u64)>,
    doubted: BTreeSet<u64>,
    /// Since when there have been any.
    since: Option<Instant>,
    /// When the device last updated a document that doesn't change regularly.
    written_at: Option<Instant>,
    /// How close to a list such an update has to be to put it in doubt.
    window: Duration,
    /// How often documents have been listed again since the last check of all of them.
    repeats: u32,
    awaited: Option<Awaited>,
    charge: Charge,
}

impl Listed {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            recent: VecDeque::new(),
            doubted: BTreeSet::new(),
            since: None,
            written_at: None,
            window: POLL_INTERVAL,
            repeats: 0,
            awaited: None,
            charge: budget.charge(Usage::SyncState, 0),
        }
    }

    /// Records a list's entry, which includes any write that was suppressed earlier.
    pub(in crate::device) fn record_entry(&mut self, position: u64, now: Instant) {
        self.doubted.remove(&position);
        self.record_offer(position, now);
    }

    /// Records that the device has sent a document, which starts its cooldown.
    pub(in crate::device) fn record_offer(&mut self, position: u64, now: Instant) {
        if self.has_paused(self.window, now) {
            self.recent.push_back((now, position));
        } else {
            self.doubted.insert(position);
        }
    }

    /// Records a push of a new version, which includes any write that was suppressed.
    pub(in crate::device) fn record_push(
        &mut self,
        position: impl FnOnce() -> u64,
        is_irregular: bool,
        now: Instant,
    ) {
        if is_irregular {
            self.written_at = Some(now);
            self.doubted.extend(self.recent.drain(..).map(|(_, position)| position));
        }
        if !self.doubted.is_empty() {
            self.doubted.remove(&position());
        }
    }

    /// Records a push that may have suppressed a write, and that neither a probe nor a check follows.
    pub(in crate::device) fn add(&mut self, position: u64) {
        self.doubted.insert(position);
    }

    /// Ends a round, in which the link's delay has made `window` the time that counts as close to a list.
    pub(in crate::device) fn record_round(&mut self, window: Duration, now: Instant) {
        self.window = window;
        self.recent.drain(..self.recent.partition_point(|(at, _)| now > *at + window));
        self.recent.shrink_to(2 * self.recent.len());
        self.since = (!self.doubted.is_empty()).then(|| self.since.unwrap_or(now));
        let is_overdue = self.since.is_some_and(|since| now >= since + BACKGROUND_GRACE);
        if is_overdue && self.awaited == Some(Awaited::Tolerated) {
            self.awaited = Some(Awaited::Pending);
        }
        self.charge.set((self.recent.len() + self.doubted.len()) * ENTRY_BYTES);
    }

    /// Records that a check of all documents has started, and whether the status waits for it.
    pub(in crate::device) fn record_check_start(&mut self, is_awaited: bool) {
        self.repeats = 0;
        let is_urgent = is_awaited || self.is_urgent();
        self.awaited = Some(if is_urgent { Awaited::Pending } else { Awaited::Tolerated });
    }

    /// Records that no list is arriving.
    pub(in crate::device) fn record_check_end(&mut self) {
        self.awaited.take_if(|awaited| *awaited == Awaited::Arriving);
    }

    /// Forgets the documents, because the link has closed. The next connect adds doubt about all of them.
    pub(in crate::device) fn clear(&mut self) {
        self.recent = VecDeque::new();
        self.doubted.clear();
        self.since = None;
        self.awaited = None;
        self.charge.set(0);
    }

    /// Whether the status waits for a repetition, or for its end.
    pub(super) fn is_urgent(&self) -> bool {
        match self.awaited {
            None | Some(Awaited::Tolerated) => false,
            Some(Awaited::Pending) => !self.doubted.is_empty(),
            Some(Awaited::Arriving) => true,
        }
    }

    /// Takes the documents to list again, if the device has paused or they have waited for `patience`.
    pub(in crate::device) fn take_due(
        &mut self,
        patience: Duration,
        now: Instant,
    ) -> Option<BTreeSet<u64>> {
        let factor = 1 << self.repeats.min(DOUBLINGS_MAX);
        let is_overdue = self.since.is_some_and(|since| now >= since + patience * factor);
        let is_due = is_overdue || self.has_paused(self.window * factor, now);
        if self.doubted.is_empty() || !is_due {
            return None;
        }
        self.since = None;
        self.repeats += 1;
        self.awaited = self.is_urgent().then_some(Awaited::Arriving);
        Some(std::mem::take(&mut self.doubted))
    }

    fn has_paused(&self, pause: Duration, now: Instant) -> bool {
        self.written_at.is_none_or(|at| now > at + pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The rounds in which document 1 is listed again, and in which that is urgent.
    struct Outcome {
        repeated: Vec<u32>,
        urgent: Vec<u32>,
    }

    /// Lists document 1 in round 10, while the device updates another one in the rounds that `writes` selects.
    fn run(is_irregular: bool, writes: impl Fn(u32) -> bool) -> Outcome {
        run_check(true, is_irregular, writes)
    }

    fn run_check(is_awaited: bool, is_irregular: bool, writes: impl Fn(u32) -> bool) -> Outcome {
        let mut listed = Listed::new(&MemoryBudget::of_bytes(1 << 20));
        listed.record_check_start(is_awaited);
        let mut outcome = Outcome { repeated: Vec::new(), urgent: Vec::new() };
        let start = Instant::now();
        for round in 0..3600 {
            let now = start + SECOND * round;
            if writes(round) {
                listed.record_push(|| 2, is_irregular, now);
            }
            listed.record_round(5 * SECOND, now);
            let is_repeated = listed.take_due(120 * SECOND, now).is_some();
            outcome.repeated.extend(is_repeated.then_some(round));
            outcome.urgent.extend(listed.is_urgent().then_some(round));
            if round == 10 || is_repeated {
                listed.record_entry(1, now);
                listed.record_check_end();
            }
        }
        outcome
    }

    #[test]
    fn list_is_repeated_only_if_irregular_updates_were_close_to_it() {
        assert_eq!(run(true, |round| round < 4).repeated, [0; 0]);
        assert_eq!(run(true, |round| (17..20).contains(&round)).repeated, [0; 0]);
        assert_eq!(run(false, |_| true).repeated, [0; 0]);
        assert_eq!(run(true, |round| round < 8).repeated, [13]);
        let later = run(true, |round| (12..20).contains(&round));
        assert_eq!(later.repeated, [25]);
        assert_eq!(later.urgent, Vec::from_iter(12..=25));
    }

    #[test]
    fn no_rhythm_of_writes_keeps_a_device_listing_or_its_doubt_urgent() {
        for period in 1..120 {
            let Outcome { repeated, urgent } = run(true, |round| round % period == 10 % period);
            assert!((1..=6).contains(&repeated.len()), "every {period} s: {repeated:?}");
            assert_eq!(urgent.last(), repeated.first(), "every {period} s");
        }
    }

    #[test]
    fn lists_of_a_background_check_are_repeated_alike_but_urgent_only_once_overdue() {
        for period in 1..120 {
            let writes = |round| round % period == 10 % period;
            let Outcome { repeated, urgent } = run_check(false, true, writes);
            assert_eq!(repeated, run(true, writes).repeated, "every {period} s");
            assert_eq!(urgent, Vec::from_iter(31..=repeated[0]), "every {period} s");
        }
    }

    #[test]
    fn doubt_that_is_no_longer_urgent_is_still_removed_once_the_writes_end() {
        for end in (20..3000).step_by(70) {
            let repeated = run(true, |round| round < end).repeated;
            let wait = repeated.last().unwrap() - end;
            assert!((5..=10 + end / 10).contains(&wait), "writes until {end}: {repeated:?}");
        }
    }

    #[test]
    fn document_that_a_check_has_listed_since_its_push_is_not_listed_again() {
        let mut listed = Listed::new(&MemoryBudget::of_bytes(1 << 20));
        let now = Instant::now();
        [1, 2].into_iter().for_each(|position| listed.add(position));
        listed.record_entry(1, now);
        assert_eq!(listed.take_due(SECOND, now), Some(BTreeSet::from([2])));
    }
}
