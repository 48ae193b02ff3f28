//! This node's clock beside the voters' clocks, and the stamps for proposals. `watching::clock` takes the readings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Furthest that the clock of a node that stamps may be from the voters' median.
pub(crate) const OFFSET_MS_MAX: u64 = 5_000;
/// How long a stamp waits for a comparison of the voters' clocks.
const STAMP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Unix time in ms by this machine's clock.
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
    /// Returns the time that the clock shows now, provided that nobody has set it since the
    /// reading.
    pub(crate) fn now_ms(self) -> u64 {
        self.wall_ms + self.at.elapsed().as_millis() as u64
    }
}

/// The median of the voters' clocks, against which this node checks its own clock.
#[derive(Debug)]
pub(crate) struct Clocks {
    /// The lower median of the last round in which a quorum told its time.
    median: Mutex<Option<Reading>>,
    /// Voters whose clocks were too far from the median.
    wrong: Mutex<BTreeSet<u64>>,
    /// Rounds in which a quorum answered.
    rounds: watch::Sender<u64>,
    /// Asks for a round at once.
    pub(crate) needed: Notify,
    last_stamp_ms: AtomicU64,
    /// The offset that a test adds to this node's clock.
    #[cfg(test)]
    planted_ms: AtomicU64,
}

impl Clocks {
    pub(crate) fn new() -> Self {
        Self {
            median: Mutex::new(None),
            wrong: Mutex::default(),
            rounds: watch::Sender::new(0),
            needed: Notify::new(),
            last_stamp_ms: AtomicU64::new(0),
            #[cfg(test)]
            planted_ms: Default::default(),
        }
    }

    /// This node's clock: Unix time in ms.
    pub(crate) fn now_ms(&self) -> u64 {
        #[cfg(test)]
        return wall_ms() + self.planted_ms.load(Ordering::Relaxed);
        #[cfg(not(test))]
        wall_ms()
    }

    /// Sets this node's clock ahead of the machine's by `late`.
    #[cfg(test)]
    pub(crate) fn plant(&self, late: Duration) {
        let late_ms = late.as_millis() as u64;
        self.planted_ms.store(late_ms, Ordering::Relaxed);
    }

    /// How much this node's clock is ahead of the median, ms; `None` before a quorum has told its time.
    pub(crate) fn offset_ms(&self) -> Option<i64> {
        let median = *self.median.lock().unwrap_or_else(PoisonError::into_inner);
        Some(self.now_ms().cast_signed().wrapping_sub(median?.now_ms().cast_signed()))
    }

    /// Whether a voter's clock was too far from the median when it was last asked.
    pub(crate) fn is_wrong(&self, node: u64) -> bool {
        self.wrong.lock().unwrap_or_else(PoisonError::into_inner).contains(&node)
    }

    /// Checks that this node's clock is fit to stamp proposals. Compares clocks with the voters
    /// first if that was never done, or if the local clock seems to have jumped: the voters' clocks
    /// may have jumped too.
    ///
    /// # Errors
    /// A sentence that says how far the clock is from the median.
    async fn check(&self) -> Result<(), String> {
        let asked = *self.rounds.borrow() > 0;
        if asked && self.wrong_by().is_none() {
            return Ok(());
        }
        let mut rounds = self.rounds.subscribe();
        self.needed.notify_one();
        // A quorum has just voted for this leader and will answer soon. Without a quorum nothing
        // could be committed anyway.
        if tokio::time::timeout(STAMP_TIMEOUT, rounds.changed()).await.is_err() {
            tracing::warn!("no quorum said in time what time it is");
        }
        self.problem().map_or(Ok(()), Err)
    }

    /// Returns the stamp for a new proposal, in Unix ms. Stamps never decrease, even if the clock
    /// is set back.
    ///
    /// # Errors
    /// This node's clock is wrong: nothing may be proposed here.
    pub(crate) async fn stamp(&self) -> Result<u64, String> {
        self.check().await?;
        let now_ms = self.now_ms();
        Ok(self.last_stamp_ms.fetch_max(now_ms, Ordering::Relaxed).max(now_ms))
    }

    /// Describes the clock's error, if too large for stamping proposals.
    pub(crate) fn problem(&self) -> Option<String> {
        self.wrong_by().map(describe)
    }

    /// Returns the clock's offset if beyond the tolerance.
    fn wrong_by(&self) -> Option<i64> {
        self.offset_ms().filter(|offset_ms| offset_ms.unsigned_abs() > OFFSET_MS_MAX)
    }

    /// Updates the median from the voters' readings. Returns `false`, and changes nothing, without
    /// a quorum of readings.
    pub(crate) fn take(&self, voters: usize, readings: &BTreeMap<u64, Reading>) -> bool {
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

/// Returns the median. Of two middle values the earlier is taken, so that the result is a real
/// clock's reading.
fn lower_median(mut times: Vec<u64>) -> u64 {
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

pub(crate) fn describe(offset_ms: i64) -> String {
    let way = if offset_ms > 0 { "ahead of" } else { "behind" };
    format!(
        "this node's clock is {} s {way} the median of the voters' clocks, {} s is the limit; set it right, \
         and have it follow a time server",
        offset_ms.unsigned_abs() / 1_000,
        OFFSET_MS_MAX / 1_000
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn readings(at: Instant, times: &[(u64, u64)]) -> BTreeMap<u64, Reading> {
        times.iter().map(|(node, wall_ms)| (*node, Reading { wall_ms: *wall_ms, at })).collect()
    }

    #[test]
    fn the_median_is_always_some_nodes_own_time() {
        assert_eq!(lower_median(vec![30, 10, 20]), 20);
        assert_eq!(lower_median(vec![40, 10, 30, 20]), 20);
        assert_eq!(lower_median(vec![20, 10]), 10);
        assert_eq!(lower_median(vec![7]), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_too_far_from_the_median_is_wrong_and_the_others_are_not() {
        let clocks = Clocks::new();
        let now_ms = clocks.now_ms();
        let at = Instant::now();
        let told = readings(at, &[(1, now_ms), (2, now_ms + 60_000), (3, now_ms + 2_000)]);
        assert!(clocks.take(3, &told));
        assert_eq!([1, 2, 3].map(|node| clocks.is_wrong(node)), [false, true, false]);
        // This node's clock is the first one's.
        assert!((1_000..=2_500).contains(&clocks.offset_ms().unwrap().unsigned_abs()));
        assert_eq!(clocks.check().await, Ok(()));
        clocks.plant(Duration::from_secs(60));
        let reason = clocks.check().await.unwrap_err();
        assert!(reason.contains("ahead of the median"), "{reason}");
        clocks.plant(Duration::ZERO);
        assert_eq!(clocks.check().await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_is_judged_where_no_quorum_tells_its_time() {
        let clocks = Clocks::new();
        let far = clocks.now_ms() + 3_600_000;
        let told = readings(Instant::now(), &[(2, far)]);
        assert!(!clocks.take(0, &told) && !clocks.take(3, &told));
        assert_eq!((clocks.offset_ms(), clocks.is_wrong(2)), (None, false));
        assert_eq!(clocks.check().await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_stamp_waits_for_a_round_and_a_jump_of_all_clocks_is_none() {
        let clocks = Arc::new(Clocks::new());
        let stamping = clocks.clone();
        let stamped = tokio::spawn(async move { stamping.stamp().await });
        clocks.needed.notified().await;
        assert!(!stamped.is_finished());
        let later = clocks.now_ms() + 60_000;
        clocks.plant(Duration::from_secs(60));
        clocks.take(1, &readings(Instant::now(), &[(1, later)]));
        assert!(stamped.await.unwrap().unwrap() >= later);
    }
}
