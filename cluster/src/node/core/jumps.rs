//! Detects that the wall clock has advanced by more than the time that has passed.
//!
//! Comparing the voters' clocks can't detect that, if there is only one or they share a time source. The monotonic clock can
//! while the process runs. Across a restart, only the length of the gap can.

use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_state::internal::{ClockJump, clock_jump};
use peat_gateway_state::{ReadError, Reader, query};
use tokio::time::Instant;

use super::clocks::{Clocks, Reading};

/// The longest shutdown that is taken for granted, in ms. After a longer one, an operator confirms the time.
const DOWNTIME_MS_MAX: u64 = 30 * 86_400_000;
/// A difference from the monotonic clock below which the reference isn't renewed, in ms.
const DRIFT_MS_MAX: u64 = 1_000;

/// Compares this node's wall clock with the last reading that was plausible.
pub(crate) struct JumpDetector {
    clocks: Arc<Clocks>,
    started: Instant,
    reference: Mutex<Reference>,
}

#[derive(Clone, Copy)]
struct Reference {
    reading: Reading,
    /// The time since the machine booted, which unlike the monotonic clock includes the time that it was suspended.
    uptime_ms: Option<u64>,
}

impl Reference {
    fn new(wall_ms: u64) -> Self {
        Self { reading: Reading { wall_ms, at: Instant::now() }, uptime_ms: uptime_ms() }
    }
}

fn uptime_ms() -> Option<u64> {
    #[cfg(test)]
    if crate::simulation::active() {
        return None;
    }
    let seconds: f64 =
        std::fs::read_to_string("/proc/uptime").ok()?.split(' ').next()?.parse().ok()?;
    Some((seconds * 1e3) as u64)
}

impl JumpDetector {
    pub(crate) fn new(clocks: Arc<Clocks>) -> Self {
        let reference = Mutex::new(Reference::new(clocks.now_ms()));
        Self { clocks, started: Instant::now(), reference }
    }

    /// Returns the jump that the state has recorded, or else the one that a timestamp of `wall_ms` would be.
    pub(crate) fn jump(
        &self,
        state: &dyn Reader,
        wall_ms: u64,
    ) -> Result<Option<ClockJump>, ReadError> {
        match clock_jump(state)? {
            None => Ok(self.detect(query::clock(state)?.now, wall_ms)),
            recorded => Ok(recorded),
        }
    }

    /// Returns the time by which old data is removed. A state that can't be read allows no removal.
    pub(crate) fn retention_time(&self, state: &dyn Reader) -> u64 {
        let wall_ms = self.clocks.now_ms();
        self.jump(state, wall_ms)
            .map_or(0, |jump| jump.map_or(wall_ms, |jump| jump.from.min(wall_ms)))
    }

    fn detect(&self, cluster_ms: u64, wall_ms: u64) -> Option<ClockJump> {
        let mut reference = self.reference.lock().unwrap_or_else(PoisonError::into_inner);
        let mut expected_ms = reference.reading.now_ms();
        let has_stepped = wall_ms.abs_diff(expected_ms) > DRIFT_MS_MAX;
        if has_stepped
            && let Some(then) = reference.uptime_ms
            && let Some(now) = uptime_ms()
        {
            expected_ms = expected_ms.max(reference.reading.wall_ms + now.saturating_sub(then));
        }
        let running_ms = self.started.elapsed().as_millis() as u64;
        let from = jump_from(cluster_ms, wall_ms, expected_ms, running_ms);
        // After a step backward, the return to the right time must not look like a jump.
        let is_trusted =
            wall_ms >= expected_ms || wall_ms.abs_diff(cluster_ms) <= ClockJump::TOLERANCE_MS;
        if has_stepped && from.is_none() && is_trusted {
            *reference = Reference::new(wall_ms);
        }
        from.map(|from| ClockJump { from, to: wall_ms })
    }
}

/// Returns the last plausible time if `wall_ms` isn't plausible. `expected_ms` is what the clock would show without steps.
fn jump_from(cluster_ms: u64, wall_ms: u64, expected_ms: u64, running_ms: u64) -> Option<u64> {
    let exceeds = |later: u64, earlier: u64| later > earlier + ClockJump::TOLERANCE_MS;
    if cluster_ms == 0 || !exceeds(wall_ms, cluster_ms) {
        return None;
    }
    // A clock that was behind the cluster's, as before its first synchronization, was wrong itself.
    let has_jumped = exceeds(wall_ms, expected_ms) && !exceeds(cluster_ms, expected_ms);
    let plausible_until = cluster_ms + running_ms + DOWNTIME_MS_MAX;
    if has_jumped && expected_ms <= plausible_until {
        return Some(expected_ms.max(cluster_ms));
    }
    (wall_ms > plausible_until).then_some(cluster_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;
    const DAY: u64 = 24 * HOUR;
    const LAST: u64 = 20_000 * DAY;

    #[test]
    fn only_time_that_nothing_explains_is_a_jump() {
        for (what, wall, expected, running, from) in [
            ("a small step", LAST + 60_000, LAST, DAY, None),
            ("an idle year", LAST + 365 * DAY, LAST + 365 * DAY, 365 * DAY, None),
            ("a week without power", LAST + 7 * DAY, LAST + 7 * DAY, 0, None),
            ("the first synchronization after it", LAST + 7 * DAY, 5_000, 5_000, None),
            ("a step backward", LAST - DAY, LAST, DAY, None),
            ("a step of an hour", LAST + 3 * HOUR, LAST + 2 * HOUR, DAY, Some(LAST + 2 * HOUR)),
            ("a restart a year later", LAST + 365 * DAY, LAST + 365 * DAY, 0, Some(LAST)),
            ("a step after that", LAST + 366 * DAY, LAST + 365 * DAY, 0, Some(LAST)),
        ] {
            assert_eq!(jump_from(LAST, wall, expected, running), from, "{what}");
        }
        assert_eq!(jump_from(0, LAST, LAST, 0), None, "a new cluster");
    }
}
