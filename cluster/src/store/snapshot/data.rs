//! The snapshot types that consensus builds and passes around.

use std::io;
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;
use openraft::type_config::alias::SnapshotOf;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::loaded::LoadedSnapshot;
use super::outgoing::OutgoingSnapshot;
#[cfg(test)]
use crate::raft::LogId;
use crate::raft::{SnapshotMeta, TypeConfig};
use crate::store::core::Core;
use crate::store::persist::{FlushMode, Persistence, persisted_up_to};
use crate::store::snapshot_work::SnapshotWork;

/// A snapshot as consensus passes it around. Cheap to clone.
#[derive(Clone)]
pub(crate) enum SnapshotData {
    /// A view of this node's own state. Prevents old rows from being deleted.
    Held(OutgoingSnapshot),
    /// A snapshot that another node sent, ready to become the state.
    Loaded(LoadedSnapshot),
}

impl SnapshotData {
    /// Takes the newest view.
    pub(in crate::store) fn held(core: &Arc<Core>, snapshots: &Arc<SnapshotWork>) -> Self {
        Self::Held(OutgoingSnapshot::take(core, snapshots))
    }

    /// Returns the snapshot's position and membership in openraft's types.
    pub(crate) fn meta(&self) -> SnapshotMeta {
        let position = match self {
            Self::Held(held) => held.view.position(),
            Self::Loaded(loaded) => loaded.position(),
        };
        SnapshotMeta { last_log_id: position.applied, last_membership: position.membership.clone() }
    }

    /// Returns the last entry that the snapshot contains.
    #[cfg(test)]
    pub(in crate::store) fn applied(&self) -> Option<LogId> {
        self.meta().last_log_id
    }
}

/// Builds a snapshot by persisting the state as of the builder's creation.
pub(crate) struct SnapshotBuilder {
    held: OutgoingSnapshot,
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
            held: OutgoingSnapshot::take(core, snapshots),
            persistence: persistence.clone(),
            flush_mode,
            _building: snapshots.builders.token(),
        }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotData>, io::Error> {
        let OutgoingSnapshot { core, view, .. } = &self.held;
        core.check(
            persisted_up_to(core, &self.persistence, view.applied_index(), self.flush_mode).await,
        )?;
        let snapshot = SnapshotData::Held(self.held.clone());
        Ok(openraft::storage::Snapshot { meta: snapshot.meta(), snapshot })
    }
}
