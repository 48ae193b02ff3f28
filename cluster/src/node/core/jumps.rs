//! Detects that the wall clock has advanced by more than the time that has passed.
//!
//! Comparing the voters' clocks can't detect that, if there is only one or they share a time source. The monotonic clock can
//! while the process runs. Across a restart, only the length of the gap can.
//!
//! A machine without a clock battery boots with its last saved time, and learns how long it was off a little later. After a
//! shutdown of the whole cluster, the first step therefore counts as part of the shutdown.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_state::command::ClockJump;
use peat_gateway_state::query::{clock_gaps, clock_jump};
use peat_gateway_state::record::Uptime;
use peat_gateway_state::{ReadError, Reader, query};
use tokio::time::Instant;

use super::clocks::{Clocks, OFFSET_MS_MAX, Reading};

/// The longest shutdown that is taken for granted, in ms. After a longer one, an operator confirms the time.
const DOWNTIME_MS_MAX: u64 = 30 * 86_400_000;
/// How long after the start a step can be part of the shutdown, in ms.
const BOOT_STEP_MS_MAX: u64 = 5 * 60_000;
/// A difference from the monotonic clock below which the reference isn't renewed, in ms.
const DRIFT_MS_MAX: u64 = 1_000;

/// Compares this node's wall clock with the last reading that was plausible.
pub(crate) struct JumpDetector {
    clocks: Arc<Clocks>,
    started: Reading,
    reference: Mutex<Reference>,
    /// Whether this node was shut down, hasn't seen a step since, and knows of no member that kept running.
    expects_step: AtomicBool,
    /// By node ID, the boot ID of the first process that has requested this one's time.
    first_boots: Mutex<BTreeMap<u64, u64>>,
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
    /// Creates a detector. `was_shut_down` is false for a node that starts without data.
    pub(crate) fn new(clocks: Arc<Clocks>, was_shut_down: bool) -> Self {
        let reference = Reference::new(clocks.now_ms());
        Self {
            clocks,
            started: reference.reading,
            reference: Mutex::new(reference),
            expects_step: AtomicBool::new(was_shut_down),
            first_boots: Mutex::default(),
        }
    }

    /// Returns whether this process kept running while a member restarted, which now has this boot ID.
    pub(crate) fn has_outlived(&self, node: u64, boot_id: u64) -> bool {
        let mut first_boots = self.first_boots.lock().unwrap_or_else(PoisonError::into_inner);
        *first_boots.entry(node).or_insert(boot_id) != boot_id
    }

    /// Records that a member kept running while this node was down, so the cluster's time had no gap.
    pub(crate) fn record_survivor(&self) {
        self.expects_step.store(false, Ordering::Relaxed);
    }

    /// Returns the jump that the state has recorded, or else the one that a timestamp of `wall_ms` would be.
    pub(crate) fn jump(
        &self,
        state: &dyn Reader,
        wall_ms: u64,
    ) -> Result<Option<ClockJump>, ReadError> {
        match clock_jump(state)? {
            None => self.detect(query::clock(state)?.now, wall_ms, || clock_gaps(state)),
            recorded => Ok(recorded),
        }
    }

    /// Returns the time by which old data is removed. A state that can't be read allows no removal.
    pub(crate) fn retention_time(&self, state: &dyn Reader) -> u64 {
        let wall_ms = self.clocks.now_ms();
        self.jump(state, wall_ms)
            .map_or(0, |jump| jump.map_or(wall_ms, |jump| jump.from.min(wall_ms)))
    }

    fn detect(
        &self,
        cluster_ms: u64,
        wall_ms: u64,
        gaps: impl FnOnce() -> Result<Uptime, ReadError>,
    ) -> Result<Option<ClockJump>, ReadError> {
        let mut reference = self.reference.lock().unwrap_or_else(PoisonError::into_inner);
        let mut expected_ms = reference.reading.now_ms();
        let has_stepped = wall_ms.abs_diff(expected_ms) > DRIFT_MS_MAX;
        if has_stepped
            && let Some(then) = reference.uptime_ms
            && let Some(now) = uptime_ms()
        {
            expected_ms = expected_ms.max(reference.reading.wall_ms + now.saturating_sub(then));
        }
        let running_ms = self.started.at.elapsed().as_millis() as u64;
        let is_boot_step = wall_ms > expected_ms + ClockJump::TOLERANCE_MS
            && self.expects_step.swap(false, Ordering::Relaxed)
            && running_ms <= BOOT_STEP_MS_MAX;
        if is_boot_step {
            let stopped_ms = self.start_of_shutdown(&gaps()?).unwrap_or(cluster_ms);
            if wall_ms <= stopped_ms + running_ms + DOWNTIME_MS_MAX {
                *reference = Reference::new(wall_ms);
                return Ok(None);
            }
        }
        let from = jump_from(cluster_ms, wall_ms, expected_ms, running_ms);
        // After a step backward, the return to the right time must not look like a jump.
        let is_trusted =
            wall_ms >= expected_ms || wall_ms.abs_diff(cluster_ms) <= ClockJump::TOLERANCE_MS;
        if has_stepped && from.is_none() && is_trusted {
            *reference = Reference::new(wall_ms);
        }
        Ok(from.map(|from| ClockJump { from, to: wall_ms }))
    }

    /// Returns when the last shutdown began, if the cluster's clock has already skipped a part of it.
    fn start_of_shutdown(&self, gaps: &Uptime) -> Option<u64> {
        let mut gaps = gaps.outages.iter();
        gaps.find(|(_, end)| end + OFFSET_MS_MAX >= self.started.wall_ms).map(|(start, _)| *start)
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
    use std::time::Duration;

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

    /// A node that has just started, with the state that its leader writes.
    struct Booted {
        detector: JumpDetector,
        cluster_ms: u64,
        wall_ms: u64,
        gaps: Uptime,
    }

    impl Booted {
        /// Starts with a clock that shows a shutdown of `off_ms`.
        fn after(off_ms: u64, was_shut_down: bool) -> Self {
            let detector = JumpDetector::new(Arc::new(Clocks::new()), was_shut_down);
            let wall_ms = detector.started.wall_ms;
            let cluster_ms = wall_ms - off_ms;
            let mut node = Self { detector, cluster_ms, wall_ms, gaps: Uptime::default() };
            assert!(!node.jumps_by(0));
            node
        }

        async fn run_for(&mut self, ms: u64) {
            tokio::time::advance(Duration::from_millis(ms)).await;
            assert!(!self.jumps_by(ms));
        }

        /// Advances the wall clock, and returns whether that is a jump.
        fn jumps_by(&mut self, ms: u64) -> bool {
            self.wall_ms += ms;
            let gaps = || Ok(self.gaps.clone());
            let jump = self.detector.detect(self.cluster_ms, self.wall_ms, gaps).unwrap();
            if self.wall_ms > self.cluster_ms + ClockJump::TOLERANCE_MS {
                self.gaps.record_outage(self.cluster_ms, self.wall_ms);
            }
            self.cluster_ms = self.wall_ms;
            jump.is_some()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_step_soon_after_a_shutdown_is_part_of_it() {
        for off in [0, HOUR, 20 * DAY] {
            for running in [0, 60_000, BOOT_STEP_MS_MAX, BOOT_STEP_MS_MAX + 1] {
                for step in [HOUR, 9 * DAY, 11 * DAY, 30 * DAY, 31 * DAY] {
                    let mut node = Booted::after(off, true);
                    node.run_for(running).await;
                    let is_shutdown = running <= BOOT_STEP_MS_MAX && off + step <= 30 * DAY;
                    assert_eq!(node.jumps_by(step), !is_shutdown, "{off} {running} {step}");
                    if is_shutdown {
                        assert!(node.jumps_by(HOUR), "a second step after {off} {running} {step}");
                    }
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_is_a_jump_unless_the_whole_cluster_was_shut_down() {
        assert!(Booted::after(0, false).jumps_by(HOUR), "a new node");
        let mut node = Booted::after(0, true);
        node.detector.record_survivor();
        assert!(node.jumps_by(HOUR), "a member kept running");
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_correction_does_not_use_up_the_step() {
        let mut node = Booted::after(0, true);
        assert!(!node.jumps_by(3_000));
        assert!(!node.jumps_by(12 * HOUR));
    }
}
