//! A snapshot that is being received. Its rows go straight into SST files of the next generation, so it takes no more
//! space than the state that it becomes.

use std::sync::Arc;

use peat_gateway_proto::stored as proto;

use super::data::SnapshotData;
use super::format::{RowCheck, check_format, corrupt, put_row, space_of, take_row};
use super::header::position_of;
use super::loaded::{LoadedSnapshot, create_columns, drop_generation, ingest_rows};
use crate::blocking::blocking;
use crate::store::Store;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::snapshot_work::SnapshotWork;
use crate::store::space::measure;
use crate::store::steps::step;

/// Number of bytes of rows that are collected for one SST file.
const TABLE_BYTES: usize = 32 << 20;

/// Dropping the value removes the rows.
pub(crate) struct IncomingSnapshot {
    core: Arc<Core>,
    snapshots: Arc<SnapshotWork>,
    loaded: LoadedSnapshot,
    check: RowCheck,
    /// The rows that aren't in an SST file yet.
    pending: Vec<u8>,
    bytes: u64,
    /// The free space that the snapshot must leave.
    reserve_bytes: u64,
}

impl Store {
    /// Begins to receive a snapshot that leaves at least `reserve_bytes` free. Waits while another one is being loaded.
    ///
    /// # Errors
    /// The snapshot is from another cluster or a newer build, or the disk failed.
    pub(crate) async fn receive_snapshot(
        &self,
        header: &proto::SnapshotHeader,
        reserve_bytes: u64,
    ) -> Result<IncomingSnapshot, StoreError> {
        IncomingSnapshot::begin(&self.core, &self.snapshots, header, reserve_bytes).await
    }

    /// Receives a whole snapshot in the format of a file.
    #[cfg(test)]
    pub(crate) async fn receive_snapshot_file(
        &self,
        from: impl std::io::Read + Send + 'static,
        reserve_bytes: u64,
    ) -> Result<SnapshotData, StoreError> {
        let reader = off_thread(move || super::SnapshotReader::read(from)).await?;
        let mut incoming = self.receive_snapshot(reader.header(), reserve_bytes).await?;
        off_thread(move || {
            reader.each_row(|_, _, key, value| incoming.add(key, value))?;
            incoming.finish()
        })
        .await
    }
}

/// Runs disk I/O on a blocking thread.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    blocking(work).await.map_err(|_| StoreError::Panicked("the snapshot loader"))?
}

impl IncomingSnapshot {
    pub(super) async fn begin(
        core: &Arc<Core>,
        snapshots: &Arc<SnapshotWork>,
        header: &proto::SnapshotHeader,
        reserve_bytes: u64,
    ) -> Result<Self, StoreError> {
        check_format(header)?;
        if core.identity().cluster_id.is_some_and(|own| header.cluster_id[..] != own) {
            return Err(StoreError::Snapshot("it belongs to another cluster".to_owned()));
        }
        let exclusive = snapshots.loading.clone().lock_owned().await;
        let position = position_of(header, core.view().position().generation + 1)?;
        let core = core.clone();
        let snapshots = snapshots.clone();
        let generation = position.generation;
        let loaded = LoadedSnapshot::new(core.clone(), position, exclusive);
        off_thread(move || {
            // A snapshot that could not be removed may have left column families of this generation.
            drop_generation(&core.database, generation)?;
            create_columns(&core.database, &core.columns, generation)?;
            Ok(Self {
                core,
                snapshots,
                loaded,
                check: RowCheck::default(),
                pending: Vec::new(),
                bytes: 0,
                reserve_bytes,
            })
        })
        .await
    }

    /// Returns the size of the keys and values so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the full key of the last row; empty before the first.
    pub(crate) fn last_key(&self) -> &[u8] {
        self.check.last_key()
    }

    /// Adds the next rows, encoded as in a block. Blocks.
    ///
    /// # Errors
    /// The rows are invalid, or the disk failed or is too full. The snapshot must be dropped.
    pub(crate) fn add_rows(&mut self, mut rows: &[u8]) -> Result<(), StoreError> {
        while !rows.is_empty() {
            let (key, value) = take_row(&mut rows).ok_or_else(|| corrupt("a row is truncated"))?;
            self.add(key, value)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.check.add(key, value)?;
        self.bytes += (key.len() + value.len()) as u64;
        put_row(&mut self.pending, key, value);
        if self.pending.len() >= TABLE_BYTES { self.write_pending() } else { Ok(()) }
    }

    /// Verifies the state hash, after which the installation is nearly instant. Blocks.
    ///
    /// # Errors
    /// Same as [`IncomingSnapshot::add_rows`]. The state is unchanged, and the sender may retry.
    pub(crate) fn finish(self) -> Result<SnapshotData, StoreError> {
        self.into_loaded().map(SnapshotData::Loaded)
    }

    pub(super) fn into_loaded(mut self) -> Result<LoadedSnapshot, StoreError> {
        self.check.finish(&self.loaded.position().hash)?;
        self.write_pending()?;
        Ok(self.loaded)
    }

    fn write_pending(&mut self) -> Result<(), StoreError> {
        let Core { database, columns, directory, .. } = &*self.core;
        let space =
            measure(directory.root()).map_err(StoreError::file("measure", directory.root()))?;
        if space.free_bytes < self.reserve_bytes + self.pending.len() as u64 {
            return Err(StoreError::SnapshotTooLarge);
        }
        let tables = self.snapshots.temporary_directory(directory)?;
        step!(InstallFolderMade);
        let mut rows = self.pending.as_slice();
        ingest_rows(database, columns, self.loaded.position().generation, &tables.0, |add| {
            std::iter::from_fn(|| take_row(&mut rows))
                .filter_map(|(key, value)| Some((space_of(key)?.family(), key, value)))
                .try_for_each(|(family, key, value)| add(family, key, value))
        })?;
        drop(tables);
        step!(InstallFolderRemoved);
        self.pending.clear();
        Ok(())
    }
}
