//! Snapshots that a node saves by itself, into a directory, with retention.
//!
//! ```text
//!  due? ──► a view of what this node has applied ──► .NAME.part ──► read back, every byte checked
//!                                                ──► NAME ──► the oldest beyond `keep` go
//! ```
//!
//! Every node that has the directory set saves its own snapshots, whether or not it leads or
//! reaches the others. Names carry cluster, index and node, so nodes may share a directory: each
//! removes only its own files, and never another cluster's. A failed snapshot is logged, counted
//! and tried again, and never hurts the node.

mod metrics;
mod save;
mod status;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use peat_gateway_cluster::Handle;
use peat_gateway_config::Config;
use prometheus::Registry;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use metrics::Metrics;
pub use peat_gateway_host::private_file::{create, publish};
pub use save::WriteSnapshot;
use save::{Job, Saved, newest};
pub use status::{BackupControl, BackupFailure, BackupStatus};

/// Pause before a snapshot that failed is tried again, if the interval is longer.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// Pause before a node that isn't ready is looked at again.
const READY_DELAY: Duration = Duration::from_secs(1);
/// How long a snapshot that is being written may take to notice that the node stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The handle of the backup task, which runs only if backups are configured.
pub struct Backups {
    running: Option<(JoinHandle<()>, CancellationToken)>,
    /// Lets the API read the schedule and order a snapshot; `None` if backups aren't configured.
    pub control: Option<Arc<BackupControl>>,
}

/// Starts saving, if a directory is configured.
pub fn start(config: &Config, handle: &Handle, registry: &Registry) -> Backups {
    let Some(directory) = &config.backup.dir else {
        return Backups { running: None, control: None };
    };
    let shutdown = CancellationToken::new();
    let control = Arc::new(BackupControl::new(directory.clone(), &config.backup));
    let schedule = Schedule {
        handle: handle.clone(),
        directory: directory.clone(),
        data_dir: config.gateway.data_dir.clone(),
        interval: Duration::from_secs(config.backup.interval_s),
        keep: usize::try_from(config.backup.keep).unwrap_or(usize::MAX),
        metrics: Metrics::register(registry),
        shutdown: shutdown.clone(),
        control: control.clone(),
    };
    info!(directory = %directory.display(), every_s = config.backup.interval_s, "saving snapshots");
    Backups { running: Some((tokio::spawn(schedule.run()), shutdown)), control: Some(control) }
}

impl Backups {
    /// Ends the schedule; a snapshot that is being written is given up.
    pub async fn stop(self) {
        let Some((task, shutdown)) = self.running else { return };
        shutdown.cancel();
        if tokio::time::timeout(STOP_TIMEOUT, task).await.is_err() {
            tracing::warn!("a snapshot that was being saved did not end in time");
        }
    }
}

struct Schedule {
    handle: Handle,
    directory: PathBuf,
    data_dir: PathBuf,
    interval: Duration,
    keep: usize,
    metrics: Metrics,
    shutdown: CancellationToken,
    control: Arc<BackupControl>,
}

impl Schedule {
    async fn run(self) {
        let mut last_saved = None;
        while let Some(cluster_id) = self.wait_ready().await {
            // Read before the view is taken, so that the snapshot contains every entry applied
            // before the order.
            let orders = self.control.orders();
            let job = self.job(cluster_id);
            let age = self.age_of_newest(&job, last_saved);
            let left = age.and_then(|age| self.interval.checked_sub(age));
            if let Some(pause) = left.filter(|left| !left.is_zero() && !self.control.is_ordered()) {
                // The job's view would keep old rows on the disk during the pause.
                drop(job);
                if self.shutdown.run_until_cancelled(self.control.rest(pause)).await.is_none() {
                    return;
                }
                continue;
            }
            self.control.began();
            let began = Instant::now();
            let saving = tokio::task::spawn_blocking(move || job.save());
            let saved = match saving.await {
                Ok(saved) => saved,
                Err(panic) => Err(format!("saving a snapshot panicked: {panic}")),
            };
            if self.shutdown.is_cancelled() {
                return;
            }
            self.control.finished(orders, saved.as_ref().err());
            let pause = match saved {
                Ok(saved) => {
                    last_saved = Some(Instant::now());
                    self.note(&saved, began.elapsed());
                    continue;
                }
                Err(reason) => {
                    self.metrics.failures.inc();
                    error!(reason, directory = %self.directory.display(), "could not save a snapshot");
                    self.interval.min(RETRY_DELAY)
                }
            };
            if self.shutdown.run_until_cancelled(self.control.rest(pause)).await.is_none() {
                return;
            }
        }
    }

    /// Waits until this node's state is worth saving; `None` when the node stops.
    async fn wait_ready(&self) -> Option<[u8; 16]> {
        loop {
            if self.shutdown.is_cancelled() {
                return None;
            }
            // A node without a majority isn't ready, and that is when an operator wants its state most.
            let is_wanted = self.control.is_ordered()
                && !self
                    .handle
                    .health()
                    .alarms
                    .iter()
                    .any(|alarm| ["damaged", "state_differs"].contains(&alarm.code.as_str()));
            if let Some(cluster_id) = self.handle.cluster_id()
                && (is_wanted || self.handle.ready().is_ok())
            {
                return Some(cluster_id);
            }
            self.shutdown.run_until_cancelled(tokio::time::sleep(READY_DELAY)).await?;
        }
    }

    fn job(&self, cluster_id: [u8; 16]) -> Job {
        let handle = self.handle.clone();
        let view = handle.local_view();
        Job {
            directory: self.directory.clone(),
            data_dir: self.data_dir.clone(),
            cluster_id,
            node_id: self.handle.node_id(),
            index: view.applied_index(),
            keep: self.keep,
            stop: self.shutdown.clone(),
            write: Box::new(move |to| handle.write_snapshot(&view, to)),
        }
    }

    /// Returns the age of the newest snapshot, including snapshots of earlier runs. `None` if there
    /// is none, or if a wrong clock dated it in the future.
    fn age_of_newest(&self, job: &Job, last_saved: Option<Instant>) -> Option<Duration> {
        let newest = newest(job)?;
        if let Some(last_saved) = last_saved {
            return Some(last_saved.elapsed());
        }
        let age = SystemTime::now().duration_since(newest).ok()?;
        self.metrics.last_success.set(save::unix_seconds(newest));
        Some(age)
    }

    fn note(&self, saved: &Saved, took: Duration) {
        self.metrics.saved.inc();
        self.metrics.last_success.set(save::unix_seconds(SystemTime::now()));
        self.metrics.last_duration.set(took.as_secs_f64());
        self.metrics.last_bytes.set(i64::try_from(saved.bytes).unwrap_or(i64::MAX));
        info!(
            path = %saved.path.display(),
            bytes = saved.bytes,
            removed = saved.removed,
            took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
            "saved a snapshot"
        );
    }
}
