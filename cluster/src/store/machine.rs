//! Applies committed entries. Each batch uses one overlay and one write, and publishes one view.
//!
//! ```text
//!  entries ──► Overlay over the newest view ──► rows, applied ID, membership, state hash
//!                                                      │ one batch, to memory
//!              results ◄── Changes ◄── new view ◄──────┘
//! ```
//!
//! The batch is written to memory only, because its entries are already durable on a quorum. A crash loses
//! only the latest batches together with their applied ID, so they are reapplied (see `persist`).

use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use futures_util::stream::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;

use super::applier::Applier;
use super::checkpoints::is_checkpoint;
use super::core::Core;
use super::error::StoreError;
use super::persist::{FlushMode, Persistence};
use super::snapshot::{SnapshotBuilder, SnapshotData, install};
use super::snapshot_work::SnapshotWork;
use crate::blocking::blocking;
use crate::raft::{AppliedBatch, ApplyResult, LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::wire::entry::encoded_bytes;

/// Maximum number of entries applied in one batch.
const BATCH_ENTRIES_MAX: usize = 512;
/// Size limit for the entries in one batch. The entry that reaches the limit is the last in its batch.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// The state machine that openraft drives. openraft holds the only instance.
pub(crate) struct Machine {
    core: Arc<Core>,
    applier: Arc<Applier>,
    persistence: Arc<Persistence>,
    snapshots: Arc<SnapshotWork>,
}

impl Machine {
    pub(super) fn new(
        core: Arc<Core>,
        applier: Arc<Applier>,
        persistence: Arc<Persistence>,
        snapshots: Arc<SnapshotWork>,
    ) -> Self {
        Self { core, applier, persistence, snapshots }
    }

    fn snapshot_builder(&self, flush_mode: FlushMode) -> SnapshotBuilder {
        SnapshotBuilder::create(&self.core, &self.persistence, &self.snapshots, flush_mode)
    }

    /// Applies on a blocking thread. A cache miss or a write stall would otherwise delay heartbeats.
    async fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> Result<(), StoreError> {
        let (entries, responders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let core = self.core.clone();
        let applier = self.applier.clone();
        let persistence = self.persistence.clone();
        let started_at = peat_gateway_host::trace::now();
        let applied = blocking(move || applier.apply_entries(&core, &persistence.turns, &entries));
        let results = applied.await.map_err(|_| StoreError::Panicked("the state machine"))??;
        let batch = started_at.map(|started_at| AppliedBatch {
            entries: results.len(),
            started_at,
            ended_at: SystemTime::now(),
        });
        for (responder, applied) in responders.into_iter().zip(results) {
            if let Some(responder) = responder {
                responder.send(ApplyResult { applied, batch });
            }
        }
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let view = self.core.view();
        let position = view.position();
        Ok((position.applied, position.membership.clone()))
    }

    /// Applies entries in batches. An entry's rows are visible before its result is sent.
    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch: Vec<EntryResponder<TypeConfig>> = Vec::new();
        let mut bytes = 0;
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            if let Some((last, _)) = batch.last()
                && last.log_id.index + 1 != entry.log_id.index
            {
                let expected = last.log_id.index + 1;
                let found = entry.log_id.index;
                let doing = "apply";
                return Err(StoreError::NotConsecutive { doing, found, expected }.into());
            }
            bytes += encoded_bytes(&entry);
            let ends_batch = is_checkpoint(entry.log_id.index);
            batch.push((entry, responder));
            if ends_batch || batch.len() == BATCH_ENTRIES_MAX || bytes >= BATCH_BYTES_MAX {
                bytes = 0;
                self.core.check(self.apply_batch(std::mem::take(&mut batch)).await)?;
            }
        }
        if !batch.is_empty() {
            self.core.check(self.apply_batch(batch).await)?;
        }
        Ok(())
    }

    /// Returns a builder over the current state, or `None` while the log must be retained, because
    /// consensus purges the entries that a snapshot covers.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        if !force && self.snapshots.kept_log.is_kept() {
            return None;
        }
        let flush_mode = if force { FlushMode::Immediate } else { FlushMode::Deferred };
        Some(self.snapshot_builder(flush_mode))
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.snapshot_builder(FlushMode::Immediate)
    }

    /// Replaces the state atomically: a crash leaves the old state or the new one, never a mix.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let Self { core, applier, persistence, snapshots } = &*self;
        core.check(install(core, applier, persistence, snapshots, meta, snapshot).await)?;
        Ok(())
    }

    /// Returns the current state, which is never older than the last snapshot that was built or installed.
    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotData>>, io::Error> {
        let snapshot = SnapshotData::held(&self.core, &self.snapshots);
        let meta = snapshot.meta();
        let exists = meta.last_log_id.is_some();
        Ok(exists.then_some(openraft::storage::Snapshot { meta, snapshot }))
    }
}
