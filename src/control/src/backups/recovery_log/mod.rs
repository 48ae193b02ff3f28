//! Keeps revocations, rotations and erasures beside the backups as they happen, and replays those that the state lacks.
//! Removed roles and people count as revocations (ADR 0007).
//!
//! ```text
//!   write:    state ──► all records ──► signed ──► encrypted ──► .recovery/peat-DOMAIN-CLUSTER-NODE.log
//!   replay:   scan the destinations ──► the files of the lineage ──► the missing records ──► apply
//! ```
//!
//! The records are derived from the state, so there is no queue that a request could wait for or that a crash could lose.
//! No node can tell that its disk is an older image, so every node always does both. A release repeats the replay.

mod file;
mod lineage;
mod missing;
mod plan;
mod replay;
mod report;
mod scan;
mod survey;
mod write;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_backup::BackupControl;
use peat_gateway_cluster::Changes;
use peat_gateway_host::problems::{Diagnosis, ProblemRegistry};
use peat_gateway_state::command::{ChangeRecovery, Command};
use peat_gateway_state::query::{is_held, restore_state};
use peat_gateway_state::{Actor, Envelope};
use tokio::sync::watch;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

pub(crate) use self::plan::Purpose;
pub(crate) use self::replay::Replayer;
use self::report::Reporter;
use self::scan::Scanner;
use self::write::{Destination, Writer};
use crate::Error;
use crate::store::Store;

/// Interval between two scans of a directory, and delay before a failed attempt is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Interval between two scans of any other destination, which may charge for each request.
const REMOTE_INTERVAL: Duration = Duration::from_secs(30);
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
    follower: Follower,
    /// `None` if the node saves no backups.
    writer: Option<Writer>,
}

impl RecoveryLog {
    pub(crate) fn open(replayer: Replayer, destination: Option<PathBuf>) -> Self {
        if let Some(destination) = &destination {
            replayer.set_destination(destination);
        }
        let writer = destination.map(|path| Writer::new(replayer.checkpoints.clone(), &path));
        let scanner = Scanner::default();
        let follower =
            Follower { replayer, scanner, found: watch::Sender::default(), problem: None };
        Self { follower, writer }
    }

    /// Makes a restored cluster's first attempt to replay the log, before it serves anything. No other cluster waits here.
    pub async fn replay_at_startup(&mut self) {
        let store = self.follower.replayer.store().clone();
        let Ok(snapshot) = store.read_local().await else { return };
        let Ok(state) = restore_state(snapshot.reader()) else { return };
        let is_held = matches!(is_held(snapshot.reader()), Ok(true));
        drop(snapshot);
        if state.awaits_log {
            let cause = "the recovery log hasn't been replayed yet";
            let remedy = "wait until the cluster has a leader, and the destination responds";
            self.follower.problem = Some(Diagnosis::new(cause, remedy));
        }
        if is_held && state.replayed_to.is_none() {
            if state.awaits_log {
                wait_for_leader(&store).await;
            }
            // `follow` reports the result, and repeats the attempt.
            self.replay_missing().await.ok();
        }
    }

    /// Replays what the state lacks. Returns what an operator must know, if anything.
    ///
    /// # Errors
    /// The cluster is unavailable.
    pub async fn replay_missing(&mut self) -> Result<Option<Diagnosis>, Error> {
        self.follower.replay().await
    }

    /// Brings this node's file up to date.
    ///
    /// # Errors
    /// The destination, the key provider or the cluster is unavailable.
    pub async fn write(&mut self) -> Result<(), Error> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        let found = self.follower.found.borrow().clone();
        writer.write(&found).await
    }

    /// Replays and writes the log for as long as it is polled. A request for a backup also checks the log immediately.
    pub fn follow(
        self,
        problems: ProblemRegistry,
        backups: Option<Arc<BackupControl>>,
    ) -> impl Future<Output = ()> + Send {
        let Self { follower, writer } = self;
        // The first response of the node must already have the problem.
        let reporter = Reporter::new(problems, follower.problem.clone());
        let found = follower.found.subscribe();
        let store = follower.replayer.store().clone();
        async move {
            // A slow destination of another node must not delay this node's writes.
            let writing = async {
                if let Some(writer) = writer {
                    Box::pin(keep_written(writer, &store, found, &reporter)).await;
                }
            };
            tokio::join!(Box::pin(follower.run(&reporter, backups)), writing);
        }
    }
}

/// Replays the log whenever it changes.
struct Follower {
    replayer: Replayer,
    scanner: Scanner,
    /// What each scan has found at this node's destination.
    found: watch::Sender<Destination>,
    /// What the latest replay has to report.
    problem: Option<Diagnosis>,
}

impl Follower {
    async fn replay(&mut self) -> Result<Option<Diagnosis>, Error> {
        let findings = self.replayer.run(&mut self.scanner, Purpose::Follow).await?;
        self.found.send_replace(findings.destination);
        self.problem = findings.failure.or(findings.notice);
        Ok(self.problem.clone())
    }

    async fn run(mut self, reporter: &Reporter, backups: Option<Arc<BackupControl>>) {
        let store = self.replayer.store().clone();
        let mut changes = store.changes();
        wait_for_leader(&store).await;
        loop {
            let settings = changes.borrow_and_update().settings;
            let requested = backups.as_ref().map(|backups| backups.next_request());
            let mut pause = RETRY_DELAY;
            match self.replay().await {
                Ok(problem) => {
                    if problem.is_none() && !self.replayer.is_in_directory() {
                        pause = REMOTE_INTERVAL;
                    }
                    reporter.update(|failures| failures.replay = problem);
                }
                // The node isn't ready either, and says why.
                Err(error) => {
                    tracing::debug!(%error, "failed to replay the recovery log; retrying");
                    wait_for_leader(&store).await;
                }
            }
            let requested = async {
                match requested {
                    Some(requested) => requested.await,
                    None => std::future::pending().await,
                }
            };
            let changed = async { changes.wait_for(|now| now.settings != settings).await.is_ok() };
            tokio::select! {
                () = sleep(pause) => {}
                () = requested => {}
                is_running = changed => if !is_running { return },
            }
        }
    }
}

/// Writes the file whenever its content changes, and when a scan finds that it is no longer what it should be.
async fn keep_written(
    mut writer: Writer,
    store: &Store,
    mut found: watch::Receiver<Destination>,
    reporter: &Reporter,
) {
    let deadline = tokio::time::Instant::now() + FOLLOWER_DELAY;
    timeout_at(deadline, wait_for_leader(store)).await.ok();
    if store.leader() != Some(store.node_id()) {
        sleep_until(deadline).await;
    }
    let path = writer.destination().display().to_string();
    let failed = |cause: &dyn std::fmt::Display| {
        Diagnosis::of_cause(format!(
            "could not write the recovery log to {path}, so a restore may undo revocations, rotations and erasures: {cause}"
        ))
    };
    let counters = |changes: &Changes| (changes.formations, changes.revocations, changes.settings);
    let mut changes = store.changes();
    loop {
        let seen = counters(&changes.borrow_and_update());
        let destination = found.borrow_and_update().clone();
        let started = Instant::now();
        let mut writing = Box::pin(writer.write(&destination));
        let written = match timeout(SLOW_WRITE, &mut writing).await {
            Ok(written) => written,
            Err(_) => {
                let failure = failed(&"the destination doesn't respond");
                reporter.update(|failures| failures.write = Some(failure));
                writing.as_mut().await
            }
        };
        drop(writing);
        reporter.update(|failures| failures.write = written.as_ref().err().map(|one| failed(one)));
        if written.is_err() {
            sleep(RETRY_DELAY).await;
            continue;
        }
        sleep((started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        let outdated = pin!(async {
            while found.changed().await.is_ok() {
                let destination = found.borrow_and_update().clone();
                if !writer.is_current(&destination).await {
                    return true;
                }
            }
            false
        });
        let changed = async { changes.wait_for(|now| counters(now) != seen).await.is_ok() };
        let is_running = tokio::select! {
            () = sleep(IDLE_INTERVAL) => true,
            is_running = outdated => is_running,
            is_running = changed => is_running,
        };
        if !is_running {
            return;
        }
    }
}

/// A node that has just started knows no leader yet.
async fn wait_for_leader(store: &Store) {
    let elected = async {
        while store.read_linearizable(0).await.is_err() {
            sleep(PAUSE_MIN).await;
        }
    };
    // Without a leader, the replay fails.
    timeout(LEADER_TIMEOUT, elected).await.ok();
}

/// Proposes a change, and waits until this node has applied it.
async fn propose(store: &Store, actor: Actor, change: ChangeRecovery) -> Result<(), Error> {
    let envelope = Envelope::new(actor, Command::ChangeRecovery(change));
    let index = store.propose_envelope(&envelope).await?.index;
    store.read_since(index).await.map(drop)
}
