//! Receives the leader's snapshot, and reports its progress as an alarm. `transport::snapshot` is the other side.
//!
//! The rows so far outlive a connection, so that an interrupted transfer resumes. They don't outlive the process.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::Snapshot;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_proto::snapshot::{SnapshotPart, SnapshotPartResponse};
use peat_gateway_proto::stored::SnapshotHeader;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::core::{Core, Raft};
use crate::alarm_kinds::AlarmKind;
use crate::blocking::blocking;
use crate::config::StorageLimits;
use crate::health::Health;
use crate::raft::Vote;
use crate::store::space::{Space, SpaceLimits, measure};
use crate::store::{IncomingSnapshot, SnapshotData, Store, StoreError};
use crate::transport::admission::LogRateLimiter;
use crate::transport::snapshot::decompress;
use crate::transport::snapshot_io::internal;
use crate::wire::rpc;
use crate::wire::stored::vote_to_stored;
use peat_gateway_host::causes::chain;

/// Interval at which the progress is reported. A transfer that ends sooner raises no alarm.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long the rows of an interrupted transfer are kept, and how long a snapshot that didn't fit isn't tried again
/// unless space is freed.
const KEPT_TIME: Duration = Duration::from_secs(600);

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver(Arc<Shared>);

struct Shared {
    raft: Raft,
    store: Store,
    health: Arc<Health>,
    limits: StorageLimits,
    /// Locked while a part is processed.
    transfer: tokio::sync::Mutex<Option<Transfer>>,
    progress: Mutex<Option<Progress>>,
    failures: LogRateLimiter,
}

enum Transfer {
    Running(SnapshotHeader, Box<IncomingSnapshot>),
    /// Kept in case the last response is lost.
    Installed(SnapshotHeader, Vote),
}

#[derive(Clone, Copy)]
struct Progress {
    index: u64,
    bytes: u64,
    total_bytes: u64,
    began: Instant,
    updated: Instant,
    /// The free space when the transfer began.
    free_bytes: u64,
    /// Whether the transfer ended because the snapshot didn't fit.
    is_too_large: bool,
}

impl SnapshotReceiver {
    pub(super) fn new(core: &Core) -> Self {
        Self(Arc::new(Shared {
            raft: core.raft.clone(),
            store: core.store.clone(),
            health: core.health.clone(),
            limits: core.timing.storage.clone(),
            transfer: Default::default(),
            progress: Mutex::default(),
            failures: LogRateLimiter::default(),
        }))
    }

    /// Stores a part, and installs the snapshot after the last one. Dropping the future doesn't stop that.
    ///
    /// # Errors
    /// The snapshot is corrupt, is from another cluster, or doesn't fit. The state is unchanged.
    pub(super) async fn receive_part(
        &self,
        part: SnapshotPart,
    ) -> Result<SnapshotPartResponse, Status> {
        let shared = self.0.clone();
        let receiving = async move { shared.logged(shared.receive_part(part).await) };
        tokio::spawn(receiving).await.map_err(internal)?
    }

    /// Reports the progress, and drops a transfer that is no longer needed. Never returns.
    pub(super) async fn watch(&self) {
        let shared = &*self.0;
        loop {
            sleep(REPORT_INTERVAL).await;
            let Some(progress) = *shared.progress() else { continue };
            let is_obsolete = shared.store.applied_index() >= progress.index
                || progress.updated.elapsed() >= KEPT_TIME;
            if is_obsolete && let Ok(mut transfer) = shared.transfer.try_lock() {
                shared.forget(&mut transfer).await;
            } else {
                shared.report();
            }
        }
    }
}

impl Shared {
    async fn receive_part(&self, part: SnapshotPart) -> Result<SnapshotPartResponse, Status> {
        let ended = |vote: &Vote| SnapshotPartResponse {
            vote: Some(vote_to_stored(vote)),
            ..Default::default()
        };
        let vote = rpc::required_vote(part.vote.as_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let header = part
            .header
            .clone()
            .ok_or_else(|| Status::invalid_argument("a snapshot's part has no header"))?;
        let mut transfer = self.transfer.lock().await;
        // A deposed leader must not displace its successor's transfer.
        if let Some(latest) = self.store.latest_vote().filter(|latest| *latest > vote) {
            return Ok(ended(&latest));
        }
        let mut incoming = match transfer.take() {
            Some(Transfer::Running(known, incoming)) if known == header => incoming,
            Some(Transfer::Installed(known, own)) if known == header && part.is_last => {
                return Ok(ended(&own));
            }
            other => self.begin(other, &header).await?,
        };
        let mut is_complete = false;
        if !part.rows.is_empty() && part.after_key == incoming.last_key() {
            let add = move || {
                let rows = decompress(&part.rows)
                    .map_err(|error| StoreError::Snapshot(error.to_string()))?;
                incoming.add_rows(&rows).map(|()| incoming)
            };
            incoming = self.store_rows(add).await?;
            is_complete = part.is_last;
        }
        if let Some(progress) = &mut *self.progress() {
            progress.bytes = incoming.bytes();
            progress.updated = Instant::now();
            progress.total_bytes = progress.total_bytes.max(part.total_bytes);
        }
        if !is_complete {
            let last_key = incoming.last_key().to_vec().into();
            *transfer = Some(Transfer::Running(header, incoming));
            return Ok(SnapshotPartResponse { last_key, vote: None });
        }
        let installed = self.install(vote, self.store_rows(move || incoming.finish()).await?).await;
        self.forget(&mut transfer).await;
        let own = installed?;
        *transfer = Some(Transfer::Installed(header, own));
        Ok(ended(&own))
    }

    /// Logs a failure, but not each time that the leader retries.
    fn logged<T>(&self, result: Result<T, Status>) -> Result<T, Status> {
        result.inspect_err(|status| {
            if self.failures.due() {
                tracing::warn!(error = status.message(), "could not receive the leader's snapshot");
            }
        })
    }

    /// Replaces the previous transfer, unless that didn't fit and nothing has changed.
    async fn begin(
        &self,
        previous: Option<Transfer>,
        header: &SnapshotHeader,
    ) -> Result<Box<IncomingSnapshot>, Status> {
        blocking(move || drop(previous)).await.map_err(internal)?;
        let space = self.space().await?;
        let now = Instant::now();
        let failed = self.progress().filter(|progress| progress.is_too_large);
        if failed
            .is_some_and(|failed| space.free_bytes <= failed.free_bytes + failed.free_bytes / 8)
        {
            return Err(rejected(StoreError::SnapshotTooLarge));
        }
        *self.progress() = Some(Progress {
            index: header.last_applied.map_or(0, |id| id.index),
            bytes: 0,
            total_bytes: 0,
            began: now,
            updated: now,
            free_bytes: space.free_bytes,
            is_too_large: false,
        });
        let incoming = self.store.receive_snapshot(header, self.reserve_bytes(space)).await;
        incoming.map(Box::new).map_err(|error| self.fail(error))
    }

    async fn store_rows<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Status> {
        blocking(work).await.map_err(internal)?.map_err(|error| self.fail(error))
    }

    fn fail(&self, error: StoreError) -> Status {
        let mut progress = self.progress();
        let is_too_large = matches!(error, StoreError::SnapshotTooLarge);
        *progress =
            progress.filter(|_| is_too_large).map(|progress| Progress { is_too_large, ..progress });
        drop(progress);
        self.report();
        rejected(error)
    }

    async fn install(&self, vote: Vote, data: SnapshotData) -> Result<Vote, Status> {
        tracing::info!("received a snapshot");
        let installed = self
            .raft
            .install_full_snapshot(vote, Snapshot { meta: data.meta(), snapshot: data })
            .await;
        installed
            .map(|response| response.vote)
            .map_err(|error| Status::unavailable(error.to_string()))
    }

    async fn forget(&self, transfer: &mut Option<Transfer>) {
        let transfer = transfer.take();
        drop(blocking(move || drop(transfer)).await);
        *self.progress() = None;
        self.report();
    }

    fn report(&self) {
        // The lock is held, so that an outdated report can't follow the one that clears the alarms.
        let progress = self.progress();
        let running = progress.filter(|progress| {
            !progress.is_too_large && progress.began.elapsed() >= REPORT_INTERVAL
        });
        self.health.set(AlarmKind::ReceivingSnapshot, running.map(Progress::describe));
        self.health.set(
            AlarmKind::SnapshotNoSpace,
            progress.filter(|progress| progress.is_too_large).map(Progress::describe),
        );
    }

    async fn space(&self) -> Result<Space, Status> {
        let root = self.store.directory().root().to_owned();
        blocking(move || measure(&root)).await.map_err(internal)?.map_err(internal)
    }

    /// Returns the free space that the log needs while the rows are loaded.
    fn reserve_bytes(&self, space: Space) -> u64 {
        SpaceLimits::of(
            space.total_bytes,
            self.limits.free_bytes_min,
            self.limits.free_percent_min,
            0,
        )
        .critical_bytes
    }

    fn progress(&self) -> MutexGuard<'_, Option<Progress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Progress {
    fn describe(self) -> Diagnosis {
        let percent = self.bytes * 100 / self.total_bytes.max(1);
        let done = format!(
            "{} of {} MiB ({percent}%)",
            self.bytes >> 20,
            self.total_bytes.div_ceil(1 << 20)
        );
        if self.is_too_large {
            let cause = format!(
                "this node needs the leader's snapshot, but its {} MiB of free space were used up after {done}",
                self.free_bytes >> 20
            );
            let remedy = "enlarge the disk, or, if the other members accept writes, move its data to another disk \
                          and let it join again";
            return Diagnosis::new(cause, remedy);
        }
        let cause =
            format!("this node is catching up from the leader's snapshot, and has received {done}");
        Diagnosis::new(cause, "wait for the transfer to finish")
    }
}

/// The status has only the cause, because the warnings of both nodes already say what failed.
fn rejected(error: StoreError) -> Status {
    Status::failed_precondition(chain(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_does_not_repeat_the_text_of_the_warning() {
        let status = rejected(StoreError::SnapshotTooLarge);
        assert_eq!(status.code(), tonic::Code::FailedPrecondition);
        assert_eq!(
            status.message(),
            "could not store the snapshot: the disk has too little free space"
        );
    }
}
