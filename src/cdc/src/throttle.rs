//! Paces a sink's attempts after its destination has responded with 429, or its equivalent.
//!
//! The rate starts just below the one at which attempts succeeded. It falls with each further 429 that follows a
//! success, and rises with each success, faster the longer the last 429 lies back.

use std::time::Duration;

use tokio::time::Instant;

/// The lowest rate to start from, in attempts per second. A 429 on an idle sink says little about the limit.
const FIRST_RATE_MIN: f64 = 10.0;
/// The lowest rate, in attempts per second.
const RATE_MIN: f64 = 0.1;
/// The factor by which the rate falls.
const DECREASE: f64 = 0.7;
/// The rate grows by this fraction per second, and by as much again for each second since the last 429.
const INCREASE: f64 = 0.03;
/// Minimum interval between decreases. Concurrent attempts are rejected together.
const DECREASE_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum pause after consecutive 429s, which doubles with each.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// Pacing ends after this long without a 429.
const EXPIRY: Duration = Duration::from_secs(60);
/// How far attempts may catch up on a timer that fired late.
const SLACK: Duration = Duration::from_millis(5);

/// Limits the rate at which attempts start.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    pacing: Option<Pacing>,
    recent: Option<Window>,
}

/// The successes as of the latest one.
#[derive(Clone, Copy, Debug)]
struct Window {
    /// The start of the second that `successes.current` counts.
    since: Instant,
    successes: Successes,
}

/// The number of successful attempts in the current second and in the one before.
#[derive(Clone, Copy, Debug, Default)]
struct Successes {
    current: u32,
    previous: u32,
}

#[derive(Debug)]
struct Pacing {
    /// Attempts per second.
    rate: f64,
    next_at: Instant,
    rejected_at: Instant,
    decreased_at: Instant,
    /// The number of pauses since the last success.
    pauses: u32,
}

impl Throttle {
    /// Returns when the next attempt may start; `None` if attempts aren't paced.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.pacing.as_ref().map(|pacing| pacing.next_at)
    }

    /// Whether the destination has recently responded with 429.
    pub(crate) fn is_pacing(&self, now: Instant) -> bool {
        self.pacing.as_ref().is_some_and(|pacing| now - pacing.rejected_at < EXPIRY)
    }

    /// Records that an attempt starts.
    pub(crate) fn record_start(&mut self, now: Instant) {
        self.pacing.take_if(|pacing| now - pacing.rejected_at >= EXPIRY);
        if let Some(Pacing { rate, next_at, .. }) = &mut self.pacing {
            let earliest = now.checked_sub(SLACK).unwrap_or(now);
            *next_at = earliest.max(*next_at) + Duration::from_secs_f64(1.0 / *rate);
        }
    }

    /// Records that the destination accepted an attempt.
    pub(crate) fn record_success(&mut self, now: Instant) {
        let Successes { current, previous } = self.recent(now);
        let since = self.recent.map_or(now, |window| if current == 0 { now } else { window.since });
        let successes = Successes { current: current + 1, previous };
        self.recent = Some(Window { since, successes });
        if let Some(pacing) = &mut self.pacing {
            pacing.rate += (INCREASE * (1.0 + (now - pacing.rejected_at).as_secs_f64())).min(1.0);
            pacing.pauses = 0;
        }
    }

    /// Records that the destination responded with 429.
    pub(crate) fn record_rejection(&mut self, now: Instant) {
        let Successes { current, previous } = self.recent(now);
        let accepted = f64::from(current.max(previous));
        let pacing = self.pacing.get_or_insert_with(|| Pacing {
            rate: (accepted * DECREASE).max(FIRST_RATE_MIN),
            next_at: now,
            rejected_at: now,
            decreased_at: now,
            pauses: 0,
        });
        let interval = Duration::from_secs_f64(1.0 / pacing.rate);
        if pacing.pauses == 0 && now - pacing.decreased_at >= DECREASE_INTERVAL {
            let rate = pacing.rate.min(accepted.max(pacing.rate / 2.0));
            pacing.rate = (rate * DECREASE).max(RATE_MIN);
            pacing.decreased_at = now;
        }
        // The attempts that were in flight with an earlier one don't lengthen its pause.
        if pacing.pauses == 0 || now - pacing.rejected_at >= interval / 2 {
            let pause = interval.saturating_mul(1 << pacing.pauses.min(16)).min(PAUSE_MAX);
            pacing.next_at = pacing.next_at.max(now + pause);
            pacing.pauses += 1;
        }
        pacing.rejected_at = now;
    }

    /// Returns the successes of the current second and of the one before.
    fn recent(&self, now: Instant) -> Successes {
        let Some(Window { since, successes }) = self.recent else { return Successes::default() };
        match (now - since).as_secs() {
            0 => successes,
            1 => Successes { current: 0, previous: successes.current },
            _ => Successes::default(),
        }
    }
}
