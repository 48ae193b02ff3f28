//! Infers from a device's messages whether it has reached its limit of 100 pushes. It then drops writes of any document,
//! and says nothing about that.
//!
//! An application writes 300 documents at once, and its device pushes the first 100. Without this module, the formation
//! would be `complete` without the other 200 until the periodic check, hours later.

use std::ops::Add;
use std::time::{Duration, Instant};

use super::rhythm::Timing;

/// The pushes in a row from which a device is assumed to have reached its limit.
const BURST_PUSHES: u64 = 90;
/// The pushes in a round from which a burst continues.
const BURST_ROUND_PUSHES_MIN: u64 = 25;
/// The changes in a round that suggest a bulk write. A device's limiter refills in steps of this size.
const BULK_CHANGES_MIN: u64 = 10;
/// The time between those steps. A device that was still dropping writes after that would have pushed another.
const REFILL_PERIOD: Duration = Duration::from_millis(100);
/// Maximum number of responses that are expected at once. Many replies get none.
const RESPONSES_EXPECTED_MAX: u64 = 256;

/// What a device has sent in the current round, outside of lists.
#[derive(Clone, Copy, Default)]
struct Round {
    /// Pushes that announced something new.
    changes: u64,
    /// All other messages: responses, polls and echoes.
    others: u64,
    /// Messages that brought or announced something new, including responses.
    update: u64,
    /// Pushes that continue a [rhythm](super::rhythm), even if another device was the first with their versions.
    periodic: u64,
}

/// The messages of consecutive rounds.
#[derive(Clone, Copy, Default)]
struct Run {
    /// Those that have used up the device's limit.
    pushes: u64,
    update: u64,
}

impl Add for Run {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { pushes: self.pushes + other.pushes, update: self.update + other.update }
    }
}

/// What the device's limit has done to it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Limit {
    Unreached,
    /// The device may have reached it, with offers that had little news, or with writes that haven't ended.
    Strained,
    /// The device has reached it while it was writing.
    Exceeded,
}

/// The result of a round.
#[derive(Clone, Copy)]
pub(super) struct Activity {
    pub limit: Limit,
    pub pushes: u64,
    /// The pushes that announced something new.
    pub changes: u64,
    /// Whether those suggest a bulk write.
    pub is_bulk: bool,
    /// Until when the device may have dropped writes.
    pub until: Instant,
}

/// The pushes on one link.
pub(super) struct Bursts {
    round: Round,
    /// The current burst, or else the last round.
    run: Run,
    pushed_at: Instant,
    is_bursting: bool,
    /// The pushes of the last round.
    last_pushes: u64,
    responses_expected: u64,
}

impl Bursts {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            round: Round::default(),
            run: Run::default(),
            pushed_at: now,
            is_bursting: false,
            last_pushes: 0,
            responses_expected: 0,
        }
    }

    /// Records a message that wasn't part of a list.
    pub(super) fn record_message(
        &mut self,
        timing: Timing,
        is_response: bool,
        is_news: bool,
        now: Instant,
    ) {
        if timing == Timing::Delayed {
            return;
        }
        let is_change = is_news && !is_response;
        self.round.periodic += u64::from(timing == Timing::Periodic);
        self.round.changes += u64::from(is_change);
        self.round.others += u64::from(!is_change);
        self.round.update += u64::from(is_news);
        if !is_response {
            self.pushed_at = now;
        }
    }

    /// Returns the pushes of the current round, in which the gateway has sent `frames_sent`.
    fn pushes(&self, frames_sent: u64) -> u64 {
        // Polls and echoes use up the device's limit like any other push.
        self.round.changes + self.round.others.saturating_sub(self.responses_expected + frames_sent)
    }

    /// Whether those are mostly periodic updates, and too few for a burst that began in the last round.
    pub(super) fn is_routine(&self, frames_sent: u64) -> bool {
        let pushes = self.pushes(frames_sent);
        let is_periodic = 2 * self.round.periodic >= pushes.max(1);
        is_periodic && self.last_pushes + pushes < BURST_PUSHES
    }

    /// Ends a round in which the gateway sent `frames_sent`. On a link that `is_busy`, a burst arrives spread out.
    pub(super) fn record_round(&mut self, frames_sent: u64, is_busy: bool) -> Activity {
        let pushes = self.pushes(frames_sent);
        let is_rapid = pushes >= BURST_ROUND_PUSHES_MIN && !self.is_routine(frames_sent);
        let round = std::mem::take(&mut self.round);
        let expected = self.responses_expected + frames_sent;
        self.responses_expected = expected.saturating_sub(round.others).min(RESPONSES_EXPECTED_MAX);
        self.last_pushes = pushes;
        let is_spread = is_busy && (pushes > 0 || self.is_bursting);
        self.is_bursting = is_rapid || is_spread;
        let latest = Run { pushes, update: round.update };
        let run = self.run + latest;
        self.run = if self.is_bursting { run } else { latest };
        // A device that keeps writing below its limit drops nothing, so a long run counts only once it has ended.
        let has_overflowed =
            pushes >= BURST_PUSHES || (run.pushes >= BURST_PUSHES && !self.is_bursting);
        let limit = if has_overflowed && run.update >= BULK_CHANGES_MIN {
            Limit::Exceeded
        } else if run.pushes >= BURST_PUSHES {
            Limit::Strained
        } else {
            Limit::Unreached
        };
        let sporadic = round.changes.saturating_sub(round.periodic);
        let is_bulk = round.changes >= BULK_CHANGES_MIN && 2 * sporadic >= BULK_CHANGES_MIN;
        Activity {
            limit,
            pushes,
            changes: round.changes,
            is_bulk,
            until: self.pushed_at + REFILL_PERIOD,
        }
    }

    /// Whether the device is in a burst, so that a check would miss the rest of it.
    pub(super) fn is_bursting(&self) -> bool {
        self.is_bursting
    }

    /// Whether that burst includes writes, whose rest is lost if the link is.
    pub(super) fn is_writing(&self) -> bool {
        self.is_bursting && self.run.update > 0
    }

    /// Whether the device pushed nothing in the last round.
    pub(super) fn is_idle(&self) -> bool {
        self.last_pushes == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a round for each count of changes, after a round with `offers` that bring no news.
    fn limits(offers: u64, is_busy: bool, changes: &[u64]) -> Vec<Limit> {
        let now = Instant::now();
        let mut bursts = Bursts::new(now);
        (0..offers).for_each(|_| bursts.record_message(Timing::Sporadic, false, false, now));
        bursts.record_round(0, false);
        let round = |count: &u64| {
            (0..*count).for_each(|_| bursts.record_message(Timing::Sporadic, false, true, now));
            bursts.record_round(0, is_busy && *count > 0).limit
        };
        changes.iter().map(round).collect()
    }

    #[test]
    fn burst_exceeds_the_limit_as_soon_as_it_ends_however_it_is_spread() {
        for first in 0..=110 {
            assert!(
                limits(0, false, &[first, 110 - first, 0]).contains(&Limit::Exceeded),
                "{first}"
            );
        }
        let spread = [[4; 25].as_slice(), &[0, 0]].concat();
        assert_eq!(
            limits(0, true, &spread)[24..],
            [Limit::Strained, Limit::Exceeded, Limit::Unreached]
        );
    }

    #[test]
    fn smaller_burst_exceeds_the_limit_that_offers_have_just_used_up() {
        assert!(limits(100, false, &[40, 0]).contains(&Limit::Exceeded));
        assert!(!limits(100, false, &[0, 40, 0]).contains(&Limit::Exceeded));
        assert!(!limits(0, false, &[40, 0]).contains(&Limit::Exceeded));
    }

    #[test]
    fn steady_writes_below_the_limit_do_not_exceed_it() {
        assert!(!limits(0, false, &[50; 300]).contains(&Limit::Exceeded));
    }

    #[test]
    fn responses_are_no_burst_but_polls_are() {
        let now = Instant::now();
        for (frames_sent, limit) in [(100, Limit::Unreached), (0, Limit::Strained)] {
            let mut bursts = Bursts::new(now);
            (0..100).for_each(|_| bursts.record_message(Timing::Sporadic, false, false, now));
            assert_eq!(bursts.record_round(frames_sent, false).limit, limit);
        }
    }
}
