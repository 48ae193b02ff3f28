//! Scrubs this node's data by reading all of it in the background (INV-10).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peat_gateway_host::problems::Diagnosis;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::checks::Checks;
use super::corruption::take_out_of_service;
use crate::blocking::blocking;
use crate::config::StorageLimits;
use crate::node::core::SharedCore;
use crate::store::scrub::{ScrubFailure, ScrubThrottle};
use peat_gateway_host::causes::chain;

/// Delay before the first pass, or one interval if that is shorter. This promptly detects corruption that
/// occurred while the node was down, without slowing startup.
const FIRST_PASS: Duration = Duration::from_secs(300);

/// Triggers a scrub pass ahead of schedule, and knows whether the last one could read the disk.
#[derive(Clone, Default)]
pub(crate) struct ScrubTrigger {
    requested: Arc<Notify>,
    unreadable: Arc<watch::Sender<Option<Diagnosis>>>,
}

impl ScrubTrigger {
    /// Requests a pass. Multiple requests made before the pass starts are coalesced.
    pub(super) fn now(&self) {
        self.requested.notify_one();
    }

    /// Returns what the last pass could not read, worded for an alarm.
    pub(super) fn unreadable(&self) -> Option<Diagnosis> {
        self.unreadable.borrow().clone()
    }
}

/// Runs one scrub pass after another until `shutdown`.
pub(crate) async fn run(
    core: &SharedCore,
    checks: &Checks,
    limits: StorageLimits,
    trigger: ScrubTrigger,
    shutdown: CancellationToken,
) {
    let mut delay = if limits.scrub_interval.is_zero() {
        // Without an interval, only the trigger starts a pass.
        Duration::MAX
    } else {
        limits.scrub_interval.min(FIRST_PASS)
    };
    loop {
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = sleep(delay) => {}
            () = trigger.requested.notified() => {}
        }
        let unreadable = pass(core, checks, limits.scrub_bytes_per_second, &shutdown).await;
        trigger.unreadable.send_replace(unreadable);
        if !limits.scrub_interval.is_zero() {
            delay = limits.scrub_interval;
        }
    }
}

async fn sleep(delay: Duration) {
    match tokio::time::Instant::now().checked_add(delay) {
        Some(end) => tokio::time::sleep_until(end).await,
        None => std::future::pending().await,
    }
}

/// Returns what the pass could not read, if anything.
async fn pass(
    core: &SharedCore,
    checks: &Checks,
    bytes_per_second: u64,
    shutdown: &CancellationToken,
) -> Option<Diagnosis> {
    let store = core.store.clone();
    let stopped = shutdown.clone();
    let begin = Instant::now();
    let passed = blocking(move || {
        let stop = || stopped.is_cancelled();
        store.scrub(&mut ScrubThrottle::new(bytes_per_second, &stop))
    });
    match passed.await {
        Ok(Ok(done)) => {
            checks.scrubs.fetch_add(1, Ordering::Relaxed);
            checks.scrubbed_rows.fetch_add(done.rows, Ordering::Relaxed);
            checks.scrubbed_bytes.fetch_add(done.bytes, Ordering::Relaxed);
            checks.scrub_duration_ms.store(begin.elapsed().as_millis() as u64, Ordering::Relaxed);
            tracing::debug!(?done, "scrub completed; no corruption found");
        }
        Ok(Err(ScrubFailure::Stopped)) => {}
        Ok(Err(ScrubFailure::Corrupt(what))) => {
            checks.scrub_failures.fetch_add(1, Ordering::Relaxed);
            take_out_of_service(core, what).await;
        }
        Ok(Err(ScrubFailure::Failed(error))) => {
            checks.scrub_failures.fetch_add(1, Ordering::Relaxed);
            return Some(Diagnosis::new(format!("a scrub {}", chain(&error)), "check the disk"));
        }
        Err(error) => tracing::error!(%error, "scrub panicked"),
    }
    None
}
