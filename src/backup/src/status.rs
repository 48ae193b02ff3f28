//! A node's backup status, and on-demand snapshot requests.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

pub use peat_gateway_api_types::{BackupFailure, BackupFile, BackupStatus};
use peat_gateway_config as config;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::NodeId;
use tokio::sync::watch;

use super::save::{OwnFiles, unix_seconds};

/// Maximum number of snapshots that a node lists. Older ones are omitted.
const LISTED_MAX: usize = 100;

#[derive(Clone, Default)]
struct Progress {
    requests: u64,
    requests_served: u64,
    is_writing: bool,
    next_at: Option<u64>,
    failure: Option<BackupFailure>,
    /// This node's snapshots in a bucket as of its last success, oldest first.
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
    interval_ms: u64,
    keep: u64,
    progress: watch::Sender<Progress>,
}

impl BackupControl {
    pub(super) fn new(directory: PathBuf, config: &config::Backup) -> Self {
        let interval_ms = config.interval_s.saturating_mul(1000);
        Self { directory, interval_ms, keep: config.keep, progress: watch::Sender::default() }
    }

    /// Requests an immediate snapshot. Requests that arrive during a snapshot are all served by the next one.
    pub fn request(&self) {
        self.progress.send_modify(|progress| progress.requests += 1);
    }

    /// Returns the schedule's state and this node's files. Blocks while reading the directory.
    pub fn status(&self, cluster_id: [u8; 16], node_id: NodeId) -> BackupStatus {
        let progress = self.progress.borrow().clone();
        let own = OwnFiles::new(&self.directory, cluster_id, node_id);
        let describe = |path: PathBuf| {
            let (name, metadata) = (path.file_name()?.to_str()?, path.metadata().ok()?);
            let saved_at = unix_seconds(metadata.modified().ok()?).saturating_mul(1000);
            Some(BackupFile {
                name: name.to_owned(),
                index: own.index_in(name)?,
                bytes: metadata.len(),
                saved_at,
            })
        };
        // If the directory is unreadable, the next attempt fails and reports the reason.
        let files = || own.list().unwrap_or_default().into_iter().filter_map(describe).collect();
        let snapshots = progress.uploaded.clone().unwrap_or_else(files);
        BackupStatus {
            directory: self.directory.display().to_string(),
            interval_ms: self.interval_ms,
            keep: self.keep,
            saving: progress.is_writing || progress.is_requested(),
            next_at: progress.next_at,
            failure: progress.failure,
            snapshots: snapshots.into_iter().rev().take(LISTED_MAX).collect(),
        }
    }

    pub(super) fn set_uploaded(&self, snapshots: Vec<BackupFile>) {
        self.progress.send_modify(|progress| progress.uploaded = Some(snapshots));
    }

    pub(super) fn last_upload(&self) -> Option<SystemTime> {
        let saved_at = self.progress.borrow().uploaded.as_ref()?.last()?.saved_at;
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
        self.progress
            .send_modify(|progress| (progress.is_writing, progress.next_at) = (true, None));
    }

    /// Records the end of an attempt. `requests` is the request count at the time the attempt started.
    pub(super) fn finished(&self, requests: u64, failure: Option<&String>) {
        self.progress.send_modify(|progress| {
            progress.is_writing = false;
            progress.requests_served = requests;
            progress.failure =
                failure.map(|reason| BackupFailure { at: unix_ms(), reason: reason.clone() });
        });
    }
}
