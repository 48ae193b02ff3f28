//! Tracks a node's progress from startup until it is ready.
//!
//! ```text
//!  new data directory   waits for an operator, for other initial members, for the log
//!                            └──► committed entries are applied ──► recovered, permanently
//!  existing directory   entries committed before startup are reapplied ──┘
//! ```

use std::sync::{Mutex, PoisonError};

use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::other_clusters::objection;
use crate::error::ReadinessError;

/// A node is ready only if it has heard from a leader within this many maximum election timeouts.
const READY_TIMEOUTS: u32 = 3;

/// Tracks whether the node has recovered since startup, and if not, why.
#[derive(Debug, Default)]
pub(crate) struct Readiness(Mutex<Stage>);

#[derive(Debug, Default)]
enum Stage {
    /// The node is applying the entries committed before startup.
    #[default]
    Applying,
    /// The bootstrap is waiting, for this reason.
    Waiting(String),
    /// The node has recovered. Later reports from the bootstrap are ignored.
    Recovered,
}

impl Readiness {
    /// Records why the bootstrap is waiting. `None` clears the reason.
    ///
    /// Has no effect once the node has recovered. The log may arrive while this node's join request is still in
    /// flight, in which case that round finishes after the recovery.
    pub(crate) fn set_waiting_for(&self, missing: Option<String>) {
        let mut stage = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !matches!(*stage, Stage::Recovered) {
            *stage = missing.map_or(Stage::Applying, Stage::Waiting);
        }
    }

    /// Records that the committed entries are applied.
    pub(crate) fn recovered(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Stage::Recovered;
    }

    /// Checks whether the node has recovered. The error describes what it is waiting for.
    pub(crate) fn check(&self) -> Result<(), ReadinessError> {
        match &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Stage::Applying => Err(ReadinessError::Recovering),
            Stage::Waiting(missing) => {
                Err(ReadinessError::Bootstrapping { waiting_for: missing.clone() })
            }
            Stage::Recovered => Ok(()),
        }
    }
}

/// Whether the known commit index covers the log that the node started with, up to `startup_index`.
///
/// `last` is the current last index, and is below `startup_index` if another leader replaced uncommitted
/// entries. Comparing with `last` alone doesn't work: under steady writes, a follower always has entries
/// that it doesn't know to be committed.
pub(crate) fn covers(committed: Option<u64>, startup_index: u64, last: Option<u64>) -> bool {
    committed.is_some_and(|committed| committed >= startup_index.min(last.unwrap_or_default()))
}

/// Checks that this node is healthy, has recovered, is in contact with a leader and isn't lagging. The error
/// describes what is missing.
pub(super) fn check_readiness(
    core: &Core,
    readiness: &Readiness,
    apply_lag_max: u64,
) -> Result<(), ReadinessError> {
    if let Some(alarm) = core.health.unready_alarm() {
        return Err(ReadinessError::Unhealthy(alarm));
    }
    readiness.check()?;
    if let Some(objection) = objection(core) {
        return Err(ReadinessError::Bootstrapping { waiting_for: objection.to_string() });
    }
    let limit = core.timing.election_timeout_max * READY_TIMEOUTS;
    match core.leader_age() {
        Some(age) if age <= limit => {}
        Some(age) => return Err(ReadinessError::LeaderContactLost { age }),
        None => return Err(ReadinessError::NoLeaderContact),
    }
    let committed = core.raft.data_metrics().borrow_watched().cluster_committed;
    match committed.map_or(0, |id| id.index).saturating_sub(core.store.applied_index()) {
        lag if lag > apply_lag_max => Err(ReadinessError::Lagging { lag }),
        _ => Ok(()),
    }
}

/// Marks the node as recovered once the entries committed before startup are reapplied, or, on a new node,
/// once the first entries are applied.
pub(super) async fn watch_recovery(
    core: &Core,
    readiness: &Readiness,
    startup_index: u64,
    shutdown: CancellationToken,
) {
    let recovery = async {
        let wait = core.raft.wait(None);
        let covered = wait.metrics(
            |metrics| {
                let committed = metrics.cluster_committed.map(|id| id.index);
                covers(committed, startup_index, metrics.last_log_index)
            },
            "the commit index covers the log that existed at startup",
        );
        let committed = covered.await?.cluster_committed.map(|id| id.index);
        wait.applied_index_at_least(committed, "committed entries are applied").await
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        recovered = recovery => if recovered.is_ok() {
            readiness.recovered();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Readiness, ReadinessError, covers};

    #[test]
    fn late_bootstrap_round_does_not_undo_recovery() {
        let readiness = Readiness::default();
        assert_eq!(readiness.check(), Err(ReadinessError::Recovering));
        readiness.set_waiting_for(Some("a member".to_owned()));
        assert_eq!(
            readiness.check(),
            Err(ReadinessError::Bootstrapping { waiting_for: "a member".to_owned() })
        );
        // The leader has added this node and sent the log before its response arrives.
        readiness.recovered();
        readiness.set_waiting_for(Some("the log from the leader".to_owned()));
        assert_eq!(readiness.check(), Ok(()));
        readiness.set_waiting_for(None);
        assert_eq!(readiness.check(), Ok(()));
    }

    #[test]
    fn recovery_requires_only_entries_present_at_startup_to_be_committed() {
        assert!(!covers(None, 0, None), "a new node knows no commit index");
        assert!(covers(Some(1), 0, Some(3)));
        assert!(!covers(Some(8), 9, Some(9)));
        assert!(covers(Some(9), 9, Some(12)), "writes continue");
        assert!(covers(Some(7), 9, Some(7)), "the last two were never committed");
    }
}
