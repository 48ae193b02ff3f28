//! Replaces the state with a snapshot.

use std::sync::Arc;

use peat_gateway_state::{Family, codec};
use prost::Message;
use rocksdb::WriteBatch;

use super::data::SnapshotData;
use super::incoming::{IncomingSnapshot, off_thread};
use super::loaded::{LoadedSnapshot, drop_generation};
use super::outgoing::OutgoingSnapshot;
use crate::raft::SnapshotMeta;
use crate::store::applier::Applier;
use crate::store::changes::Changes;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::flusher::MarkChange;
use crate::store::layout::{META, key};
use crate::store::persist::{FlushMode, Persistence, persisted_up_to};
use crate::store::snapshot_work::SnapshotWork;
use crate::store::steps::step;
use crate::store::view::Position;
use crate::wire::stored::{log_id_to_stored, stored_membership_to_stored};

/// Replaces the state with a snapshot. A crash leaves either the old state or the new one.
///
/// # Errors
/// `Snapshot` if the snapshot doesn't match `meta`. The state is unchanged.
pub(in crate::store) async fn install(
    core: &Arc<Core>,
    applier: &Applier,
    persistence: &Arc<Persistence>,
    snapshots: &Arc<SnapshotWork>,
    meta: &SnapshotMeta,
    data: SnapshotData,
) -> Result<(), StoreError> {
    if data.meta() != *meta {
        return Err(StoreError::Snapshot("it does not match the announced metadata".to_owned()));
    }
    let loaded = match data {
        SnapshotData::Loaded(loaded) => loaded,
        SnapshotData::Held(held) => copy(core, snapshots, held).await?,
    };
    let old_generation = core.view().position().generation;
    let position = loaded.position().clone();
    // A truncation of the log must be durable before the state advances to the snapshot.
    core.flusher.flush(MarkChange::None).await?;
    let replacing = persistence.generation.lock().await;
    loaded.keep_rows();
    switch(core, &position).await?;
    applier.forget_rows();
    core.publish(position)?;
    step!(InstallPublished);
    // Anything may have changed.
    let applied = meta.last_log_id.map_or(0, |id| id.index);
    core.changes.send_replace(Changes::all_at(applied));
    core.applied.send_replace(applied);
    let database = core.database.clone();
    off_thread(move || drop_generation(&database, old_generation)).await?;
    drop(replacing);
    // The log is purged up to here next, and consensus waits for that.
    persisted_up_to(core, persistence, applied, FlushMode::Immediate).await
}

/// Loads a snapshot that another store of this process holds, which openraft's interface allows.
async fn copy(
    core: &Arc<Core>,
    snapshots: &Arc<SnapshotWork>,
    held: OutgoingSnapshot,
) -> Result<LoadedSnapshot, StoreError> {
    let mut incoming = IncomingSnapshot::begin(core, snapshots, &held.header()?, 0).await?;
    off_thread(move || {
        for family in Family::ALL {
            held.view.each_row(family, |key, value| incoming.add(key, value))?;
        }
        incoming.into_loaded()
    })
    .await
}

/// Switches the state to the new generation in a single write. Durable on return.
async fn switch(core: &Core, position: &Position) -> Result<(), StoreError> {
    let mut batch = WriteBatch::default();
    {
        let meta = core.database.column(META)?;
        batch.put_cf(&meta, key::GENERATION, position.generation.to_be_bytes());
        match &position.applied {
            Some(id) => batch.put_cf(&meta, key::APPLIED, log_id_to_stored(id).encode_to_vec()),
            None => batch.delete_cf(&meta, key::APPLIED),
        }
        let membership = stored_membership_to_stored(&position.membership).encode_to_vec();
        batch.put_cf(&meta, key::MEMBERSHIP, membership);
        batch.put_cf(&meta, key::STATE_HASH, codec::encode(&position.hash));
        core.database.write(batch, "switch to the snapshot")?;
    }
    step!(SwitchWritten);
    core.flusher.flush(MarkChange::None).await?;
    step!(SwitchSynced);
    Ok(())
}
