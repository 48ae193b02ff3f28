//! Commits the cursors of all sinks in one command, about every 100 ms, as part of a group commit.
//!
//! Workers submit their latest progress, which replaces any pending submission for the same sink. A failed
//! commit is retried with the latest progress at that time. Cursors only move forward, so applying an old
//! command again has no effect.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

#[cfg(feature = "mutants")]
use peat_gateway_cluster::bugs::{Bug, is_injected};
use peat_gateway_state::command::CursorAdvance;
use peat_gateway_state::ids::{OrgId, SinkId};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::journal::{Journal, WorkError};
use super::retry::Backoff;

/// The interval between commits.
pub(crate) const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of cursors per command, which keeps it well below the log entry size limit. The remaining
/// cursors go in the next command.
const ADVANCES_MAX: usize = 128;
/// The backoff between commit attempts while the cluster is unavailable.
const COMMIT_BACKOFF: Backoff = Backoff {
    min: Duration::from_millis(20),
    first: Duration::from_millis(100),
    max: Duration::from_secs(2),
};

/// Progress waiting to be committed, at most one entry per sink. If there are too many sinks for one command,
/// they are served round-robin.
#[derive(Default)]
pub(crate) struct Pending {
    waiting: Mutex<Waiting>,
    arrived: Notify,
}

#[derive(Default)]
struct Waiting {
    advances: BTreeMap<(OrgId, SinkId), CursorAdvance>,
    /// The last sink whose progress was taken.
    last: Option<(OrgId, SinkId)>,
    /// The organizations in the command that is being committed.
    in_flight: BTreeSet<OrgId>,
}

impl Pending {
    /// Submits a sink's latest progress.
    pub(crate) fn submit(&self, advance: CursorAdvance) {
        let key = (advance.org_id.clone(), advance.sink_id.clone());
        self.lock().advances.insert(key, advance);
        self.arrived.notify_one();
    }

    /// Waits until no progress of an organization is left to commit. Its workers must have exited.
    pub(crate) async fn wait_until_committed(&self, org: &OrgId) {
        let has_progress = || {
            let waiting = self.lock();
            waiting.in_flight.contains(org) || waiting.advances.keys().any(|(own, _)| own == org)
        };
        while has_progress() {
            tokio::time::sleep(COMMIT_INTERVAL / 4).await;
        }
    }

    fn take(&self) -> Vec<CursorAdvance> {
        let Waiting { advances, last, in_flight } = &mut *self.lock();
        let after = last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let round_robin = advances.range((after, Bound::Unbounded)).chain(advances.iter());
        let mut keys: Vec<_> = round_robin.take(ADVANCES_MAX).map(|(key, _)| key.clone()).collect();
        let taken = keys.iter().filter_map(|key| advances.remove(key)).collect();
        *in_flight = keys.iter().map(|(org, _)| org.clone()).collect();
        *last = keys.pop();
        taken
    }

    /// Requeues progress that could not be committed, unless the sink has submitted newer progress.
    fn requeue(&self, failed: Vec<CursorAdvance>) {
        let mut waiting = self.lock();
        for advance in failed {
            let key = (advance.org_id.clone(), advance.sink_id.clone());
            waiting.advances.entry(key).or_insert(advance);
        }
    }

    fn is_empty(&self) -> bool {
        self.lock().advances.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // Each update is a single map operation, so the map is consistent even after a panic.
        self.waiting.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// Commits progress until `closing` is canceled, then one last time. Cancels `fenced` if the epoch has ended.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    pending: Arc<Pending>,
    closing: CancellationToken,
    fenced: CancellationToken,
) {
    let mut failures = 0;
    while !fenced.is_cancelled() {
        if pending.is_empty() {
            if closing.is_cancelled() {
                return;
            }
            tokio::select! {
                () = pending.arrived.notified() => {}
                () = closing.cancelled() => {}
            }
            continue;
        }
        let started = Instant::now();
        let starts_at = journal.join_group_commit();
        if starts_at > Instant::now() {
            closing.run_until_cancelled(tokio::time::sleep_until(starts_at)).await;
        }
        let is_last = closing.is_cancelled();
        let advances = pending.take();
        #[cfg(feature = "mutants")]
        if is_injected(Bug::CursorNotReplicated) {
            continue;
        }
        let delay = match journal.commit(advances.clone()).await {
            Ok(()) => {
                failures = 0;
                COMMIT_INTERVAL
            }
            Err(WorkError::Fenced) => {
                fenced.cancel();
                return;
            }
            Err(WorkError::Rejected(rejection)) => {
                // Don't retry. These sinks' next progress is sent as a new command.
                tracing::error!(reason = rejection.detail, "the cluster rejected a cursor commit");
                COMMIT_INTERVAL
            }
            Err(WorkError::Retryable(reason)) => {
                failures += 1;
                tracing::warn!(%reason, failures, "failed to commit cursors; retrying");
                pending.requeue(advances);
                COMMIT_BACKOFF.delay(failures)
            }
        };
        pending.lock().in_flight.clear();
        if is_last && (failures > 0 || pending.is_empty()) {
            return;
        }
        tokio::select! {
            () = tokio::time::sleep_until(started + delay) => {}
            () = closing.cancelled() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn advance(sink: usize) -> CursorAdvance {
        CursorAdvance {
            org_id: OrgId::from_trusted("acme"),
            sink_id: SinkId::from_trusted(format!("s{sink}")),
            acknowledged: 1,
            ahead: Vec::new(),
            round: None,
            checkpoint: None,
            delivered: None,
        }
    }

    #[test]
    fn busy_sinks_do_not_starve_the_others() {
        let pending = Pending::default();
        let all = 2 * ADVANCES_MAX + 1;
        (0..all).for_each(|sink| pending.submit(advance(sink)));
        let mut committed = BTreeSet::new();
        for _ in 0..3 {
            let taken = pending.take();
            assert!(taken.len() <= ADVANCES_MAX);
            for advance in taken {
                committed.insert(advance.sink_id.clone());
                pending.submit(advance);
            }
        }
        assert_eq!(committed.len(), all);
    }
}
