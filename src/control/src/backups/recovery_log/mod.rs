//! Keeps revocations, rotations and erasures beside the backups as they happen, and replays them after a restore.
//! (ADR 0007)
//!
//! ```text
//!   each node:   state ──► all records ──► signed ──► encrypted ──► .recovery/peat-DOMAIN-CLUSTER-NODE.log
//!   restored:    the files of its lineage ──► the records that it lacks ──► apply ──► it may be released
//! ```
//!
//! The records are derived from the state, so there is no queue that a request could wait for or that a crash could lose.

mod file;
mod replay;
mod write;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use peat_gateway_host::internal::{Diagnosis, kinds};
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_state::command::Extension;
use peat_gateway_state::internal::{
    ChangeRecovery, RECOVERY_LOG_FROM, RecoveryRecord, is_held, restore_state,
};
use peat_gateway_state::{Envelope, query};
use tokio::time::{sleep, timeout};

use crate::audit::Checkpoints;
use crate::{Error, Service};

/// The name by which existing log filters select this module.
const LOG_TARGET: &str = "peat_gateway_control::recovery_log";

/// Delay before a failed attempt is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long a replay waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How often an unchanged state is looked at.
const IDLE_INTERVAL: Duration = Duration::from_secs(600);
/// A write that takes longer is reported while it continues.
const SLOW_WRITE: Duration = Duration::from_secs(30);
/// The pause between two writes is this multiple of the time that the first took, within the limits below.
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long a follower leaves the creation of the signing key to the leader.
const FOLLOWER_DELAY: Duration = Duration::from_secs(2);

/// One node's access to the recovery log.
pub struct RecoveryLog {
    checkpoints: Checkpoints,
    /// The directory or bucket of this node's backups.
    destination: Option<PathBuf>,
    /// The records in this node's file, and when it was written; `None` until it has been read.
    written: Option<(Vec<RecoveryRecord>, u64)>,
    /// Those records, and the ones that the state has had since.
    seen: BTreeMap<write::Identity, RecoveryRecord>,
}

impl RecoveryLog {
    /// Without a destination, it only replays what the backup's cluster has written.
    pub fn new(service: &Service, destination: Option<PathBuf>) -> Self {
        Self {
            checkpoints: service.checkpoints.clone(),
            destination,
            written: None,
            seen: BTreeMap::new(),
        }
    }

    /// Replays the log if the cluster is held, and reports a failure. Returns whether that is left to do.
    pub async fn catch_up(&self, problems: &ProblemRegistry) -> bool {
        let Ok(snapshot) = self.checkpoints.store.read_local().await else { return true };
        let Ok((is_held, state)) = is_held(snapshot.reader())
            .and_then(|held| Ok((held, restore_state(snapshot.reader())?)))
        else {
            return true;
        };
        drop(snapshot);
        let failure = if is_held && state.replayed_to.is_none() {
            if state.awaits_log {
                self.wait_for_leader().await;
            }
            self.replay().await.err()
        } else {
            None
        };
        // A backup of a cluster that kept no log restores without one.
        let problem = failure.as_ref().filter(|_| state.awaits_log).map(|error| {
            let cause = format!(
                "could not replay the recovery log, so this cluster may lack revocations, \
                 rotations and erasures: {error}"
            );
            let remedy = "make the old cluster's PEAT_BACKUP_DIR readable, or see \
                          docs/operations/lost-site.md";
            Diagnosis::new(cause, remedy)
        });
        report(problems, problem);
        failure.is_some()
    }

    /// A node that has just started knows no leader yet, and would otherwise serve before it has replayed anything.
    async fn wait_for_leader(&self) {
        let elected = async {
            while self.checkpoints.store.read_linearizable(0).await.is_err() {
                sleep(PAUSE_MIN).await;
            }
        };
        // Without a leader, the replay fails and says so.
        timeout(LEADER_TIMEOUT, elected).await.ok();
    }

    /// Finishes the replay, and then keeps this node's file up to date for as long as it is polled.
    pub async fn run(mut self, problems: ProblemRegistry) {
        while self.catch_up(&problems).await {
            sleep(RETRY_DELAY).await;
        }
        let Some(destination) = self.destination.clone() else { return };
        let store = self.checkpoints.store.clone();
        if store.leader() != Some(store.node_id()) {
            sleep(FOLLOWER_DELAY).await;
        }
        let failed = |cause: &dyn std::fmt::Display| {
            let destination = destination.display();
            Diagnosis::of_cause(format!(
                "could not write the recovery log to {destination}, so a restore may undo revocations, rotations and erasures: {cause}"
            ))
        };
        let mut changes = store.changes();
        loop {
            let seen = *changes.borrow_and_update();
            let started = Instant::now();
            let mut writing = Box::pin(self.write());
            let written = match timeout(SLOW_WRITE, &mut writing).await {
                Ok(written) => written,
                Err(_) => {
                    report(&problems, Some(failed(&"the destination doesn't respond")));
                    writing.await
                }
            };
            report(&problems, written.as_ref().err().map(|error| failed(error)));
            if written.is_err() {
                sleep(RETRY_DELAY).await;
                continue;
            }
            sleep((started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            let changed = changes.wait_for(|now| {
                (now.formations, now.revocations, now.settings)
                    != (seen.formations, seen.revocations, seen.settings)
            });
            if matches!(timeout(IDLE_INTERVAL, changed).await, Ok(Err(_))) {
                return;
            }
        }
    }

    /// Returns the start of the names of all files that this cluster's key can decrypt; `None` while it keeps no log.
    async fn prefix(&self) -> Result<Option<String>, Error> {
        let settings = query::settings(self.checkpoints.store.read_local().await?.reader())?;
        let settings = settings.filter(|settings| settings.version >= RECOVERY_LOG_FROM);
        Ok(settings.map(|settings| format!("peat-{:.8}-", hex::encode(settings.seal_domain))))
    }

    async fn propose(&self, change: ChangeRecovery) -> Result<(), Error> {
        let store = &self.checkpoints.store;
        let envelope = Envelope::new(store.node_actor(), Extension::ChangeRecovery(change).into());
        let index = store.propose_envelope(&envelope).await?.index;
        store.read_since(index).await.map(drop)
    }
}

fn report(problems: &ProblemRegistry, problem: Option<Diagnosis>) {
    if problems.diagnose(kinds::RECOVERY_LOG, problem.clone())
        && let Some(problem) = problem
    {
        tracing::error!(target: LOG_TARGET, "{problem}");
    }
}
