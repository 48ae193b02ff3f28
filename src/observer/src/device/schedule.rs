//! How soon one check of all documents may follow another. The less there is in doubt, the longer it waits.
//!
//! If every sign of a loss started a check, a device that writes a dozen documents each minute would list all of its
//! thousands each minute. If only signs did, a write that leaves none would never arrive.

use std::time::{Duration, Instant};

use super::bursts::Bursts;
use super::meter::{BACKGROUND_SHARE_DIVISOR, Meter};
use super::timing::SPREAD_TIME;

/// Minimum time between the starts of two checks for probable losses.
const URGENT_INTERVAL_MIN: Duration = SPREAD_TIME;
/// Minimum time between a check and one for a possible loss.
const INTERVAL_MIN: Duration = Duration::from_secs(30);
/// How much that time grows per document. A slow device needs 1 to 2 ms to list one.
const INTERVAL_PER_DOCUMENT: Duration = Duration::from_millis(60);
/// The number of intervals after which a device is checked even if it never pauses.
const BUSY_INTERVALS_MAX: u32 = 4;
/// A check is worth its cost if the device has at most this many more documents than it has pushed.
const CHEAP_DOCUMENTS_MAX: u64 = 8;
/// Maximum number of times that the wait for any other precaution doubles. The recurring check comes earlier than that.
const DOUBLINGS_MAX: u32 = 10;
/// The time without a possible loss after which that wait starts over.
const CALM_TIME: Duration = Duration::from_secs(3600);
/// What recurring checks may cost on average: a fifteenth of an idle link's keep-alives.
const RECURRING_BYTES_PER_SECOND: u64 = 2;
/// What a check costs besides its list. This makes the shortest period about a quarter of an hour.
const CHECK_OVERHEAD_BYTES: u64 = 2000;
/// Maximum time from the start of one check to the end of the next, whatever that costs. (INV-13)
const VERIFICATION_TIME_MAX: Duration = Duration::from_secs(6 * 3600);
/// How long a check is assumed to take on a local network.
const LOCAL_CHECK_TIME: Duration = Duration::from_secs(300);

/// The times of a device's last check.
pub(super) struct Schedule {
    /// The number of documents that the device had at that check.
    pub(super) documents: u64,
    started_at: Instant,
    /// The device's pushes since then.
    pushes: u64,
    /// The number of precautions that have listed more documents than the device had pushed.
    doublings: u32,
    /// When a possible loss was last waiting for a check.
    doubted_at: Instant,
    /// Whether it followed a connect.
    was_first: bool,
    /// Until when polls are a consequence of it, and so no reason for another.
    reoffers_until: Instant,
    /// How much earlier than at the latest this device is checked, in 256ths of a margin. All devices connect to a new
    /// leader at once, and would otherwise keep sending their lists in the same second.
    jitter: u8,
}

impl Schedule {
    pub(super) fn new(jitter: u8, now: Instant) -> Self {
        Self {
            documents: 0,
            started_at: now,
            pushes: 0,
            doublings: 0,
            doubted_at: now,
            was_first: false,
            reoffers_until: now,
            jitter,
        }
    }

    /// Records the start of a check. `is_first` is set for the one that follows a connect.
    pub(super) fn record_start(&mut self, is_first: bool, now: Instant) {
        self.started_at = now;
        self.pushes = 0;
        self.was_first = is_first;
    }

    /// Records a round's pushes, and whether a possible loss waits for a check.
    pub(super) fn record_round(&mut self, pushes: u64, has_possible_loss: bool, now: Instant) {
        self.pushes += pushes;
        if now - self.doubted_at > CALM_TIME {
            self.doublings = 0;
        }
        if has_possible_loss {
            self.doubted_at = now;
        }
    }

    /// Records that a check for a possible loss is about to start.
    pub(super) fn record_precaution(&mut self) {
        if !self.is_cheap(self.pushes) {
            self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
        }
    }

    /// Whether a check costs about as much as probing this many pushes would.
    pub(super) fn is_cheap(&self, pushes: u64) -> bool {
        pushes + CHEAP_DOCUMENTS_MAX >= self.documents
    }

    /// Records the end of a full check, which found this many documents.
    pub(super) fn record_end(&mut self, documents: u64, now: Instant) {
        self.documents = documents;
        self.reoffers_until = now + SPREAD_TIME;
    }

    /// Whether the device may be offering its documents because they were just listed.
    pub(super) fn expects_offers(&self, now: Instant) -> bool {
        now < self.reoffers_until
    }

    /// Returns the minimum time between precautionary requests, each of which makes the device load all documents.
    pub(super) fn interval(&self) -> Duration {
        let documents = u32::try_from(self.documents).unwrap_or(u32::MAX);
        INTERVAL_PER_DOCUMENT.saturating_mul(documents).max(INTERVAL_MIN)
    }

    /// Returns how long a list waits for a busy device to pause.
    pub(super) fn patience(&self) -> Duration {
        self.interval() * BUSY_INTERVALS_MAX - self.part_of(self.interval())
    }

    /// Whether a check for a probable loss may start.
    pub(super) fn allows_urgent_check(&self, bursts: &Bursts, now: Instant) -> bool {
        let elapsed = now - self.started_at;
        let is_spaced = self.was_first || elapsed > URGENT_INTERVAL_MIN;
        (is_spaced && !bursts.is_bursting()) || elapsed > self.patience()
    }

    /// Whether a check for a possible loss may start. Unless it is cheap, it waits twice as long as the last one, so that
    /// a few writes can't keep a device listing many documents.
    pub(super) fn allows_precaution(&self, bursts: &Bursts, now: Instant) -> bool {
        let elapsed = now - self.started_at;
        let factor = if self.is_cheap(self.pushes) { 1 } else { 1 << self.doublings };
        let has_paused = bursts.is_idle() || elapsed > self.patience();
        elapsed > self.interval() * factor && has_paused
    }

    /// Whether a check is due although there is no sign of a loss.
    pub(super) fn is_check_due(&self, meter: &Meter, now: Instant) -> bool {
        now - self.started_at > self.period(meter)
    }

    /// Returns the time between such checks.
    fn period(&self, meter: &Meter) -> Duration {
        let bytes = CHECK_OVERHEAD_BYTES + self.documents * meter.entry_bytes;
        let affordable = Duration::from_secs(bytes / RECURRING_BYTES_PER_SECOND);
        let transfer_time = meter.transfer_time(self.documents);
        let check_time =
            transfer_time.map_or(LOCAL_CHECK_TIME, |time| time * BACKGROUND_SHARE_DIVISOR);
        let period = affordable.min(VERIFICATION_TIME_MAX.saturating_sub(check_time));
        period - self.part_of(period / 16)
    }

    fn part_of(&self, margin: Duration) -> Duration {
        margin * u32::from(self.jitter) / 256
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_recur_as_often_as_their_budget_allows_but_at_least_every_six_hours() {
        for (documents, minutes) in
            [(0, 15..17), (30, 85..92), (100, 245..270), (100_000, 280..360)]
        {
            for (round_trip_ms, jitter) in [(1, 0), (1, 255), (600, 0), (600, 255)] {
                let mut meter = Meter::new();
                meter.connect(Duration::from_millis(round_trip_ms));
                meter.entry_bytes = 300;
                let schedule = Schedule { documents, ..Schedule::new(jitter, Instant::now()) };
                let period = schedule.period(&meter).as_secs() / 60;
                assert!(minutes.contains(&period), "{documents} documents: {period} min");
            }
        }
    }

    /// Returns the seconds of a day in which precautions start, for a device with 500 documents.
    fn precautions(pushes: impl Fn(u64) -> u64) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = Schedule { documents: 500, ..Schedule::new(0, start) };
        let mut has_possible_loss = false;
        let starts = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            has_possible_loss |= pushes(*second) > 0;
            schedule.record_round(pushes(*second), has_possible_loss, now);
            let is_due = has_possible_loss && schedule.allows_precaution(&Bursts::new(now), now);
            if is_due {
                schedule.record_precaution();
                schedule.record_start(false, now);
                has_possible_loss = false;
            }
            is_due
        };
        (0..24 * 3600).filter(starts).collect()
    }

    #[test]
    fn precautions_list_no_more_than_the_device_pushes_apart_from_a_few() {
        for period in [1, 7, 31, 200, 3000] {
            for count in [1, 10, 80] {
                let checks = precautions(|second| if second % period == 0 { count } else { 0 });
                let cheap = count * 24 * 3600 / period / (500 - CHEAP_DOCUMENTS_MAX);
                assert!(checks.len() as u64 <= cheap + 13, "{count} every {period} s: {checks:?}");
            }
        }
    }

    #[test]
    fn last_precaution_waits_no_longer_than_the_writes_have_lasted_and_a_later_one_not_at_all() {
        const LATER: u64 = 20_000;
        for end in [60, 200, 1000, 5000] {
            let checks = precautions(|second| u64::from(second < end || second == LATER));
            let [.., last, later] = checks[..] else { panic!("{checks:?}") };
            assert!((end..=2 * end + 31).contains(&last), "until {end}: {checks:?}");
            assert_eq!(later, LATER);
        }
    }
}
