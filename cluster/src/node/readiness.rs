//! Tracks a node's progress from its start until it is ready.
//!
//! ```text
//!  new data directory   waits for an operator, for other first members, for the log
//!                            └──► what was committed is applied ──► recovered, for good
//!  known one            what was committed before the start is applied again ──┘
//! ```

use std::sync::{Mutex, PoisonError};

use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::core::Core;

/// A leader is known if it was heard of within this many of the longest election timeouts.
const READY_TIMEOUTS: u32 = 3;
/// The reason that a recovering node reports while no more specific reason is known.
const APPLYING: &str = "what was committed before the start is not applied yet";

/// Tracks whether the node has recovered since its start, and why not.
#[derive(Debug, Default)]
pub(crate) struct Readiness(Mutex<Stage>);

#[derive(Debug, Default)]
enum Stage {
    /// The node is applying the entries committed before its start.
    #[default]
    Applying,
    /// The bootstrap is waiting, for this reason.
    Waiting(String),
    /// The node has recovered. Later reports of the bootstrap are ignored.
    Recovered,
}

impl Readiness {
    /// Notes why the bootstrap is waiting; `None` ends the wait.
    ///
    /// Without effect once the node has recovered: the log may arrive while a member still answers this
    /// node's request to be taken in, and the round that asked ends after it.
    pub(crate) fn waits_for(&self, missing: Option<String>) {
        let mut stage = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !matches!(*stage, Stage::Recovered) {
            *stage = missing.map_or(Stage::Applying, Stage::Waiting);
        }
    }

    /// Notes that the committed entries are applied.
    pub(crate) fn recovered(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Stage::Recovered;
    }

    /// Whether the node has recovered; the error says what it waits for.
    pub(crate) fn check(&self) -> Result<(), String> {
        match &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Stage::Applying => Err(APPLYING.to_owned()),
            Stage::Waiting(missing) => Err(missing.clone()),
            Stage::Recovered => Ok(()),
        }
    }
}

/// Whether the known commits cover the log that the node started with, which ended at index `had`.
///
/// `last` is the newest entry now, and is below `had` where another leader replaced uncommitted
/// entries. `last` alone can't be the measure: under steady writes a follower always has entries
/// that it doesn't know to be committed.
pub(crate) fn covers(committed: Option<u64>, had: u64, last: Option<u64>) -> bool {
    committed.is_some_and(|committed| committed >= had.min(last.unwrap_or_default()))
}

/// Checks that this node is fit, has recovered, hears a leader and keeps up. The error says what is missing.
pub(super) fn ready(core: &Core, readiness: &Readiness, apply_lag_max: u64) -> Result<(), String> {
    if let Some(reason) = core.health.unfit() {
        return Err(reason);
    }
    readiness.check()?;
    let limit = core.timing.election_timeout_max * READY_TIMEOUTS;
    match core.leader_age() {
        Some(age) if age <= limit => {}
        Some(age) => return Err(format!("no leader was heard of for {} ms", age.as_millis())),
        None => return Err("no leader was heard of since the start".to_owned()),
    }
    let committed = core.raft.data_metrics().borrow_watched().cluster_committed;
    match committed.map_or(0, |id| id.index).saturating_sub(core.store.applied_index()) {
        lag if lag > apply_lag_max => {
            Err(format!("{lag} entries are committed and not applied here yet"))
        }
        _ => Ok(()),
    }
}

/// Notes when the entries committed before the start are applied again, or on a new node the first
/// entries.
pub(super) async fn watch_recovery(
    core: &Core,
    readiness: &Readiness,
    had: u64,
    shutdown: CancellationToken,
) {
    let recovery = async {
        let wait = core.raft.wait(None);
        let heard = wait.metrics(
            |metrics| {
                let committed = metrics.cluster_committed.map(|id| id.index);
                covers(committed, had, metrics.last_log_index)
            },
            "the commits that are known cover what was there at the start",
        );
        let committed = heard.await?.cluster_committed.map(|id| id.index);
        wait.applied_index_at_least(committed, "they are applied").await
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
    use super::{APPLYING, Readiness, covers};

    #[test]
    fn what_a_late_round_finds_missing_doesnt_undo_the_recovery() {
        let readiness = Readiness::default();
        assert_eq!(readiness.check(), Err(APPLYING.to_owned()));
        readiness.waits_for(Some("a member".to_owned()));
        assert_eq!(readiness.check(), Err("a member".to_owned()));
        // The leader has added this node and sent the log before its answer is here.
        readiness.recovered();
        readiness.waits_for(Some("the log from the leader".to_owned()));
        assert_eq!(readiness.check(), Ok(()));
        readiness.waits_for(None);
        assert_eq!(readiness.check(), Ok(()));
    }

    #[test]
    fn recovery_needs_the_commit_of_what_was_there_and_not_of_what_comes() {
        assert!(!covers(None, 0, None), "a new node has heard of nothing");
        assert!(covers(Some(1), 0, Some(3)));
        assert!(!covers(Some(8), 9, Some(9)));
        assert!(covers(Some(9), 9, Some(12)), "writes go on");
        assert!(covers(Some(7), 9, Some(7)), "the last two were never committed");
    }
}
