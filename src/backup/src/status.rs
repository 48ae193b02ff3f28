//! A node's backup status, and on-demand snapshot requests.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peat_gateway_api_types::{BackupFailure, BackupFile, BackupStatus};
use peat_gateway_config::Config;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::NodeId;
use tokio::sync::watch;

use super::disk::{NotMounted, SeparateDisk};
use super::names::OwnFiles;
use super::retention::Retention;

/// Maximum number of snapshots that a node lists. Older ones are omitted.
const LISTED_MAX: usize = 100;

#[derive(Clone, Default)]
struct Progress {
    requests: u64,
    requests_served: u64,
    is_writing: bool,
    next_at: Option<u64>,
    failure: Option<BackupFailure>,
    /// The ID of the recovery file for which the configuration was last saved.
    recovery_file: Option<String>,
    /// This node's snapshots in a bucket as of its last success, ordered by index.
    uploaded: Option<Vec<BackupFile>>,
}

impl Progress {
    fn is_requested(&self) -> bool {
        self.requests > self.requests_served
    }
}

/// State shared between the schedule and the API.
pub struct BackupControl {
    directory: PathBuf,
    disk: Option<SeparateDisk>,
    interval_ms: u64,
    keep: u64,
    pub(super) retention: Arc<Retention>,
    progress: watch::Sender<Progress>,
}

impl BackupControl {
    pub(super) fn new(directory: PathBuf, config: &Config, retention: Retention) -> Self {
        let interval_ms = config.backup.interval_s.saturating_mul(1000);
        Self {
            directory,
            interval_ms,
            keep: config.backup.keep,
            disk: SeparateDisk::of(config),
            retention: Arc::new(retention),
            progress: watch::Sender::default(),
        }
    }

    /// Checks that the backups' disk is mounted, if they need one. Blocks.
    ///
    /// # Errors
    /// It isn't.
    pub fn check_disk(&self) -> Result<(), NotMounted> {
        self.disk.as_ref().map_or(Ok(()), SeparateDisk::check)
    }

    /// Requests an immediate snapshot. Requests that arrive during a snapshot are all served by the next one.
    pub fn request(&self) {
        self.progress.send_modify(|progress| progress.requests += 1);
    }

    /// Returns a future that resolves at the first request for a snapshot after this call.
    pub fn next_request(&self) -> impl Future<Output = ()> + Send + use<> {
        let requests = self.requests();
        let mut progress = self.progress.subscribe();
        async move { drop(progress.wait_for(|now| now.requests > requests).await) }
    }

    /// Returns the schedule's state and this node's files of the current history. Blocks while reading the directory.
    pub fn status(&self, cluster_id: [u8; 16], node_id: NodeId) -> BackupStatus {
        let progress = self.progress.borrow().clone();
        let mut snapshots = self.files(cluster_id, node_id);
        // Callers take the first for the last backup, and a high index for proof that a write is backed up.
        snapshots.retain(|file| !self.retention.timeline().is_ahead(file));
        BackupStatus {
            directory: self.directory.display().to_string(),
            interval_ms: self.interval_ms,
            keep: self.keep,
            saving: progress.is_writing || progress.is_requested(),
            next_at: progress.next_at,
            failure: progress.failure,
            recovery_file: progress.recovery_file,
            snapshots: snapshots.into_iter().rev().take(LISTED_MAX).collect(),
        }
    }

    /// Returns this node's snapshots from a history that the cluster has lost, ordered by index. Blocks while reading the
    /// directory.
    pub fn backups_ahead(&self, cluster_id: [u8; 16], node_id: NodeId) -> Vec<BackupFile> {
        if !self.retention.is_in_service() {
            return Vec::new();
        }
        let mut files = self.files(cluster_id, node_id);
        files.retain(|file| self.retention.timeline().is_ahead(file));
        files
    }

    fn files(&self, cluster_id: [u8; 16], node_id: NodeId) -> Vec<BackupFile> {
        let uploaded = self.progress.borrow().uploaded.clone();
        // If the directory is unreadable, the next attempt fails and reports the reason.
        let own = OwnFiles::new(&self.directory, cluster_id, node_id);
        uploaded.unwrap_or_else(|| own.list().unwrap_or_default())
    }

    pub(super) fn set_uploaded(&self, snapshots: Vec<BackupFile>) {
        self.progress.send_modify(|progress| progress.uploaded = Some(snapshots));
    }

    pub(super) fn set_recovery_file(&self, id: String) {
        self.progress.send_modify(|progress| progress.recovery_file = Some(id));
    }

    pub(super) fn last_upload(&self) -> Option<SystemTime> {
        let uploaded = self.progress.borrow().uploaded.clone()?;
        let saved_at =
            uploaded.iter().rfind(|file| !self.retention.timeline().is_ahead(file))?.saved_at;
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(saved_at.try_into().ok()?))
    }

    pub(super) fn requests(&self) -> u64 {
        self.progress.borrow().requests
    }

    pub(super) fn is_requested(&self) -> bool {
        self.progress.borrow().is_requested()
    }

    /// Waits until `pause` has elapsed or a snapshot is requested.
    pub(super) async fn wait(&self, pause: Duration) {
        let next_at = u64::try_from(pause.as_millis()).ok().map(|ms| unix_ms().saturating_add(ms));
        self.progress.send_modify(|progress| progress.next_at = next_at);
        let mut progress = self.progress.subscribe();
        drop(tokio::time::timeout(pause, progress.wait_for(Progress::is_requested)).await);
    }

    pub(super) fn began(&self) {
        self.progress.send_modify(|progress| {
            progress.is_writing = true;
            progress.next_at = None;
        });
    }

    /// Records the end of an attempt. `requests` is the request count at the time the attempt started.
    pub(super) fn finished(&self, requests: u64, failure: Option<String>) {
        self.progress.send_modify(|progress| {
            progress.is_writing = false;
            progress.requests_served = requests;
            progress.failure = failure.map(|reason| BackupFailure { at: unix_ms(), reason });
        });
    }
}
