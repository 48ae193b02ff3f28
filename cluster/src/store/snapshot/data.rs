//! The snapshot types that consensus builds and passes around.

use std::io;
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;
use openraft::type_config::alias::SnapshotOf;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::file::SnapshotFile;
use super::loaded::LoadedSnapshot;
use crate::blocking::blocking;
#[cfg(test)]
use crate::raft::LogId;
use crate::raft::{SnapshotMeta, TypeConfig};
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::persist::{FlushMode, Persistence, persisted_up_to};
use crate::store::snapshot_work::SnapshotWork;
use crate::store::view::View;

/// A snapshot as consensus passes it around. Cheap to clone.
#[derive(Clone)]
pub(crate) enum SnapshotData {
    /// A view of this node's own state. Prevents old rows from being deleted.
    Held(HeldSnapshot),
    /// A snapshot that another node sent, ready to become the state.
    Loaded(LoadedSnapshot),
}

/// A view of this node's state that can be written to a snapshot file.
#[derive(Clone)]
pub(crate) struct HeldSnapshot {
    core: Arc<Core>,
    snapshots: Arc<SnapshotWork>,
    view: View,
}

impl HeldSnapshot {
    fn take(core: &Arc<Core>, snapshots: &Arc<SnapshotWork>) -> Self {
        Self { core: core.clone(), snapshots: snapshots.clone(), view: core.view() }
    }
}

impl SnapshotData {
    /// Takes the newest view.
    pub(in crate::store) fn held(core: &Arc<Core>, snapshots: &Arc<SnapshotWork>) -> Self {
        Self::Held(HeldSnapshot::take(core, snapshots))
    }

    /// Returns the snapshot's position and membership in openraft's types.
    pub(crate) fn meta(&self) -> Result<SnapshotMeta, StoreError> {
        match self {
            Self::Held(HeldSnapshot { view, .. }) => {
                let position = view.position();
                let last_membership = position.membership.clone();
                Ok(SnapshotMeta { last_log_id: position.applied, last_membership })
            }
            Self::Loaded(loaded) => loaded.file().meta(),
        }
    }

    /// Makes this node retain the entries after the snapshot until the returned guard is dropped, because
    /// the receiver needs them next.
    pub(crate) fn keep_log(&self) -> impl Sized + Send + use<> {
        match self {
            Self::Held(held) => Some(held.snapshots.kept_log.keep()),
            Self::Loaded(_) => None,
        }
    }

    /// Returns the snapshot as a file, which is removed when its last clone is dropped.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) async fn into_file(self) -> Result<SnapshotFile, StoreError> {
        match self {
            Self::Loaded(loaded) => Ok(loaded.file().clone()),
            Self::Held(HeldSnapshot { core, snapshots, view }) => {
                let write = {
                    let (core, snapshots) = (core.clone(), snapshots.clone());
                    blocking(move || SnapshotFile::write(&core, &snapshots, &view))
                };
                let file =
                    write.await.map_err(|_| StoreError::Panicked("the snapshot writer"))??;
                snapshots.kept_log.record_snapshot(file.bytes());
                Ok(file)
            }
        }
    }

    /// Returns the last entry that the snapshot contains.
    #[cfg(test)]
    pub(in crate::store) fn applied(&self) -> Option<LogId> {
        self.meta().expect("its header can be read").last_log_id
    }
}

/// Builds a snapshot by persisting the state as of the builder's creation.
pub(crate) struct SnapshotBuilder {
    held: HeldSnapshot,
    persistence: Arc<Persistence>,
    flush_mode: FlushMode,
    /// Dropped last, so that a task that waits for all builders finds the store released.
    _building: TaskTrackerToken,
}

impl SnapshotBuilder {
    pub(in crate::store) fn create(
        core: &Arc<Core>,
        persistence: &Arc<Persistence>,
        snapshots: &Arc<SnapshotWork>,
        flush_mode: FlushMode,
    ) -> Self {
        Self {
            held: HeldSnapshot::take(core, snapshots),
            persistence: persistence.clone(),
            flush_mode,
            _building: snapshots.builders.token(),
        }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotData>, io::Error> {
        let HeldSnapshot { core, view, .. } = &self.held;
        core.check(
            persisted_up_to(core, &self.persistence, view.applied_index(), self.flush_mode).await,
        )?;
        let snapshot = SnapshotData::Held(self.held.clone());
        Ok(openraft::storage::Snapshot { meta: snapshot.meta()?, snapshot })
    }
}
