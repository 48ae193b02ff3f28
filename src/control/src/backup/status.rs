//! What a node tells of its backups, and the order to save one now.

use std::path::PathBuf;
use std::time::Duration;

use peat_gateway_config as config;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use utoipa::ToSchema;

use super::save::{OwnFiles, unix_seconds};

/// Most snapshots that a node lists; older ones are left out.
const LISTED_MAX: usize = 100;

/// A node's backups.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The backup directory on the node's own machine.
    directory: String,
    /// The time between two scheduled snapshots, in ms.
    interval_ms: u64,
    /// How many snapshots the node keeps.
    keep: u64,
    /// Whether a snapshot is ordered or being written.
    pub saving: bool,
    /// Unix time in ms at which the next snapshot is due; null while one is written.
    next_at: Option<u64>,
    /// Why the last attempt failed; null after a success.
    pub failure: Option<BackupFailure>,
    /// The node's snapshots, newest first; at most 100.
    pub snapshots: Vec<BackupFile>,
}

/// An attempt to save that failed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupFailure {
    /// Unix time in ms at which the attempt failed.
    pub at: u64,
    /// What is wrong and what to do.
    pub reason: String,
}

/// A saved snapshot.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupFile {
    /// The file's name in the directory.
    pub name: String,
    /// The last log index that the snapshot contains.
    pub index: u64,
    /// The file's size in bytes.
    bytes: u64,
    /// Unix time in ms at which the file was saved, to a whole second.
    saved_at: i64,
}

#[derive(Clone, Default)]
struct Progress {
    orders: u64,
    orders_served: u64,
    is_writing: bool,
    next_at: Option<u64>,
    failure: Option<BackupFailure>,
}

impl Progress {
    fn is_ordered(&self) -> bool {
        self.orders > self.orders_served
    }
}

/// What the schedule shares with the API.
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

    /// Has the schedule save now. Orders that arrive while a snapshot is written share the next one.
    pub fn order(&self) {
        self.progress.send_modify(|progress| progress.orders += 1);
    }

    /// Returns the schedule's state with this node's files. Blocks to read the directory.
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
        // A directory that can't be read fails the next attempt, which says why.
        let files = own.list().unwrap_or_default().into_iter().rev();
        BackupStatus {
            directory: self.directory.display().to_string(),
            interval_ms: self.interval_ms,
            keep: self.keep,
            saving: progress.is_writing || progress.is_ordered(),
            next_at: progress.next_at,
            failure: progress.failure,
            snapshots: files.filter_map(describe).take(LISTED_MAX).collect(),
        }
    }

    pub(super) fn orders(&self) -> u64 {
        self.progress.borrow().orders
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.progress.borrow().is_ordered()
    }

    /// Waits for the end of a pause, or for an order.
    pub(super) async fn rest(&self, pause: Duration) {
        let next_at = u64::try_from(pause.as_millis()).ok().map(|ms| unix_ms().saturating_add(ms));
        self.progress.send_modify(|progress| progress.next_at = next_at);
        let mut progress = self.progress.subscribe();
        drop(tokio::time::timeout(pause, progress.wait_for(Progress::is_ordered)).await);
    }

    pub(super) fn began(&self) {
        self.progress
            .send_modify(|progress| (progress.is_writing, progress.next_at) = (true, None));
    }

    /// Notes the end of an attempt that began after so many orders.
    pub(super) fn finished(&self, orders: u64, failure: Option<&String>) {
        self.progress.send_modify(|progress| {
            progress.is_writing = false;
            progress.orders_served = orders;
            progress.failure =
                failure.map(|reason| BackupFailure { at: unix_ms(), reason: reason.clone() });
        });
    }
}
