//! Decides when a device is checked.
//!
//! A device doesn't push what it wrote while it was disconnected, or beyond 100 documents in a burst, and says nothing
//! about either. A check is *owed* after those, and the formation isn't complete until it has finished. Other checks are
//! precautions, and are spaced so that their cost follows the device's changes.

use std::time::{Duration, Instant};

use super::meter::BACKGROUND_SHARE_DIVISOR;
use super::timing::SPREAD_TIME;

/// How much background time may be used ahead of that share.
const ADVANCE_MAX: Duration = Duration::from_secs(3);
/// The same on a local network.
const LOCAL_ADVANCE_MAX: Duration = Duration::from_secs(30);
/// Minimum time between the starts of two checks that bursts have made necessary.
const OWED_INTERVAL_MIN: Duration = SPREAD_TIME;
/// Minimum time between a check and a precautionary one.
const INTERVAL_MIN: Duration = Duration::from_secs(30);
/// How much that time grows per document. A slow device needs 1 to 2 ms to list one.
const INTERVAL_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// The number of intervals after which a device is checked even if it never pauses.
const BUSY_INTERVALS_MAX: u32 = 4;
/// Maximum time between checks of a device that has changed anything.
const CHANGED_INTERVAL_MAX: Duration = Duration::from_secs(6 * 3600);
/// Maximum time between checks.
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3600);
/// A check is worth its cost if the device has at most this many more documents than changes.
const CHEAP_DOCUMENTS_MAX: u64 = 8;
/// The pushes in a row from which a device is assumed to have reached its limit of 100.
const BURST_PUSHES: u64 = 90;
/// The pushes in a round from which a burst continues.
const BURST_ROUND_PUSHES_MIN: u64 = 25;
/// The changes in a round that suggest a bulk write. A device's limiter refills in steps of this size.
const BULK_CHANGES_MIN: u64 = 10;
/// Maximum number of responses that are expected at once. Many replies get none.
const RESPONSES_EXPECTED_MAX: u64 = 256;

/// Why a check is needed, in order of urgency.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Need {
    #[default]
    None,
    /// A write may have been dropped.
    Precaution,
    /// Writes have probably been dropped.
    Owed,
}

/// What a device has sent in some rounds, outside of lists.
#[derive(Clone, Copy, Default)]
struct Traffic {
    /// Messages that announced something new.
    pushes: u64,
    /// All other messages: responses, polls and echoes.
    others: u64,
    /// Messages that brought or announced something new, including responses.
    news: u64,
}

/// The history from which a device's next check is derived.
pub(super) struct Schedule {
    pub(super) need: Need,
    /// The number of documents that the device had at its last check.
    pub(super) documents: u64,
    checked_at: Instant,
    /// Until when polls are a consequence of the last check, and so no reason for another.
    reoffers_until: Instant,
    /// Whether the last check followed a connect.
    was_first: bool,
    /// The changes that the device has pushed since then.
    changes: u64,
    /// Whether it has pushed any since the check began. The check may have missed a write that followed one of those.
    has_changed: bool,
    round: Traffic,
    /// The changes that it pushed in the last round, and those of this round that a check has covered. They may be part
    /// of a burst whose rest the device drops after its response, without another push.
    recent_changes: (u64, u64),
    /// The pushes and the news of the current burst, or else of the last round.
    run: (u64, u64),
    /// The pushes after a connect that its check has covered, in the last round and in this one. They hide no write, but
    /// have used up the device's limit.
    covered: (u64, u64),
    is_bursting: bool,
    is_idle: bool,
    responses_expected: u64,
    /// The background time that has been used and not yet earned.
    debt: Duration,
    /// How much earlier a busy device's check is due, in 256ths of the interval. All devices connect to a new leader at
    /// once, and would otherwise keep sending their lists in the same second.
    jitter: u8,
    ran_at: Instant,
}

impl Schedule {
    pub(super) fn new(jitter: u8, now: Instant) -> Self {
        Self {
            need: Need::None,
            documents: 0,
            checked_at: now,
            reoffers_until: now,
            was_first: false,
            changes: 0,
            has_changed: false,
            round: Traffic::default(),
            recent_changes: (0, 0),
            run: (0, 0),
            covered: (0, 0),
            is_bursting: false,
            is_idle: true,
            responses_expected: 0,
            debt: Duration::ZERO,
            jitter,
            ran_at: now,
        }
    }

    pub(super) fn raise(&mut self, need: Need) {
        self.need = self.need.max(need);
    }

    /// Records a message that wasn't part of a list.
    pub(super) fn record_message(&mut self, is_response: bool, is_news: bool) {
        let is_push = is_news && !is_response;
        self.has_changed |= is_push;
        self.round.pushes += u64::from(is_push);
        self.round.others += u64::from(!is_push);
        self.round.news += u64::from(is_news);
    }

    /// Ends a round in which the gateway sent `frames_sent`. On a link that `is_busy`, a burst arrives spread out.
    pub(super) fn record_round(&mut self, frames_sent: u64, is_busy: bool, now: Instant) {
        let earned = (now - std::mem::replace(&mut self.ran_at, now)) / BACKGROUND_SHARE_DIVISOR;
        self.debt = self.debt.saturating_sub(earned);
        let round = std::mem::take(&mut self.round);
        let expected = self.responses_expected + frames_sent;
        self.responses_expected = expected.saturating_sub(round.others).min(RESPONSES_EXPECTED_MAX);
        // Polls and echoes use up the device's limit like any other push.
        let pushes = round.pushes + round.others.saturating_sub(expected);
        self.changes += round.pushes;
        let checked = self.recent_changes.1;
        self.recent_changes = (checked + round.pushes, 0);
        self.is_idle = pushes == 0;
        self.is_bursting =
            pushes >= BURST_ROUND_PUSHES_MIN || is_busy && (pushes > 0 || self.is_bursting);
        let added = (checked + pushes, checked + round.news);
        let run = (self.run.0 + added.0, self.run.1 + added.1);
        self.run = if self.is_bursting { run } else { added };
        // A device that keeps writing below its limit drops nothing, so a long run counts only once it has ended.
        let has_overflowed = pushes >= BURST_PUSHES || run.0 >= BURST_PUSHES && !self.is_bursting;
        if has_overflowed && !self.is_bursting {
            // Otherwise, the check that this causes would cause another.
            (self.run, self.recent_changes.0) = ((pushes, round.news), round.pushes);
        }
        let covered = self.covered.0 + self.covered.1;
        self.covered = (self.covered.1, 0);
        let is_cut_short = covered + pushes >= BURST_PUSHES && round.pushes >= BULK_CHANGES_MIN;
        if has_overflowed && run.1 >= BULK_CHANGES_MIN || is_cut_short {
            self.raise(Need::Owed);
        } else if run.0 >= BURST_PUSHES && now >= self.reoffers_until
            || round.pushes >= BULK_CHANGES_MIN
        {
            self.raise(Need::Precaution);
        }
    }

    /// Whether the device is in a burst, so that a check would miss the rest of it.
    pub(super) fn is_bursting(&self) -> bool {
        self.is_bursting
    }

    /// Whether the device has probably dropped writes, including in a burst that hasn't ended.
    pub(super) fn has_lost_writes(&self) -> bool {
        self.need == Need::Owed || self.is_bursting && self.run.1 > 0
    }

    /// Returns the minimum time between precautionary requests, each of which makes the device load all documents.
    pub(super) fn interval(&self) -> Duration {
        let documents = u32::try_from(self.documents).unwrap_or(u32::MAX);
        INTERVAL_PER_DOCUMENT.saturating_mul(documents).max(INTERVAL_MIN)
    }

    /// Returns how long a check waits for a busy device to pause.
    pub(super) fn patience(&self) -> Duration {
        self.interval() * BUSY_INTERVALS_MAX - self.interval() * u32::from(self.jitter) / 256
    }

    /// Returns the need for which a check is due now. Even a few documents are cheap to list only if the link `is_unlimited`.
    pub(super) fn due(&self, is_unlimited: bool, now: Instant) -> Need {
        let since = now - self.checked_at;
        let (interval, is_overdue) = (self.interval(), since > self.patience());
        let is_cheap = is_unlimited
            && self.changes > 0
            && self.changes + CHEAP_DOCUMENTS_MAX >= self.documents;
        let is_wanted = self.need > Need::None || is_cheap;
        let has_paused = !self.is_bursting && (self.was_first || since > OWED_INTERVAL_MIN);
        if self.need == Need::Owed && (has_paused || is_overdue) {
            Need::Owed
        } else if is_wanted && (self.is_idle && since > interval || is_overdue)
            || since > if self.has_changed { CHANGED_INTERVAL_MAX } else { INTERVAL_MAX }
        {
            self.need.max(Need::Precaution)
        } else {
            Need::None
        }
    }

    /// Records the start of a check. `is_first` is set for the one that follows a connect. Returns whether one was owed.
    pub(super) fn start_check(&mut self, is_first: bool, now: Instant) -> bool {
        (self.checked_at, self.was_first, self.has_changed) = (now, is_first, false);
        if is_first {
            (self.recent_changes, self.round.pushes) = ((0, 0), 0);
        }
        self.forget_traffic()
    }

    /// Records the end of a full check, which found this many documents.
    pub(super) fn finish_check(&mut self, documents: u64) {
        (self.documents, self.reoffers_until) = (documents, self.ran_at + SPREAD_TIME);
    }

    /// Records that a check covers everything that the device has sent so far. Returns whether one was owed.
    pub(super) fn forget_traffic(&mut self) -> bool {
        let was_owed = self.need == Need::Owed;
        if self.was_first {
            let unasked = self.round.others.saturating_sub(self.responses_expected);
            self.covered.1 += self.run.0 + self.round.pushes + unasked;
        }
        let last = self.recent_changes.0;
        (self.need, self.changes, self.run) = (Need::None, 0, (last, last));
        self.recent_changes.1 += self.round.pushes;
        (self.round.pushes, self.round.news) = (0, 0);
        self.responses_expected = self.responses_expected.saturating_sub(self.round.others);
        self.round.others = 0;
        was_owed
    }

    /// Whether background work may start.
    pub(super) fn has_background_time(&self, is_local: bool) -> bool {
        self.debt < if is_local { LOCAL_ADVANCE_MAX } else { ADVANCE_MAX }
    }

    /// Charges the time of a background request. One that brings updates in a quarter of its entries is catching up,
    /// and is free.
    pub(super) fn charge(&mut self, time: Duration, entries: u64, news: u64) {
        let wasted = entries.max(1).saturating_sub(4 * news);
        self.debt += time.mul_f64(wasted as f64 / entries.max(1) as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs one round per element of `pushes`, and returns the first round after which a check was due, with its need.
    fn first_due(
        documents: u64,
        is_busy: bool,
        pushes: impl IntoIterator<Item = u64>,
    ) -> Option<(u32, Need)> {
        let start = Instant::now();
        let mut schedule = Schedule::new(0, start);
        schedule.documents = documents;
        schedule.start_check(true, start);
        (1..).zip(pushes).find_map(|(round, pushes)| {
            (0..pushes).for_each(|_| schedule.record_message(false, true));
            schedule.record_round(0, is_busy && pushes > 0, start + SECOND * round);
            Some((round, schedule.due(true, start + SECOND * round)))
                .filter(|(_, due)| *due != Need::None)
        })
    }

    fn then_idle(pushes: &[u64], rounds: usize) -> Vec<u64> {
        [pushes, &vec![0; rounds]].concat()
    }

    #[test]
    fn few_writes_cause_no_check_of_many_documents_for_hours() {
        assert_eq!(first_due(1000, false, then_idle(&[1; 6], 6 * 3600 - 6)), None);
        assert_eq!(first_due(1000, false, then_idle(&[1], 7 * 3600)).unwrap().1, Need::Precaution);
        assert_eq!(first_due(1000, false, then_idle(&[], 25 * 3600)).unwrap().0, 24 * 3600 + 1);
    }

    #[test]
    fn write_that_a_check_has_covered_brings_the_next_one_forward_too() {
        let start = Instant::now();
        let mut schedule = Schedule::new(0, start);
        schedule.start_check(true, start);
        schedule.record_message(false, true);
        schedule.forget_traffic();
        assert_eq!(schedule.due(true, start + CHANGED_INTERVAL_MAX), Need::None);
        assert_eq!(schedule.due(true, start + CHANGED_INTERVAL_MAX + SECOND), Need::Precaution);
    }

    #[test]
    fn one_write_causes_a_check_of_few_documents() {
        assert_eq!(first_due(5, false, then_idle(&[1], 60)), Some((31, Need::Precaution)));
    }

    #[test]
    fn burst_is_owed_a_check_as_soon_as_it_ends_however_it_is_spread() {
        for (pushes, is_busy) in [(&[100][..], false), (&[20, 80], false), (&[4; 25], true)] {
            let due = first_due(1000, is_busy, then_idle(pushes, 5));
            assert_eq!(due, Some((pushes.len() as u32 + 1, Need::Owed)), "{pushes:?}");
        }
    }

    /// Wherever the rounds end. The device offers its documents when it connects, and the check covers only those.
    #[test]
    fn burst_right_after_a_connect_is_owed_a_check_although_less_of_it_arrives() {
        let offers = [0, 50, 100].into_iter().flat_map(|count| [(count, false), (count, true)]);
        let bursts = [(0, 0), (0, 40), (1, 40), (2, 40)];
        for ((earlier, are_changed), (delay, writes)) in
            offers.flat_map(|offers| bursts.map(|burst| (offers, burst)))
        {
            let now = Instant::now();
            let mut schedule = Schedule::new(0, now);
            let send = |schedule: &mut Schedule, count, is_news| {
                (0..count).for_each(|_| schedule.record_message(false, is_news));
            };
            schedule.start_check(true, now);
            send(&mut schedule, earlier, false);
            schedule.record_round(0, false, now);
            send(&mut schedule, 100 - earlier, are_changed);
            schedule.forget_traffic();
            (0..delay).for_each(|_| schedule.record_round(0, false, now));
            send(&mut schedule, writes, true);
            schedule.record_round(0, false, now);
            // Offers of 100 changed documents can't be told from a burst that spans the response.
            let is_owed = writes > 0 && delay < 2 || are_changed && earlier == 0;
            let case = format!("{earlier}, {are_changed}, {delay}, {writes}");
            assert_eq!(schedule.need == Need::Owed, is_owed, "{case}");
        }
    }

    /// The device may drop the last writes of a burst right after it has responded, and then says nothing more.
    #[test]
    fn burst_is_owed_one_check_wherever_an_earlier_check_falls_into_it() {
        let cases = (0..=110).flat_map(|round_end| (0..=110).map(move |at| (round_end, at)));
        for (is_first, (round_end, at)) in cases.flat_map(|case| [(false, case), (true, case)]) {
            let now = Instant::now();
            let mut schedule = Schedule::new(0, now);
            schedule.start_check(is_first, now);
            for pushed in 0..=110 {
                if pushed == round_end {
                    schedule.record_round(0, false, now);
                }
                if pushed == at {
                    schedule.forget_traffic();
                }
                if pushed < 110 {
                    schedule.record_message(false, true);
                }
            }
            schedule.record_round(0, false, now);
            if schedule.is_bursting() {
                schedule.record_round(0, false, now);
            }
            assert!(schedule.start_check(false, now), "{is_first}, {round_end}, {at}");
            (0..3).for_each(|_| schedule.record_round(0, false, now));
            assert_eq!(schedule.need, Need::None, "{is_first}, {round_end}, {at}");
        }
    }

    #[test]
    fn steady_writes_below_the_limit_are_not_owed_a_check() {
        assert_eq!(first_due(1000, false, [50; 300]), Some((241, Need::Precaution)));
    }

    #[test]
    fn responses_are_no_burst_but_polls_are() {
        let now = Instant::now();
        for (frames_sent, need) in [(100, Need::None), (0, Need::Precaution)] {
            let mut schedule = Schedule::new(0, now);
            (0..100).for_each(|_| schedule.record_message(false, false));
            schedule.record_round(frames_sent, false, now);
            assert_eq!(schedule.need, need);
        }
    }

    #[test]
    fn poll_that_a_check_causes_does_not_cause_another_check() {
        let start = Instant::now();
        let mut schedule = Schedule::new(0, start);
        schedule.finish_check(500);
        for (round, offers, need) in
            [(4, 100, Need::None), (5, 0, Need::None), (14, 100, Need::Precaution)]
        {
            (0..offers).for_each(|_| schedule.record_message(false, false));
            schedule.record_round(0, false, start + SECOND * round);
            assert_eq!(schedule.need, need, "round {round}");
        }
    }

    #[test]
    fn background_work_gets_a_tenth_of_the_time_unless_it_finds_updates() {
        let start = Instant::now();
        for (news, expected) in [(0, 100..=104), (5, 1000..=1000)] {
            let (mut schedule, mut used) = (Schedule::new(0, start), 0);
            for round in 1..=1000 {
                if schedule.has_background_time(false) {
                    schedule.charge(SECOND, 20, news);
                    used += 1;
                }
                schedule.record_round(0, false, start + SECOND * round);
            }
            assert!(expected.contains(&used), "{used} s of 1,000");
        }
    }
}
