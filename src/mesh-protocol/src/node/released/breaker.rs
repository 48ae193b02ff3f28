//! A circuit breaker that stops a device from syncing with a peer after repeated failures.

use std::time::Duration;

use tokio::time::Instant;

/// Default number of consecutive failures that opens a breaker. `CIRCUIT_FAILURE_THRESHOLD` overrides it.
pub(in crate::node) const FAILURES_MAX: u32 = 5;
/// How long an open breaker ignores further failures.
const OPEN_MIN: Duration = Duration::from_secs(5);
/// Number of successes that close a half-open breaker.
const SUCCESSES_NEEDED: u32 = 2;

/// The circuit breaker of one peer.
///
/// An open breaker blocks everything, and only the failure of an earlier sync can make it half-open. In
/// released peat-mesh versions, a breaker therefore usually stays open permanently.
#[derive(Debug)]
pub(in crate::node) struct Breaker {
    failures_max: u32,
    state: State,
    failures: u32,
    successes: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum State {
    #[default]
    Closed,
    Open {
        since: Instant,
    },
    /// Half-open: everything passes, and one failure opens the breaker again.
    Tried,
}

impl Breaker {
    pub(in crate::node) fn new(failures_max: u32) -> Self {
        Self { failures_max, state: State::default(), failures: 0, successes: 0 }
    }

    /// Whether sending is blocked.
    pub(in crate::node) fn is_open(&self) -> bool {
        matches!(self.state, State::Open { .. })
    }

    pub(in crate::node) fn succeeded(&mut self) {
        self.failures = 0;
        self.successes += 1;
        if self.state == State::Tried && self.successes >= SUCCESSES_NEEDED {
            self.state = State::Closed;
        }
    }

    pub(in crate::node) fn failed(&mut self) {
        self.successes = 0;
        self.failures += 1;
        self.state = match self.state {
            State::Closed if self.failures < self.failures_max => State::Closed,
            State::Open { since } if since.elapsed() < OPEN_MIN => self.state,
            State::Open { .. } => State::Tried,
            State::Closed | State::Tried => State::Open { since: Instant::now() },
        };
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn failing(breaker: &mut Breaker, times: u32) -> bool {
        (0..times).for_each(|_| breaker.failed());
        breaker.is_open()
    }

    #[test]
    fn five_failures_in_a_row_open_it_and_successes_do_not_close_it() {
        let mut breaker = Breaker::new(FAILURES_MAX);
        assert!(!failing(&mut breaker, 4));
        breaker.succeeded();
        assert!(!failing(&mut breaker, 4));
        assert!(failing(&mut breaker, 1));
        (0..10).for_each(|_| breaker.succeeded());
        assert!(breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn late_failure_makes_the_breaker_half_open() {
        let mut breaker = Breaker::new(FAILURES_MAX);
        assert!(failing(&mut breaker, 6));
        advance(OPEN_MIN).await;
        assert!(!failing(&mut breaker, 1));
        assert!(failing(&mut breaker, 1));
        advance(OPEN_MIN).await;
        assert!(!failing(&mut breaker, 1));
        breaker.succeeded();
        breaker.succeeded();
        assert!(!failing(&mut breaker, 4));
    }
}
