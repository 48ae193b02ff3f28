//! State shared by all store components: the disk, the log, the newest view and the failure signal.

use std::sync::{Arc, Mutex, PoisonError, RwLock};

use peat_gateway_host::problems::Diagnosis;
use tokio::sync::watch;

use super::changes::Changes;
use super::checkpoints::Checkpoints;
use super::directory::Directory;
use super::error::{StoreError, describe_failure};
use super::flusher::{Counters, Failure, Flusher};
use super::identity::NodeIdentity;
use super::layout::{ColumnOptions, Database};
use super::log_state::Log;
use super::view::{Position, View};
use crate::raft::LogId;
use crate::repair::{Copies, Recovery, advice};

/// The state that all handles share. Fields drop in order: the flusher's last sync needs the database.
pub(super) struct Core {
    pub flusher: Flusher,
    pub log: Mutex<Log>,
    pub newest: RwLock<View>,
    pub identity: Mutex<NodeIdentity>,
    /// The ID in `identity`, for errors that occur while that is locked.
    pub node_id: u64,
    pub changes: watch::Sender<Changes>,
    pub applied: watch::Sender<u64>,
    pub checkpoints: Checkpoints,
    pub failure: Failure,
    pub counters: Arc<Counters>,
    pub columns: ColumnOptions,
    pub directory: Directory,
    pub database: Arc<Database>,
}

impl Core {
    pub(super) fn identity(&self) -> NodeIdentity {
        *self.identity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn view(&self) -> View {
        self.newest.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the result unchanged. An error is also published as the store's failure, which makes the
    /// process exit.
    pub(super) fn check<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(error) = &result {
            let mut reason = describe_failure(error);
            if error.is_corruption() {
                self.handle_corruption(&reason);
                reason = self.diagnose_corruption(&reason).to_string();
            }
            self.failure.set(&reason);
        }
        result
    }

    pub(super) fn log(&self) -> std::sync::MutexGuard<'_, Log> {
        // A panic between two assignments of positions would be a bug; the values stay usable.
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the ID of an entry that must be in the log.
    pub(super) fn read_id(&self, index: u64) -> Result<LogId, StoreError> {
        let entry = self.database.log_rows(index, index + 1)?.next()?;
        let missing = StoreError::MissingEntry { start: index, end: index + 1, missing: index };
        Ok(entry.ok_or(missing)?.0.log_id)
    }

    /// Publishes the database's current content as the newest view.
    pub(super) fn publish(&self, position: Position) -> Result<(), StoreError> {
        self.checkpoints.record(&position);
        let view = View::take(&self.database, position)?;
        // Drop the old view outside the lock, because releasing a snapshot takes RocksDB's mutex.
        let old = std::mem::replace(
            &mut *self.newest.write().unwrap_or_else(PoisonError::into_inner),
            view,
        );
        drop(old);
        Ok(())
    }

    pub(super) fn diagnose_corruption(&self, what: &str) -> Diagnosis {
        let copies = Copies::of(&self.view().position().membership, Some(self.node_id));
        Diagnosis::new(what, advice(self.directory.root(), copies, Recovery::Untested))
    }

    /// Takes the data directory out of service, so that the node can't start on it again.
    fn handle_corruption(&self, what: &str) {
        if let Err(error) = self.directory.take_out_of_service(what) {
            tracing::error!(%error, "could not write OUT-OF-SERVICE");
        }
        self.database.corruption.record(what);
    }
}
