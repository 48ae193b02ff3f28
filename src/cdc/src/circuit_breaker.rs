//! A circuit breaker shared by all lanes of one sink.
//!
//! ```text
//!   start ───────────────────────────────────────────────────────────┐
//!                                                                    ▼
//!   closed ──down, or Retry-After──► open until t ──t passes──► half-open (one probe)
//!     ▲                                   ▲                          │
//!     │                                   └─────── still down ───────┤
//!     └───────────────────── destination responded ──────────────────┘
//! ```
//!
//! While the breaker is open, no attempts start: they would reveal nothing new, and would hit the
//! destination as a burst when it recovers. The breaker starts half-open, so that a destination that is
//! already down receives a single probe instead of concurrent attempts from all lanes.

use std::time::Duration;

use tokio::time::Instant;

use super::retry::RetryPolicy;

/// Decides whether a sink may start a delivery attempt.
#[derive(Debug)]
pub(crate) struct CircuitBreaker {
    /// The breaker is open before this time and half-open afterwards. `None` while it is closed.
    open_until: Option<Instant>,
    failures: u32,
}

impl CircuitBreaker {
    /// Creates a half-open breaker, which admits one probe immediately.
    pub(crate) fn new(now: Instant) -> Self {
        Self { open_until: Some(now), failures: 0 }
    }

    /// Whether another attempt may start while `running` attempts are in flight.
    pub(crate) fn admits(&self, running: usize, now: Instant) -> bool {
        match self.open_until {
            None => true,
            Some(until) => now >= until && running == 0,
        }
    }

    /// Returns when an open breaker becomes half-open, or `None` if it is closed or already half-open.
    pub(crate) fn half_opens_at(&self, now: Instant) -> Option<Instant> {
        self.open_until.filter(|until| *until > now)
    }

    /// Records a response from the destination, which closes a half-open breaker. An open breaker stays
    /// open, because the attempt must have started before the breaker opened.
    pub(crate) fn record_response(&mut self, now: Instant) {
        if self.half_opens_at(now).is_none() {
            *self = Self { open_until: None, failures: 0 };
        }
    }

    /// Opens the breaker because the destination is down. Returns how long it stays open, or `None` if it
    /// was already open.
    ///
    /// Concurrent attempts fail together, so only the first failure counts toward the backoff.
    pub(crate) fn trip(&mut self, policy: &RetryPolicy, now: Instant) -> Option<Duration> {
        if self.half_opens_at(now).is_some() {
            return None;
        }
        self.failures = self.failures.saturating_add(1);
        let delay = policy.down.delay(self.failures);
        self.open_until = Some(now + delay);
        Some(delay)
    }

    /// Opens the breaker for at least the delay that the destination requested.
    pub(crate) fn open_for(&mut self, delay: Duration, now: Instant) {
        self.open_until = Some(self.open_until.map_or(now + delay, |at| at.max(now + delay)));
    }
}
