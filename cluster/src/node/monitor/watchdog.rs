//! The disk watchdog: a leader whose syncs hang steps down.
//!
//! openraft's heartbeats don't touch the disk, so a leader whose syncs hang would keep its followers
//! waiting indefinitely.
//!
//! ```text
//!  sync in flight ≥ limit ─► alarm `disk_stalled` ─► not ready, accepts no proposals, steps down,
//!                                                    doesn't campaign
//!                         ─► the most up-to-date voter takes over; if it can't, heartbeats stop to
//!                            force an election
//!  syncs complete again   ─► alarm cleared, may campaign
//! ```

use std::time::Duration;

use peat_gateway_host::problems::Diagnosis;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::alarm_kinds::AlarmKind;
use crate::error::LivenessError;
use crate::node::core::{Core, SharedCore};
use crate::node::transfer::{resume_leading, stop_leading};

/// Number of times that the flusher is checked per stall limit while the alarm is raised.
const POLLS_PER_LIMIT: u32 = 8;
/// Minimum interval between checks.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// How long all syncs must stay below the limit before the disk is considered healthy again.
const RECOVERY: Duration = Duration::from_secs(1);

/// Keeps `disk_stalled` raised while syncs take `limit` or longer, until `shutdown`.
pub(crate) async fn run(core: &SharedCore, limit: Duration, shutdown: CancellationToken) {
    let interval = (limit / POLLS_PER_LIMIT).max(POLL_INTERVAL_MIN);
    let mut last_slow: Option<Instant> = None;
    loop {
        let in_flight = core.store.syncs().in_flight();
        let slow = in_flight.filter(|elapsed| *elapsed >= limit);
        match (slow, last_slow) {
            (Some(elapsed), before) => {
                if before.is_none() {
                    stalled(core, elapsed, limit);
                }
                last_slow = Some(Instant::now());
            }
            (None, Some(last)) if last.elapsed() >= RECOVERY => {
                core.health.clear(AlarmKind::DiskStalled);
                resume_leading(core);
                last_slow = None;
            }
            (None, _) => {}
        }
        // No sync can reach the limit before the one in flight does, or one that starts now.
        let delay = match last_slow {
            None => limit.saturating_sub(in_flight.unwrap_or_default()).max(interval),
            Some(_) => interval,
        };
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(delay) => {}
        }
    }
}

fn stalled(core: &SharedCore, elapsed: Duration, limit: Duration) {
    let cause = format!(
        "a sync of the data directory has been running for {} ms, and the limit is {} ms",
        elapsed.as_millis(),
        limit.as_millis()
    );
    let remedy = "check the disk. This node resumes serving when the disk recovers";
    core.health.raise(AlarmKind::DiskStalled, Diagnosis::new(cause, remedy));
    core.update_election_eligibility();
    // Not awaited, because the transfer may be slow and the disk may recover first.
    tokio::spawn(stop_leading(core.clone()));
}

/// Fails once a sync has hung for `stall_restart`, so that a supervisor restarts the process.
pub(crate) fn check_liveness(core: &Core) -> Result<(), LivenessError> {
    let limit = core.timing.storage.stall_restart;
    match core.store.syncs().in_flight().filter(|elapsed| !limit.is_zero() && *elapsed >= limit) {
        Some(elapsed) => Err(LivenessError::SyncStuck { elapsed, limit }),
        None => Ok(()),
    }
}
