//! A complete snapshot in one file, for transfer between two nodes.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use peat_gateway_proto::stored as proto;
use peat_gateway_state::codec;
use peat_gateway_state::hash::StateHash;

use super::format::{FORMAT, SnapshotReader, SnapshotWriter};
use crate::blocking::blocking;
use crate::raft::{LogId, SnapshotMeta, StoredMembership};
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::snapshot_work::{SnapshotWork, Temporary};
use crate::store::steps::step;
use crate::store::view::{View, cluster_version};
use crate::wire::stored::{
    log_id_from_stored, log_id_to_stored, stored_membership_from_stored,
    stored_membership_to_stored,
};

/// A snapshot file that is complete and verified, or that this node wrote. Cheap to clone. The file is
/// removed when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    header: Arc<proto::SnapshotHeader>,
    file: Arc<File>,
    bytes: u64,
    path: Arc<Temporary>,
}

impl SnapshotFile {
    /// Takes ownership of a file.
    fn new(header: proto::SnapshotHeader, file: File, bytes: u64, path: Temporary) -> Self {
        Self { header: Arc::new(header), file: Arc::new(file), bytes, path: Arc::new(path) }
    }

    /// Opens a snapshot file, and checks only its header.
    pub(super) fn open(path: Temporary) -> Result<Self, StoreError> {
        let (header, file) = SnapshotReader::open(&path.0)?.into_parts();
        let bytes = file.metadata().map_err(StoreError::file("stat", &path.0))?.len();
        Ok(Self::new(header, file, bytes, path))
    }

    /// Writes a view to a temporary file. Blocks until all rows are read.
    pub(super) fn write(core: &Core, work: &SnapshotWork, view: &View) -> Result<Self, StoreError> {
        let path = Temporary(work.temporary_path(&core.directory));
        let mut writer = SnapshotWriter::create(&path.0)?;
        step!(SendCreated);
        #[cfg(not(any(test, feature = "mutants")))]
        let families = &peat_gateway_state::Family::ALL;
        #[cfg(any(test, feature = "mutants"))]
        let families = crate::bugs::snapshot_families();
        let mut bytes = 0;
        for family in families.iter().copied() {
            view.each_row(family, |key, value| {
                bytes += (key.len() + value.len()) as u64;
                // The log grows while the file is written, and the receiver will need these
                // entries. So the log's allowance grows with the file.
                work.kept_log.record_snapshot(bytes);
                writer.add(family, key, value)
            })?;
        }
        let (header, file, bytes) = writer.finish(header_of(core, view)?)?;
        step!(SendSynced);
        Ok(Self::new(header, file, bytes, path))
    }

    /// Returns the header, which identifies the snapshot's cluster and log position.
    pub(crate) fn header(&self) -> &proto::SnapshotHeader {
        &self.header
    }

    /// Returns the file's path on this node's disk.
    pub(super) fn path(&self) -> &Path {
        &self.path.0
    }

    /// The size of the file.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Reads up to `bytes_max` bytes of the file at an offset; empty at its end.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) async fn read_chunk(&self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        let file = self.file.clone();
        let left = usize::try_from(self.bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let bytes = left.min(bytes_max);
        let read = blocking(move || {
            let mut chunk = BytesMut::zeroed(bytes);
            file.read_exact_at(&mut chunk, offset).map(|()| chunk.freeze())
        });
        read.await.map_err(io::Error::other)?
    }

    pub(super) fn meta(&self) -> Result<SnapshotMeta, StoreError> {
        Ok(SnapshotMeta { last_log_id: self.applied(), last_membership: self.membership()? })
    }

    /// Returns the last entry that the snapshot contains.
    pub(super) fn applied(&self) -> Option<LogId> {
        self.header.last_applied.as_ref().map(log_id_from_stored)
    }

    pub(super) fn membership(&self) -> Result<StoredMembership, StoreError> {
        let stored = self.header.membership.clone().unwrap_or_default();
        stored_membership_from_stored(stored).map_err(StoreError::decode("snapshot membership"))
    }

    pub(super) fn hash(&self) -> Result<StateHash, StoreError> {
        codec::decode_exact(&self.header.state_hash)
            .map_err(StoreError::decode("snapshot state hash"))
    }
}

/// Builds the snapshot header for a view, without the row count.
pub(super) fn header_of(core: &Core, view: &View) -> Result<proto::SnapshotHeader, StoreError> {
    let position = view.position();
    let cluster_id = core.identity().cluster_id.map_or(Vec::new(), |id| id.to_vec());
    Ok(proto::SnapshotHeader {
        format: FORMAT,
        cluster_id: cluster_id.into(),
        last_applied: position.applied.as_ref().map(log_id_to_stored),
        membership: Some(stored_membership_to_stored(&position.membership)),
        state_hash: codec::encode(&position.hash).into(),
        rows: 0,
        cluster_version: cluster_version(view)?.into(),
    })
}
