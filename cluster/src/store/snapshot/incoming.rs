//! Receiving a snapshot from another node.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::sync::Arc;

use super::data::SnapshotData;
use super::file::SnapshotFile;
use super::format::SnapshotReader;
use super::loaded::LoadedSnapshot;
use crate::blocking::blocking;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::snapshot_work::{SnapshotWork, Temporary};
use crate::store::steps::step;

/// Maximum size of a received snapshot. A larger transfer is rejected.
const SNAPSHOT_BYTES_MAX: u64 = 1 << 40;

/// A snapshot that is being received. Dropping the value removes the partial file.
pub(crate) struct IncomingSnapshot {
    core: Arc<Core>,
    snapshots: Arc<SnapshotWork>,
    path: Temporary,
    file: BufWriter<File>,
    bytes: u64,
}

impl IncomingSnapshot {
    pub(in crate::store) fn create(
        core: Arc<Core>,
        snapshots: Arc<SnapshotWork>,
    ) -> Result<Self, StoreError> {
        let path = Temporary(snapshots.temporary_path(&core.directory));
        let file = File::create(&path.0).map_err(StoreError::file("create", &path.0))?;
        step!(ReceiveCreated);
        Ok(Self { core, snapshots, path, file: BufWriter::new(file), bytes: 0 })
    }

    /// Adds the next bytes of the file.
    ///
    /// # Errors
    /// The disk failed, or the snapshot exceeds the maximum size.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.bytes += bytes.len() as u64;
        if self.bytes > SNAPSHOT_BYTES_MAX {
            return Err(StoreError::Snapshot(format!("it exceeds {SNAPSHOT_BYTES_MAX} bytes")));
        }
        self.file.write_all(bytes).map_err(StoreError::file("write", &self.path.0))?;
        step!(ReceiveWritten, self.file.flush());
        Ok(())
    }

    /// Verifies the entire file: format, cluster, every checksum, row order and both hashes. Then loads its
    /// rows alongside the current state, so that the installation is nearly instant.
    ///
    /// # Errors
    /// `Snapshot` if any check fails. The state is unchanged, and the sender may retry.
    pub(crate) async fn finish(self) -> Result<SnapshotData, StoreError> {
        let (core, snapshots) = (self.core.clone(), self.snapshots.clone());
        let checked = blocking(move || self.check()).await;
        let file = checked.map_err(|_| StoreError::Panicked("the snapshot verifier"))??;
        Ok(SnapshotData::Loaded(LoadedSnapshot::load(&core, &snapshots, file).await?))
    }

    fn check(mut self) -> Result<SnapshotFile, StoreError> {
        let path = self.path;
        let synced = self.file.flush().and_then(|()| self.file.get_ref().sync_all());
        synced.map_err(StoreError::file("write", &path.0))?;
        step!(ReceiveSynced);
        let reader = SnapshotReader::open(&path.0)?;
        let own = self.core.identity().cluster_id;
        if own.is_some_and(|own| reader.header().cluster_id[..] != own) {
            return Err(StoreError::Snapshot("it belongs to another cluster".to_owned()));
        }
        reader.each_row(|_, _, _, _| Ok(()))?;
        let file = SnapshotFile::open(path)?;
        // The installation needs the header's membership and hash, so both must decode.
        file.meta()?;
        file.hash()?;
        step!(ReceiveChecked);
        Ok(file)
    }
}
