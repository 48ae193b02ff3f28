//! How soon one check of all documents may follow another. The less there is in doubt, the longer it waits.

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
        Self { documents: 0, started_at: now, was_first: false, reoffers_until: now, jitter }
    }

    /// Records the start of a check. `is_first` is set for the one that follows a connect.
    pub(super) fn record_start(&mut self, is_first: bool, now: Instant) {
        self.started_at = now;
        self.was_first = is_first;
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

    /// Whether a check for a possible loss may start.
    pub(super) fn allows_precaution(&self, bursts: &Bursts, now: Instant) -> bool {
        let elapsed = now - self.started_at;
        (elapsed > self.interval() && bursts.is_idle()) || elapsed > self.patience()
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
}
