//! Compares this node's clock with the voters' clocks, and timestamps proposals. `monitor::clock` collects
//! the readings.

use std::collections::{BTreeMap, BTreeSet};
#[cfg(test)]
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_host::problems::Diagnosis;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Maximum offset from the voters' median at which a node may timestamp proposals.
pub(crate) const OFFSET_MS_MAX: u64 = 5_000;
/// How long a proposal waits for a comparison of the voters' clocks before it is timestamped.
const STAMP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Unix time in ms according to this machine's clock.
fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// A wall clock's time, and the monotonic instant at which it was read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    /// Unix time in ms.
    pub(crate) wall_ms: u64,
    pub(crate) at: Instant,
}

impl Reading {
    /// Extrapolates the reading to the current time, assuming that the clock hasn't been adjusted since.
    pub(crate) fn now_ms(self) -> u64 {
        self.wall_ms + self.at.elapsed().as_millis() as u64
    }
}

/// The median of the voters' clocks, against which this node checks its own clock.
#[derive(Debug)]
pub(crate) struct Clocks {
    /// The lower median of the last round in which a quorum reported its time.
    median: Mutex<Option<Reading>>,
    /// Voters whose clocks were too far from the median.
    wrong: Mutex<BTreeSet<u64>>,
    /// Number of rounds in which a quorum responded.
    rounds: watch::Sender<u64>,
    /// Requests an immediate round.
    pub(crate) needed: Notify,
    /// The offset that a test adds to this node's clock.
    #[cfg(test)]
    injected_offset_ms: AtomicU64,
}

impl Clocks {
    pub(crate) fn new() -> Self {
        Self {
            median: Mutex::new(None),
            wrong: Mutex::default(),
            rounds: watch::Sender::new(0),
            needed: Notify::new(),
            #[cfg(test)]
            injected_offset_ms: Default::default(),
        }
    }

    /// This node's clock: Unix time in ms.
    pub(crate) fn now_ms(&self) -> u64 {
        #[cfg(test)]
        return wall_ms() + self.injected_offset_ms.load(Ordering::Relaxed);
        #[cfg(not(test))]
        wall_ms()
    }

    /// Sets this node's clock ahead of the machine's by `offset`.
    #[cfg(test)]
    pub(crate) fn inject(&self, offset: Duration) {
        let offset_ms = offset.as_millis() as u64;
        self.injected_offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    /// How far this node's clock is ahead of the median, in ms; `None` until a quorum has reported its time.
    pub(crate) fn offset_ms(&self) -> Option<i64> {
        let median = *self.median.lock().unwrap_or_else(PoisonError::into_inner);
        Some(self.now_ms().cast_signed().wrapping_sub(median?.now_ms().cast_signed()))
    }

    /// Whether a voter's clock was too far from the median when it was last queried.
    pub(crate) fn is_wrong(&self, node: u64) -> bool {
        self.wrong.lock().unwrap_or_else(PoisonError::into_inner).contains(&node)
    }

    /// Returns whether this node's clock is accurate enough to timestamp proposals. First compares it with the
    /// voters' clocks if that has never been done, or if the local clock appears to have jumped, because the
    /// voters' clocks may have jumped too.
    async fn is_accurate(&self) -> bool {
        let has_completed_round = *self.rounds.borrow() > 0;
        if has_completed_round && self.excess_offset_ms().is_none() {
            return true;
        }
        let mut rounds = self.rounds.subscribe();
        self.needed.notify_one();
        // A quorum has just voted for this leader and will respond soon. Without a quorum nothing
        // could be committed anyway.
        if tokio::time::timeout(STAMP_TIMEOUT, rounds.changed()).await.is_err() {
            tracing::warn!("timed out waiting for clock readings from a quorum");
        }
        self.excess_offset_ms().is_none()
    }

    /// Returns the timestamp for a new proposal, in Unix ms. The cluster's clock ignores one that is lower
    /// than an earlier one.
    ///
    /// Returns `None` if this node's clock is wrong, so that it must not propose anything.
    pub(crate) async fn stamp(&self) -> Option<u64> {
        self.is_accurate().await.then(|| self.now_ms())
    }

    /// Describes the clock's offset if it is too large to timestamp proposals.
    pub(crate) fn problem(&self) -> Option<String> {
        self.excess_offset_ms().map(|offset_ms| describe(offset_ms).to_string())
    }

    /// Returns the clock's offset if it exceeds the tolerance.
    fn excess_offset_ms(&self) -> Option<i64> {
        self.offset_ms().filter(|offset_ms| offset_ms.unsigned_abs() > OFFSET_MS_MAX)
    }

    /// Updates the median from the voters' readings. Returns `false`, and changes nothing, without
    /// a quorum of readings.
    pub(crate) fn update(&self, voters: usize, readings: &BTreeMap<u64, Reading>) -> bool {
        if voters == 0 || readings.len() < voters / 2 + 1 {
            return false;
        }
        let at = Instant::now();
        let wall_ms = lower_median(readings.values().map(|reading| reading.now_ms()).collect());
        let median = Reading { wall_ms, at };
        let is_wrong =
            |reading: &Reading| reading.now_ms().abs_diff(median.now_ms()) > OFFSET_MS_MAX;
        let wrong = readings.iter().filter(|(_, reading)| is_wrong(reading));
        let wrong = wrong.map(|(node, _)| *node).collect();
        *self.wrong.lock().unwrap_or_else(PoisonError::into_inner) = wrong;
        *self.median.lock().unwrap_or_else(PoisonError::into_inner) = Some(median);
        self.rounds.send_modify(|rounds| *rounds += 1);
        true
    }
}

/// Returns the median. For an even count, returns the lower of the two middle values, so that the result is
/// an actual clock reading.
fn lower_median(mut times: Vec<u64>) -> u64 {
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

pub(crate) fn describe(offset_ms: i64) -> Diagnosis {
    let direction = if offset_ms > 0 { "ahead of" } else { "behind" };
    let cause = format!(
        "this node's clock is {} s {direction} the median of the voters' clocks, and the limit is {} s",
        offset_ms.unsigned_abs() / 1_000,
        OFFSET_MS_MAX / 1_000
    );
    Diagnosis::new(cause, "correct the clock and synchronize it with a time server")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn readings(at: Instant, times: &[(u64, u64)]) -> BTreeMap<u64, Reading> {
        times.iter().map(|(node, wall_ms)| (*node, Reading { wall_ms: *wall_ms, at })).collect()
    }

    #[test]
    fn median_is_always_an_actual_reading() {
        assert_eq!(lower_median(vec![30, 10, 20]), 20);
        assert_eq!(lower_median(vec![40, 10, 30, 20]), 20);
        assert_eq!(lower_median(vec![20, 10]), 10);
        assert_eq!(lower_median(vec![7]), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn only_clocks_too_far_from_the_median_are_flagged() {
        let clocks = Clocks::new();
        let now_ms = clocks.now_ms();
        let at = Instant::now();
        let reported = readings(at, &[(1, now_ms), (2, now_ms + 60_000), (3, now_ms + 2_000)]);
        assert!(clocks.update(3, &reported));
        assert_eq!([1, 2, 3].map(|node| clocks.is_wrong(node)), [false, true, false]);
        // This node's clock matches that of node 1.
        assert!((1_000..=2_500).contains(&clocks.offset_ms().unwrap().unsigned_abs()));
        assert!(clocks.is_accurate().await);
        clocks.inject(Duration::from_secs(60));
        assert!(!clocks.is_accurate().await);
        let reason = clocks.problem().unwrap();
        assert!(reason.contains("ahead of the median"), "{reason}");
        clocks.inject(Duration::ZERO);
        assert!(clocks.is_accurate().await);
    }

    #[tokio::test(start_paused = true)]
    async fn no_clock_is_flagged_without_a_quorum_of_readings() {
        let clocks = Clocks::new();
        let far = clocks.now_ms() + 3_600_000;
        let reported = readings(Instant::now(), &[(2, far)]);
        assert!(!clocks.update(0, &reported) && !clocks.update(3, &reported));
        assert_eq!((clocks.offset_ms(), clocks.is_wrong(2)), (None, false));
        assert!(clocks.is_accurate().await);
    }

    #[tokio::test(start_paused = true)]
    async fn first_timestamp_waits_for_a_round_and_tolerates_a_jump_of_all_clocks() {
        let clocks = Arc::new(Clocks::new());
        let stamping = clocks.clone();
        let stamped = tokio::spawn(async move { stamping.stamp().await });
        clocks.needed.notified().await;
        assert!(!stamped.is_finished());
        let later = clocks.now_ms() + 60_000;
        clocks.inject(Duration::from_secs(60));
        clocks.update(1, &readings(Instant::now(), &[(1, later)]));
        assert!(stamped.await.unwrap().unwrap() >= later);
    }
}
