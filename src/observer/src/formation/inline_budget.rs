//! Limits the time that all formations spend on light frames without leaving the async runtime. (ADR 0047)
//!
//! On a busy leader the runtime is the bottleneck, and the work queue's threads are awake anyway.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Work may take one part in this many of the time.
const SHARE_DIVISOR: u32 = 8;
/// The longest burst of work after a pause.
const BURST: Duration = Duration::from_millis(5);

/// The budget of this process.
pub(super) static INLINE_BUDGET: InlineBudget = InlineBudget(Mutex::new(None));

/// A token bucket, which holds the time at which it is full again.
pub(super) struct InlineBudget(Mutex<Option<Instant>>);

impl InlineBudget {
    pub(super) fn has_room(&self, now: Instant) -> bool {
        self.lock().is_none_or(|full_at| full_at < now + BURST * SHARE_DIVISOR)
    }

    pub(super) fn charge(&self, started: Instant, took: Duration) {
        let mut full_at = self.lock();
        *full_at = Some(full_at.map_or(started, |at| at.max(started)) + took * SHARE_DIVISOR);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_gets_its_share_of_the_time_however_long_each_job_takes() {
        for job in [50, 1_000, 100_000].map(Duration::from_micros) {
            let budget = InlineBudget(Mutex::new(None));
            let start = Instant::now();
            let mut now = start;
            let mut worked = Duration::ZERO;
            while now < start + Duration::from_secs(8) {
                if budget.has_room(now) {
                    budget.charge(now, job);
                    worked += job;
                }
                now += job;
            }
            let share = Duration::from_secs(1);
            assert!(worked.abs_diff(share) <= BURST + job, "{worked:?} in jobs of {job:?}");
        }
    }
}
