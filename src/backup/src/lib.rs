//! Scheduled snapshots, saved to a directory or a bucket with a retention limit.
//!
//! ```text
//!  due? ──► a view of this node's applied state ──► .NAME.part ──► read back and verified
//!                                               ──► NAME ──► the oldest beyond `keep` are deleted
//! ```
//!
//! Every node that has the directory configured saves its own snapshots, whether or not it is the leader or
//! can reach the others. File names include the cluster, index and node, so nodes can share a directory: each
//! removes only its own files, and never another cluster's. A failed snapshot is logged, counted and retried,
//! and never affects the node. After a rollback of the node's disk, the snapshots that are ahead of it are kept; see
//! `timeline`.

#[cfg_attr(not(feature = "s3"), path = "no_bucket/mod.rs")]
mod bucket;
mod choice;
mod clusters;
mod disk;
mod encryption;
mod error;
mod fetch;
mod file_time;
mod metrics;
mod names;
pub mod recovery;
mod retention;
mod save;
mod share;
mod side_file;
mod side_files;
mod status;
#[cfg(test)]
mod tests;
mod timeline;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use peat_gateway_cluster::{AlarmKind, Handle};
use peat_gateway_config::{BucketUrl, Config};
use peat_gateway_host::causes::chain;
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_keys::Keyring;
use peat_gateway_state::query;
use peat_gateway_state::query::is_held;
use peat_gateway_state::record::KeyRewrap;
use prometheus::Registry;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use choice::newest_in;
pub use clusters::clusters_at;
pub use disk::{NotMounted, SeparateDisk};
use error::SaveError;
pub use fetch::{Decrypted, Encrypted};
use file_time::unix_seconds;
use metrics::Metrics;
pub use peat_gateway_api_types::{BackupFailure, BackupFile, BackupStatus};
pub use peat_gateway_host::private_file::{create, publish};
use recovery::Capture;
use retention::Retention;
pub use save::WriteSnapshot;
use save::{Job, Saved, newest};
pub use side_file::SideFile;
pub use side_files::SideFiles;
pub use status::BackupControl;

/// Why a held cluster saves no snapshots.
const HELD: &str = "this cluster was restored, and may be a rehearsal, so it saves no backups until `cluster release`; \
                    use `snapshot save` for a copy of its state";
/// Delay before a failed snapshot is retried, unless the interval is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// Polling interval while waiting for the node to become ready, or for a snapshot to become due early.
const READY_DELAY: Duration = Duration::from_secs(1);
/// Timeout for an in-progress snapshot to stop at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The handle of the backup task, which runs only if backups are configured.
pub struct Backups {
    running: Option<(JoinHandle<()>, CancellationToken)>,
    /// Lets the API read the schedule and request a snapshot; `None` if backups aren't configured.
    pub control: Option<Arc<BackupControl>>,
}

/// Starts the backup task, if a directory or a bucket is configured. `keyring` has the keys that outlive this node.
pub fn start(
    config: &Config,
    handle: &Handle,
    registry: &Registry,
    keyring: Option<Keyring>,
) -> Backups {
    let interval = register(registry, catalog::SNAPSHOT_INTERVAL.int_gauge());
    let Some(directory) = &config.backup.dir else {
        return Backups { running: None, control: None };
    };
    interval.set(i64::try_from(config.backup.interval_s).unwrap_or(i64::MAX));
    let shutdown = CancellationToken::new();
    let retention = Retention::new(directory, &config.gateway.data_dir, handle.index_at_startup());
    let control = Arc::new(BackupControl::new(directory.clone(), config, retention));
    let schedule = Schedule {
        handle: handle.clone(),
        directory: directory.clone(),
        bucket: BucketUrl::parse(directory).ok().flatten(),
        keyring,
        capture: Capture::of(config),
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
    /// Stops the schedule and aborts any in-progress snapshot.
    pub async fn stop(self) {
        let Some((task, shutdown)) = self.running else { return };
        shutdown.cancel();
        if tokio::time::timeout(STOP_TIMEOUT, task).await.is_err() {
            tracing::warn!("timed out waiting for an in-progress snapshot to stop");
        }
    }
}

struct Schedule {
    handle: Handle,
    directory: PathBuf,
    /// Set if `directory` is a URL.
    bucket: Option<BucketUrl>,
    keyring: Option<Keyring>,
    /// Set if the node has a recovery key.
    capture: Option<Capture>,
    data_dir: PathBuf,
    interval: Duration,
    keep: usize,
    metrics: Metrics,
    shutdown: CancellationToken,
    control: Arc<BackupControl>,
}

/// The last snapshot that this process saved.
struct LastSaved {
    at: Instant,
    /// The wall clock also counts time that the monotonic one misses: a suspension, or a shutdown that a later step reveals.
    wall: SystemTime,
    /// The last key rotation that it includes.
    rewrap: Option<KeyRewrap>,
}

impl Schedule {
    async fn run(self) {
        self.note_startup().await;
        let mut last_saved = None;
        let mut is_listed = false;
        while let Some(cluster_id) = self.wait_ready().await {
            // Among the real cluster's backups, those of a rehearsal would make a restore ambiguous.
            if matches!(is_held(&self.handle.local_view()), Ok(true)) {
                if self.control.is_requested() {
                    self.control.finished(self.control.requests(), Some(HELD.to_owned()));
                }
                self.shutdown.run_until_cancelled(tokio::time::sleep(READY_DELAY)).await;
                continue;
            }
            if !std::mem::replace(&mut is_listed, true) {
                self.protect_earlier(cluster_id).await;
                // A restart may have brought a key that the recovery log is about to need. A backup reports the failure.
                if self.save_configuration().await.is_some() {
                    self.control.request();
                }
            }
            // Read before the view is taken, so that the snapshot contains every entry applied
            // before the request.
            let requests = self.control.requests();
            let rewrap = self.finished_rewrap();
            let job = self.job(cluster_id);
            let age = self.age_of_newest(&job, last_saved.as_ref(), rewrap.as_ref());
            let left = age.and_then(|age| self.interval.checked_sub(age));
            if let Some(pause) = left.filter(|left| !left.is_zero() && !self.control.is_requested())
            {
                // Holding the job's view would pin old rows on disk while waiting.
                drop(job);
                tokio::select! {
                    () = self.shutdown.cancelled() => return,
                    () = self.control.wait(pause) => continue,
                    () = self.wait_due(pause, rewrap.as_ref()) => continue,
                    () = self.give_way(cluster_id) => continue,
                }
            }
            self.control.began();
            let began = Instant::now();
            let unrecoverable = self.save_configuration().await;
            let saving = tokio::task::spawn_blocking(self.saver(job));
            let saved = saving.await.map_err(SaveError::Panicked).flatten();
            if self.shutdown.is_cancelled() {
                return;
            }
            // Saving again wouldn't help, and would fill a destination that can't be pruned.
            let unpruned = saved.as_ref().ok().and_then(|saved| saved.removed.as_ref().err());
            let unpruned = unpruned.map(|error| {
                let cause = chain(error);
                self.metrics.failures.inc();
                tracing::error!(cause, "could not delete an old snapshot");
                format!("the snapshot was saved, but an old one couldn't be deleted: {cause}")
            });
            let failure = saved.as_ref().err().map(|error| chain(error));
            self.control.finished(requests, failure.or(unrecoverable).or(unpruned));
            let pause = match saved {
                Ok(saved) => {
                    last_saved =
                        Some(LastSaved { at: Instant::now(), wall: SystemTime::now(), rewrap });
                    self.record_success(&saved, began.elapsed());
                    continue;
                }
                Err(error) => {
                    self.metrics.failures.inc();
                    let reason = chain(&error);
                    tracing::error!(reason, directory = %self.directory.display(), "could not save a snapshot");
                    self.interval.min(RETRY_DELAY)
                }
            };
            tokio::select! {
                () = self.shutdown.cancelled() => return,
                () = self.control.wait(pause) => {}
                () = self.give_way(cluster_id) => {}
            }
        }
    }

    /// Saves the configuration for the recovery file, if there is one. Returns why that failed, which doesn't keep a
    /// snapshot from being saved.
    async fn save_configuration(&self) -> Option<String> {
        let capture = self.capture.clone()?;
        let control = Arc::clone(&self.control);
        let directory = self.directory.clone();
        let index = self.handle.local_view().applied_index();
        let saving = tokio::task::spawn_blocking(move || {
            control.check_disk().map_err(io::Error::other)?;
            control.set_recovery_file(capture.save(&directory, index)?);
            Ok(())
        });
        let cause = chain(&saving.await.map_err(io::Error::other).flatten().err()?);
        self.metrics.failures.inc();
        tracing::error!(cause, "could not save the configuration for the recovery file");
        Some(format!("could not save the configuration for the recovery file: {cause}"))
    }

    /// Deletes old snapshots whenever the data needs their space between two backups. Never returns.
    async fn give_way(&self, cluster_id: [u8; 16]) {
        loop {
            tokio::time::sleep(READY_DELAY).await;
            let health = self.handle.health();
            if self.bucket.is_none() && health.space.free_bytes < health.space_levels.backups_bytes
            {
                let job = self.job(cluster_id);
                // The next snapshot repeats this, and reports a failure.
                drop(tokio::task::spawn_blocking(move || job.give_way()).await);
            }
        }
    }

    /// Waits until this node's state is fit to save. Returns `None` if the node shuts down.
    async fn wait_ready(&self) -> Option<[u8; 16]> {
        loop {
            if self.shutdown.is_cancelled() {
                return None;
            }
            // A node without a quorum isn't ready, but that is when an operator most needs its state.
            let is_wanted = self.control.is_requested() && !self.may_be_corrupt();
            if let Some(cluster_id) = self.handle.cluster_id()
                && (is_wanted || self.handle.check_readiness().is_ok())
            {
                return Some(cluster_id);
            }
            self.shutdown.run_until_cancelled(tokio::time::sleep(READY_DELAY)).await?;
        }
    }

    /// Whether an alarm casts doubt on this node's state.
    fn may_be_corrupt(&self) -> bool {
        let codes = [AlarmKind::Damaged.name(), AlarmKind::StateDiffers.name()];
        self.handle.health().alarms.iter().any(|alarm| codes.contains(&alarm.code.as_str()))
    }

    /// Compares the snapshots of earlier runs with the disk, without waiting for a node that may never become ready.
    async fn note_startup(&self) {
        let Some(cluster_id) = self.handle.cluster_id() else { return };
        let list = self.lister(cluster_id);
        let retention = Arc::clone(&self.control.retention);
        let noting = tokio::task::spawn_blocking(move || retention.note_startup(list()));
        if let Ok(Err(error)) = noting.await {
            warn!(%error, "failed to record in the data directory that the backups are unchecked");
        }
    }

    /// Finds the snapshots of earlier runs, and protects those that are ahead.
    async fn protect_earlier(&self, cluster_id: [u8; 16]) {
        let list = self.lister(cluster_id);
        let control = Arc::clone(&self.control);
        let is_bucket = self.bucket.is_some();
        let protecting = tokio::task::spawn_blocking(move || {
            let snapshots = list()?;
            control.retention.protect(&snapshots)?;
            if is_bucket {
                control.set_uploaded(snapshots);
            }
            io::Result::Ok(())
        });
        // Every attempt to save a snapshot repeats this, and reports a failure.
        drop(protecting.await);
    }

    /// Returns the blocking work of listing this node's snapshots.
    fn lister(&self, cluster_id: [u8; 16]) -> impl FnOnce() -> io::Result<Vec<BackupFile>> + use<> {
        let url = self.bucket.clone();
        let job = self.job(cluster_id);
        move || match url {
            Some(url) => bucket::list(&url, &job),
            None => job.own_files().list(),
        }
    }

    /// Returns the blocking work of saving a snapshot.
    fn saver(&self, job: Job) -> impl FnOnce() -> Result<Saved, SaveError> + use<> {
        let url = self.bucket.clone();
        let keyring = self.keyring.clone();
        let control = self.control.clone();
        move || {
            control.check_disk()?;
            let Some(url) = url else { return job.save() };
            let keyring = keyring.ok_or(SaveError::NoKey)?;
            let saved = bucket::save(&url, &keyring, job);
            let (saved, snapshots) =
                saved.map_err(|source| SaveError::Upload { url: url.to_string(), source })?;
            control.set_uploaded(snapshots);
            Ok(saved)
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
            settings: query::settings(&view).ok().flatten(),
            keep: self.keep,
            levels: self.handle.health().space_levels,
            retention: Arc::clone(&self.control.retention),
            stop: self.shutdown.clone(),
            write: Box::new(move |to| handle.write_snapshot(&view, to)),
        }
    }

    /// Returns the last key rotation, unless it is still running.
    fn finished_rewrap(&self) -> Option<KeyRewrap> {
        let rewrap = query::key_rewrap(&self.handle.local_view()).ok().flatten();
        rewrap.filter(|rewrap| rewrap.finished_at.is_some())
    }

    /// Resolves once the wall clock has advanced by `pause`, or a key rotation other than `known` has finished.
    async fn wait_due(&self, pause: Duration, known: Option<&KeyRewrap>) {
        let started = SystemTime::now();
        while started.elapsed().unwrap_or_default() < pause
            && self.finished_rewrap().is_none_or(|rewrap| Some(&rewrap) == known)
        {
            tokio::time::sleep(READY_DELAY).await;
        }
    }

    /// Returns the age of the newest snapshot, including snapshots from earlier runs. Returns `None` if there is
    /// none, if an incorrect clock dated it in the future, or if it predates `rewrap`: it then needs a key that the operator
    /// is about to retire.
    fn age_of_newest(
        &self,
        job: &Job,
        last_saved: Option<&LastSaved>,
        rewrap: Option<&KeyRewrap>,
    ) -> Option<Duration> {
        let newest = if self.bucket.is_some() { self.control.last_upload() } else { newest(job) }?;
        if let Some(last_saved) = last_saved {
            let is_current = rewrap.is_none() || last_saved.rewrap.as_ref() == rewrap;
            let by_wall_clock = last_saved.wall.elapsed().unwrap_or_default();
            return is_current.then(|| last_saved.at.elapsed().max(by_wall_clock));
        }
        let finished_at = rewrap.and_then(|rewrap| rewrap.finished_at).unwrap_or_default();
        if newest < SystemTime::UNIX_EPOCH + Duration::from_millis(finished_at) {
            return None;
        }
        let age = SystemTime::now().duration_since(newest).ok()?;
        self.metrics.last_success.set(unix_seconds(newest));
        Some(age)
    }

    fn record_success(&self, saved: &Saved, took: Duration) {
        self.metrics.saved.inc();
        self.metrics.last_success.set(unix_seconds(SystemTime::now()));
        self.metrics.last_duration.set(took.as_secs_f64());
        self.metrics.last_bytes.set(i64::try_from(saved.bytes).unwrap_or(i64::MAX));
        info!(
            path = %saved.path.display(),
            bytes = saved.bytes,
            removed = saved.removed.as_ref().ok(),
            took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
            "saved a snapshot"
        );
    }
}
