//! The watchdog of the disk: a leader whose syncs hang stops leading.
//!
//! openraft's heartbeats need no disk, so a leader whose syncs don't end would keep its followers
//! waiting indefinitely.
//!
//! ```text
//!  sync under way ≥ limit ─► alarm `disk_stalled` ─► not ready, takes no proposals, leads no more,
//!                                                    doesn't campaign
//!                         ─► the voter closest to the log takes over; if it can't, silence makes the
//!                            others elect
//!  syncs end again        ─► alarm cleared, may campaign
//! ```

use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::health::AlarmCode;
use crate::node::core::{Core, SharedCore};
use crate::node::transfer::stop_leading;

/// How often the flusher is checked within one stall limit.
const LOOKS_PER_LIMIT: u32 = 8;
/// Shortest pause between two looks.
const LOOK_PAUSE_MIN: Duration = Duration::from_millis(10);
/// How long all syncs must have been quick before the disk counts as well again.
const RECOVERY: Duration = Duration::from_secs(1);

/// Keeps `disk_stalled` raised while syncs take `limit` or longer, until `shutdown`.
pub(crate) async fn run(core: &SharedCore, limit: Duration, shutdown: CancellationToken) {
    let pause = (limit / LOOKS_PER_LIMIT).max(LOOK_PAUSE_MIN);
    let mut last_slow: Option<Instant> = None;
    loop {
        let slow = core.store.syncs().under_way().filter(|took| *took >= limit);
        match (slow, last_slow) {
            (Some(took), before) => {
                if before.is_none() {
                    stalled(core, took, limit);
                }
                last_slow = Some(Instant::now());
            }
            (None, Some(last)) if last.elapsed() >= RECOVERY => {
                core.health.clear(AlarmCode::DiskStalled);
                core.mind_campaigns();
                if core.damaged().is_none() {
                    core.raft.runtime_config().heartbeat(true);
                }
                last_slow = None;
            }
            (None, _) => {}
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

fn stalled(core: &SharedCore, took: Duration, limit: Duration) {
    core.health.raise(
        AlarmCode::DiskStalled,
        format!(
            "a sync of the data directory has been under way for {} ms, the limit is {} ms; look at the \
             disk; this node serves again when it answers",
            took.as_millis(),
            limit.as_millis()
        ),
    );
    core.mind_campaigns();
    // Not waited for here: handing on may take long, and the disk may be back sooner.
    tokio::spawn(stop_leading(core.clone()));
}

/// Fails once a sync has hung for `stall_restart`, so that a supervisor restarts the process.
pub(crate) fn alive(core: &Core) -> Result<(), String> {
    let limit = core.timing.storage.stall_restart;
    match core.store.syncs().under_way().filter(|took| !limit.is_zero() && *took >= limit) {
        Some(took) => Err(format!(
            "a sync of the data directory has been under way for {} s, the limit is {} s; look at the \
             disk, then restart the process",
            took.as_secs(),
            limit.as_secs()
        )),
        None => Ok(()),
    }
}
