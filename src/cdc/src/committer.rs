//! The committer: one command for the cursors of all sinks, at most every 100 ms.
//!
//! Workers hand in their newest progress; a newer one of the same sink replaces an older one that
//! waits. A commit that failed is tried again with whatever is newest then: cursors only rise, so
//! repeating an old command does nothing.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

#[cfg(feature = "mutants")]
use peat_gateway_cluster::bugs::{Bug, planted};
use peat_gateway_state::command::CursorAdvance;
use peat_gateway_state::ids::{OrgId, SinkId};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::journal::{Journal, WorkError};
use super::retry::Backoff;

/// The pause between two commits.
pub(crate) const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// Most cursors in one command, so that it stays far below an entry's size; the rest goes in the next.
const ADVANCES_MAX: usize = 128;
/// The pause between attempts to commit while the cluster can't.
const COMMIT_BACKOFF: Backoff = Backoff {
    least: Duration::from_millis(20),
    first: Duration::from_millis(100),
    most: Duration::from_secs(2),
};

/// Progress that waits to be committed: at most one entry per sink. Sinks take turns where there are many.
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
}

impl Pending {
    /// Hands in a sink's newest progress.
    pub(crate) fn submit(&self, advance: CursorAdvance) {
        let key = (advance.org_id.clone(), advance.sink_id.clone());
        self.lock().advances.insert(key, advance);
        self.arrived.notify_one();
    }

    fn take(&self) -> Vec<CursorAdvance> {
        let Waiting { advances, last } = &mut *self.lock();
        let behind = last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let turns = advances.range((behind, Bound::Unbounded)).chain(advances.iter());
        let mut keys: Vec<_> = turns.take(ADVANCES_MAX).map(|(key, _)| key.clone()).collect();
        let taken = keys.iter().filter_map(|key| advances.remove(key)).collect();
        *last = keys.pop();
        taken
    }

    /// Requeues progress that could not be committed, unless the sink has submitted newer progress.
    fn put_back(&self, failed: Vec<CursorAdvance>) {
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
        // Each change is one map operation: the map is whole even after a panic.
        self.waiting.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// Commits progress until `closing`, and then one last time. Cancels `over` if the epoch has ended.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    pending: Arc<Pending>,
    closing: CancellationToken,
    over: CancellationToken,
) {
    let mut failures = 0;
    while !over.is_cancelled() {
        let is_last = closing.is_cancelled();
        let advances = pending.take();
        if advances.is_empty() {
            if is_last {
                return;
            }
            tokio::select! {
                () = pending.arrived.notified() => {}
                () = closing.cancelled() => {}
            }
            continue;
        }
        #[cfg(feature = "mutants")]
        if planted(Bug::CursorNotReplicated) {
            continue;
        }
        let began = Instant::now();
        let pause = match journal.commit(advances.clone()).await {
            Ok(()) => {
                failures = 0;
                COMMIT_INTERVAL
            }
            Err(WorkError::Over) => {
                over.cancel();
                return;
            }
            Err(WorkError::Refused(refusal)) => {
                // The next progress of these sinks is a new command.
                tracing::error!(reason = refusal.detail, "the cluster refused cursors");
                COMMIT_INTERVAL
            }
            Err(WorkError::Later(reason)) => {
                failures += 1;
                tracing::warn!(%reason, failures, "could not commit cursors, will try again");
                pending.put_back(advances);
                COMMIT_BACKOFF.delay(failures)
            }
        };
        if is_last && (failures > 0 || pending.is_empty()) {
            return;
        }
        tokio::select! {
            () = tokio::time::sleep_until(began + pause) => {}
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
        }
    }

    #[test]
    fn sinks_that_are_always_busy_leave_the_others_their_turn() {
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
