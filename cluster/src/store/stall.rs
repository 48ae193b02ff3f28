//! Times the flusher's syncs, for metrics and for the detection of a stalled disk.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Upper bounds of the histogram buckets. A final unbounded bucket follows.
const BOUNDS_MICROSECONDS: [u64; 14] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000,
    5_000_000, 30_000_000,
];

/// How long syncs of the write-ahead log took.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SyncTimes {
    /// Cumulative buckets, each an upper bound in seconds and a count. The last bound is infinite.
    pub buckets: Vec<(f64, u64)>,
    /// The total duration of all syncs.
    pub sum_seconds: f64,
}

/// Times the flusher's work. Only the flusher's thread records; any thread may read.
#[derive(Debug)]
pub(crate) struct SyncWatch {
    start: Instant,
    /// Milliseconds from `start`, plus one, at which the flusher began its current work; 0 while
    /// idle.
    since: AtomicU64,
    counts: [AtomicU64; BOUNDS_MICROSECONDS.len() + 1],
    sum_microseconds: AtomicU64,
    #[cfg(test)]
    held: held::Held,
}

impl Default for SyncWatch {
    fn default() -> Self {
        Self {
            start: Instant::now(),
            since: AtomicU64::new(0),
            counts: Default::default(),
            sum_microseconds: AtomicU64::new(0),
            #[cfg(test)]
            held: held::Held::default(),
        }
    }
}

/// Marks the flusher as busy until dropped.
pub(crate) struct BusyGuard<'w> {
    watch: &'w SyncWatch,
    outermost: bool,
}

impl Drop for BusyGuard<'_> {
    fn drop(&mut self) {
        if self.outermost {
            self.watch.since.store(0, Ordering::Release);
        }
    }
}

impl SyncWatch {
    /// Records that the flusher has started working. Any delay after this counts toward a stall.
    pub(crate) fn enter(&self) -> BusyGuard<'_> {
        let now = self.start.elapsed().as_millis() as u64 + 1;
        let entered = self.since.compare_exchange(0, now, Ordering::AcqRel, Ordering::Acquire);
        BusyGuard { watch: self, outermost: entered.is_ok() }
    }

    /// Measures one sync.
    pub(crate) fn timed<T>(&self, sync: impl FnOnce() -> T) -> T {
        #[cfg(test)]
        self.held.pass();
        let begin = Instant::now();
        let result = sync();
        let elapsed_microseconds = begin.elapsed().as_micros() as u64;
        let bucket = BOUNDS_MICROSECONDS.iter().position(|bound| elapsed_microseconds <= *bound);
        self.counts[bucket.unwrap_or(BOUNDS_MICROSECONDS.len())].fetch_add(1, Ordering::Relaxed);
        self.sum_microseconds.fetch_add(elapsed_microseconds, Ordering::Relaxed);
        result
    }

    /// Returns how long the flusher's current work has taken; `None` while the flusher is idle.
    pub(crate) fn in_flight(&self) -> Option<Duration> {
        let since_ms = self.since.load(Ordering::Acquire).checked_sub(1)?;
        Some(self.start.elapsed().saturating_sub(Duration::from_millis(since_ms)))
    }

    /// Returns the histogram of sync durations so far.
    pub(crate) fn times(&self) -> SyncTimes {
        let bounds = BOUNDS_MICROSECONDS.iter().map(|bound| *bound as f64 / 1e6);
        let mut total = 0;
        let buckets = bounds
            .chain([f64::INFINITY])
            .zip(&self.counts)
            .map(|(bound, count)| {
                total += count.load(Ordering::Relaxed);
                (bound, total)
            })
            .collect();
        let sum_seconds = self.sum_microseconds.load(Ordering::Relaxed) as f64 / 1e6;
        SyncTimes { buckets, sum_seconds }
    }

    /// Simulates a stalled disk by blocking every sync until the returned guard is dropped.
    #[cfg(test)]
    pub(crate) fn hold(&self) -> held::Hold<'_> {
        self.held.hold()
    }
}

#[cfg(test)]
pub(crate) mod held {
    use std::sync::{Condvar, Mutex};

    /// An injected stall.
    #[derive(Debug, Default)]
    pub(crate) struct Held {
        is_held: Mutex<bool>,
        released: Condvar,
    }

    /// Syncs wait until this is dropped.
    pub(crate) struct Hold<'h>(&'h Held);

    impl Held {
        pub(super) fn pass(&self) {
            let held = self.is_held.lock().unwrap();
            drop(self.released.wait_while(held, |held| *held).unwrap());
        }

        pub(super) fn hold(&self) -> Hold<'_> {
            *self.is_held.lock().unwrap() = true;
            Hold(self)
        }
    }

    impl Drop for Hold<'_> {
        fn drop(&mut self) {
            *self.0.is_held.lock().unwrap() = false;
            self.0.released.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_in_flight_work_counts_and_nested_work_counts_from_the_outermost_start() {
        let watch = SyncWatch::default();
        assert_eq!(watch.in_flight(), None);
        let outer = watch.enter();
        std::thread::sleep(Duration::from_millis(5));
        drop(watch.enter());
        assert!(watch.in_flight().unwrap() >= Duration::from_millis(4));
        drop(outer);
        assert_eq!(watch.in_flight(), None);
    }

    #[test]
    fn every_sync_is_in_one_bucket() {
        let watch = SyncWatch::default();
        watch.timed(|| ());
        watch.timed(|| std::thread::sleep(Duration::from_millis(3)));
        let times = watch.times();
        assert_eq!(times.buckets.last().map(|(_, count)| *count), Some(2));
        assert!(times.sum_seconds >= 0.003);
    }
}
