//! Watches and schedules RocksDB's background work, and returns the space of deleted rows to the file system.
//!
//! A compaction that fails for lack of space is only a soft error to RocksDB. It keeps accepting writes until it has too
//! many level-0 files, and then blocks them without an error.

use std::time::Duration;

use peat_gateway_host::problems::Diagnosis;
use tokio::time::{Instant, sleep};

use super::scrub::ScrubTrigger;
use crate::alarm_kinds::AlarmKind;
use crate::blocking::blocking;
use crate::node::core::{Core, SharedCore};
use crate::node::transfer::{resume_leading, stop_leading};
use peat_gateway_host::causes::chain;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of `stall` limits for which writes may be stopped. RocksDB also stops them briefly under heavy load.
const STALLS_MAX: u32 = 5;
/// How long the alarm lasts after the latest background error.
const ERROR_ALARM_TIME: Duration = Duration::from_secs(60);
/// Minimum pause between compactions on a full disk.
const RECLAIM_PAUSE_MIN: Duration = Duration::from_secs(3);

/// Keeps `storage_stalled` and `storage_error` up to date. Never returns.
pub(crate) async fn watch(core: &SharedCore, stall: Duration, scrub: ScrubTrigger) {
    let mut errors = 0;
    let mut failed_at = None;
    let mut stopped_at = None;
    loop {
        sleep(INTERVAL).await;
        let store = core.store.clone();
        let Ok(Ok(work)) = blocking(move || store.background_work()).await else { continue };
        if work.errors > std::mem::replace(&mut errors, work.errors)
            && failed_at.replace(Instant::now()).is_none()
        {
            // The cause may be a corrupt file.
            scrub.now();
        }
        failed_at = failed_at.filter(|at| at.elapsed() < ERROR_ALARM_TIME);
        let failure = failed_at.map(|_| {
            let remedy =
                "check the disk and its free space. `db/LOG` in the data directory has the cause";
            Diagnosis::new("a flush or a compaction has failed", remedy)
        });
        core.health.set(AlarmKind::StorageError, scrub.unreadable().or(failure));

        stopped_at = work.are_writes_stopped.then(|| stopped_at.unwrap_or_else(Instant::now));
        let is_stalled = stopped_at.is_some_and(|at| at.elapsed() >= stall * STALLS_MAX);
        match (is_stalled, core.health.has(AlarmKind::StorageStalled)) {
            (true, false) => {
                let diagnosis = Diagnosis::new(
                    "the database accepts no writes, because its flushes or compactions don't finish",
                    "check the disk and its free space. This node resumes serving when they do",
                );
                core.health.raise(AlarmKind::StorageStalled, diagnosis);
                core.update_election_eligibility();
                tokio::spawn(stop_leading(core.clone()));
            }
            (false, true) => {
                core.health.clear(AlarmKind::StorageStalled);
                resume_leading(core);
            }
            _ => {}
        }
    }
}

/// Keeps the pauses of compactions up to date. Never returns.
pub(crate) async fn pace_compactions(core: &Core) {
    loop {
        sleep(INTERVAL).await;
        let store = core.store.clone();
        let needs_space = needs_space(core);
        drop(blocking(move || store.pace_compactions(needs_space)).await);
    }
}

fn needs_space(core: &Core) -> bool {
    core.health.has(AlarmKind::NoSpace)
        || core.health.needs_space.load(std::sync::atomic::Ordering::Relaxed)
}

/// Compacts the rows of deleted organizations and formations, and all deleted rows while the disk is nearly full. Never
/// returns.
pub(crate) async fn reclaim(core: &Core) {
    loop {
        sleep(INTERVAL).await;
        let is_full = needs_space(core);
        let Some(garbage) = core.store.take_garbage(is_full) else { continue };
        // A compaction keeps every row that a view still shows, such as that of a backup.
        while core.store.is_in_use(&garbage) {
            sleep(INTERVAL).await;
        }
        let store = core.store.clone();
        let began = Instant::now();
        if let Ok(Err(error)) = blocking(move || store.reclaim(garbage, is_full)).await {
            tracing::warn!(error = chain(&error), "could not reclaim the space of deleted rows");
        }
        sleep(began.elapsed().max(RECLAIM_PAUSE_MIN)).await;
    }
}
