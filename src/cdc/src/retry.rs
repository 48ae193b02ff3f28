//! Backoff between delivery attempts.
//!
//! This module only computes delays; `worker::failures` decides when to stop retrying. If an event can't be
//! dead-lettered, it is retried. While the destination is down, retries continue until the sink is disabled after five days. No event is dropped.

use std::time::Duration;

use super::sinks::Failure;

/// Exponential backoff with full jitter: a random delay up to a ceiling that doubles with each failure.
///
/// `backon` isn't used, because its jitter adds up to 100% to each delay, which would exceed the maximum.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    /// Minimum delay.
    pub(crate) min: Duration,
    /// The ceiling of the first delay.
    pub(crate) first: Duration,
    /// Maximum value of the ceiling.
    pub(crate) max: Duration,
}

impl Backoff {
    /// Returns the delay after the given number of failed attempts (1 after the first).
    pub(crate) fn delay(&self, failures: u32) -> Duration {
        let span = self.ceiling(failures).saturating_sub(self.min);
        self.min + span.mul_f64(fastrand::f64())
    }

    /// Returns the maximum delay after the given number of failed attempts.
    pub(crate) fn ceiling(&self, failures: u32) -> Duration {
        let doublings = failures.saturating_sub(1).min(31);
        self.first.saturating_mul(1 << doublings).min(self.max)
    }
}

/// A sink's backoff for each failure class.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPolicy {
    /// A lane's backoff after a transient failure.
    pub(crate) transient: Backoff,
    /// A lane's longer backoff after a rejected event could not be dead-lettered.
    pub(crate) rejected: Backoff,
    /// The backoff of all lanes while the destination is down.
    pub(crate) down: Backoff,
    /// Upper limit for `Retry-After`, so that a bad header can't stall a sink indefinitely.
    pub(crate) retry_after_max: Duration,
    /// How long events must keep failing before deliveries that merely overlapped their first attempt count as
    /// evidence against them.
    pub(crate) overlap_wait: Duration,
    /// Minimum delay before a dead letter is retried automatically.
    pub(crate) dead_letter_min: Duration,
    /// Maximum delay between automatic retries of a dead letter.
    pub(crate) dead_letter_max: Duration,
    /// The interval between checks of the destination.
    pub(crate) check_interval: Duration,
}

impl RetryPolicy {
    /// Returns the delay that a destination has requested with `Retry-After`.
    pub(crate) fn requested_delay(&self, failure: &Failure) -> Option<Duration> {
        failure.retry_after.map(|delay| delay.min(self.retry_after_max))
    }

    /// Returns the delay before the next automatic retry of a dead letter of this age. Waiting for as long as it has
    /// existed doubles the intervals, without storing a counter.
    pub(crate) fn dead_letter_delay(&self, age: Duration) -> Duration {
        age.clamp(self.dead_letter_min, self.dead_letter_max)
    }
}

/// Returns the delay after this many consecutive failed attempts, for a sender that has only one in flight.
pub fn retry_delay(failures: u32, failure: Option<&Failure>) -> Duration {
    let policy = RetryPolicy::default();
    let requested = failure.and_then(|failure| policy.requested_delay(failure));
    policy.down.delay(failures).max(requested.unwrap_or_default())
}

impl Default for RetryPolicy {
    fn default() -> Self {
        let fast = Backoff {
            min: Duration::ZERO,
            first: Duration::from_millis(100),
            max: Duration::from_secs(30),
        };
        Self {
            transient: fast,
            rejected: Backoff {
                min: Duration::from_secs(5),
                first: Duration::from_secs(10),
                max: Duration::from_secs(300),
            },
            down: Backoff { min: Duration::from_millis(50), ..fast },
            retry_after_max: Duration::from_secs(3600),
            overlap_wait: Duration::from_secs(10),
            dead_letter_min: Duration::from_secs(30),
            dead_letter_max: Duration::from_secs(3600),
            check_interval: Duration::from_secs(5),
        }
    }
}
