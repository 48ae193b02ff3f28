//! The timer of a formation's periodic link checks, which don't run while it has no links.

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// A periodic timer that causes no wakeups while nothing waits for it.
pub(super) struct Rounds {
    interval: Interval,
    started: Instant,
}

impl Rounds {
    /// Starts a timer whose first round is due immediately.
    pub(super) fn new(period: Duration) -> Self {
        let started = Instant::now();
        let mut interval = interval_at(started, period);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { interval, started }
    }

    /// Waits for the next round. Cancel-safe.
    pub(super) async fn tick(&mut self) {
        self.interval.tick().await;
    }

    /// Skips the rounds that nothing waited for. The timer keeps its phase, so formations whose devices
    /// connect at the same time don't run their rounds at the same time.
    pub(super) fn resume(&mut self) {
        let period = self.interval.period();
        let phase_ns = self.started.elapsed().as_nanos() % period.as_nanos();
        self.interval.reset_after(period - Duration::from_nanos(phase_ns as u64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn resumed_timer_skips_missed_rounds_and_keeps_its_phase() {
        let started = Instant::now();
        let mut rounds = Rounds::new(Duration::from_secs(1));
        tokio::time::sleep(Duration::from_millis(3_300)).await;
        rounds.resume();
        rounds.tick().await;
        assert_eq!(started.elapsed(), Duration::from_secs(4));
    }
}
