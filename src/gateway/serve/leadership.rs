//! Runs the leader tasks while, and only while, this node is the leader.
//!
//! The epoch fences off a deposed leader's commands, but its deliveries may still reach sinks. The process
//! therefore exits if the leader tasks don't stop in time.

use std::future::Future;
use std::time::Duration;

#[cfg(feature = "mutants")]
use peat_gateway_cluster::bugs::{Bug, is_injected};
use peat_gateway_cluster::{Handle, Leadership as Part};
use peat_gateway_host::causes::chain;
use peat_gateway_keys::Keyring;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::Fence;
use peat_gateway_state::ids::Epoch;
use peat_gateway_state::query::settings;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::initialize::initialize;
use super::key_check::check_key;
use super::leadership_error::LeadershipError;

/// Timeout for the leader tasks to stop. The observer and delivery use their own timeouts of two seconds.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(4);
/// Delay before a failed step is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The loop that watches leadership, and the tasks to run as leader.
pub(super) struct Leadership<W> {
    pub(super) handle: Handle,
    pub(super) keyring: Keyring,
    /// Builds the leader tasks for one epoch. They stop soon after their token is canceled.
    pub(super) work: W,
}

impl<W, F> Leadership<W>
where
    W: Fn(LeaderWork) -> F + Send + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    /// Runs until `shutdown` is canceled and all leader tasks have stopped.
    ///
    /// # Errors
    /// See [`LeadershipError`]. The process must exit.
    pub(super) async fn run(self, shutdown: CancellationToken) -> Result<(), LeadershipError> {
        let mut part = self.handle.leadership();
        loop {
            let now = *part.borrow_and_update();
            if let Part::Leader { term, epoch } = now {
                info!(term, epoch = epoch.0, "this node is the leader");
                self.lead(term, epoch, &mut part, &shutdown).await?;
                info!(term, "leader tasks stopped");
                if !shutdown.is_cancelled() && matches!(part.has_changed(), Ok(false)) {
                    warn!(term, "leader tasks stopped unexpectedly; restarting them");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
            }
            if shutdown.is_cancelled() {
                return Ok(());
            }
            // A change during `lead` is still marked as unseen, so this returns immediately.
            let ended = tokio::select! {
                changed = part.changed() => changed.is_err(),
                () = shutdown.cancelled() => true,
            };
            if ended {
                return Ok(());
            }
        }
    }

    /// Prepares, runs and stops the leader tasks of one epoch.
    async fn lead(
        &self,
        term: u64,
        epoch: Epoch,
        part: &mut watch::Receiver<Part>,
        shutdown: &CancellationToken,
    ) -> Result<(), LeadershipError> {
        let mut deposed = part.clone();
        tokio::select! {
            prepared = self.prepare(term) => prepared?,
            _ = deposed.changed() => return Ok(()),
            () = shutdown.cancelled() => return Ok(()),
        }
        let work = LeaderWork {
            handle: self.handle.clone(),
            fence: Fence { term, epoch: Some(epoch) },
            keyring: self.keyring.clone(),
            shutdown: CancellationToken::new(),
        };
        let stop = work.shutdown.clone();
        let running = tokio::spawn((self.work)(work));
        supervise(running, stop, deposed, shutdown).await
    }

    /// Ensures that the settings exist, that the data is migrated, and that this node has the cluster's key.
    async fn prepare(&self, term: u64) -> Result<(), LeadershipError> {
        loop {
            match initialize(&self.handle, &self.keyring, term).await {
                Ok(()) => break,
                Err(error) => {
                    warn!(reason = chain(&error), "failed to initialize the cluster; retrying")
                }
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        self.handle.wait_for_migration().await;
        let settings = settings(&self.handle.local_view())?.ok_or(LeadershipError::NoSettings)?;
        check_key(&self.keyring, &settings).await
    }
}

/// Waits for the epoch to end, and then for its leader tasks to stop.
async fn supervise(
    mut running: JoinHandle<()>,
    stop: CancellationToken,
    mut deposed: watch::Receiver<Part>,
    shutdown: &CancellationToken,
) -> Result<(), LeadershipError> {
    tokio::select! {
        ended = &mut running => {
            // The tasks may detect the loss of leadership before the watch does.
            return ended.map_err(LeadershipError::Panicked);
        }
        _ = deposed.changed() => {}
        () = shutdown.cancelled() => {}
    }
    #[cfg(feature = "mutants")]
    if is_injected(Bug::OldEpochAccepted) && !shutdown.is_cancelled() {
        return Ok(());
    }
    stop.cancel();
    match tokio::time::timeout(STOP_TIMEOUT, &mut running).await {
        Ok(ended) => ended.map_err(LeadershipError::Panicked),
        Err(_) => {
            running.abort();
            Err(LeadershipError::Stuck)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader() -> Part {
        Part::Leader { term: 3, epoch: Epoch(9) }
    }

    #[tokio::test]
    async fn work_is_cancelled_when_leadership_is_lost() {
        let (part, watched) = watch::channel(leader());
        let stop = CancellationToken::new();
        let work = tokio::spawn(stop.clone().cancelled_owned());
        part.send(Part::Follower).unwrap();
        let shutdown = CancellationToken::new();
        assert!(supervise(work, stop, watched, &shutdown).await.is_ok());
    }

    #[tokio::test]
    async fn leader_task_that_ignores_cancellation_is_fatal() {
        let (_part, watched) = watch::channel(leader());
        let work = tokio::spawn(std::future::pending());
        let shutdown = CancellationToken::new();
        shutdown.cancel();
        let ended = supervise(work, CancellationToken::new(), watched, &shutdown).await;
        assert!(matches!(ended, Err(LeadershipError::Stuck)));
    }

    #[tokio::test]
    async fn leader_task_panic_is_not_swallowed() {
        let (_part, watched) = watch::channel(leader());
        let work = tokio::spawn(async { panic!("injected") });
        let shutdown = CancellationToken::new();
        let ended = supervise(work, CancellationToken::new(), watched, &shutdown).await;
        assert!(matches!(ended, Err(LeadershipError::Panicked(_))));
    }
}
