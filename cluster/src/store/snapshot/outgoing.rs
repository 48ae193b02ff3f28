//! A snapshot that is being sent to another node. It is read from a view part by part, and never written to this disk.

use std::sync::Arc;

use peat_gateway_proto::stored as proto;
use peat_gateway_state::Family;

use super::format::{put_row, space_of};
use super::header::header_of;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::snapshot_work::SnapshotWork;
use crate::store::view::View;

/// A view of this node's state. Cheap to clone.
#[derive(Clone)]
pub(crate) struct OutgoingSnapshot {
    pub(super) core: Arc<Core>,
    snapshots: Arc<SnapshotWork>,
    pub(super) view: View,
}

/// Consecutive rows of a snapshot.
pub(crate) struct SnapshotRows {
    /// The rows, encoded as in a block.
    pub encoded: Vec<u8>,
    /// Whether no row follows.
    pub is_last: bool,
}

impl OutgoingSnapshot {
    /// Takes the newest view.
    pub(super) fn take(core: &Arc<Core>, snapshots: &Arc<SnapshotWork>) -> Self {
        Self { core: core.clone(), snapshots: snapshots.clone(), view: core.view() }
    }

    /// Makes this node retain the entries after the snapshot until the returned guard is dropped, because
    /// the receiver needs them next.
    pub(crate) fn keep_log(&self) -> impl Sized + Send + use<> {
        self.snapshots.kept_log.keep()
    }

    /// Returns the header, without the number of rows.
    ///
    /// # Errors
    /// The disk failed, as for the other methods.
    pub(crate) fn header(&self) -> Result<proto::SnapshotHeader, StoreError> {
        header_of(&self.core, &self.view)
    }

    /// Returns the size of all keys and values, and lets the log grow by that much. Blocks until all rows are read.
    pub(crate) fn measure(&self) -> Result<u64, StoreError> {
        let mut bytes = 0;
        for family in Family::ALL {
            self.view.each_row(family, |key, value| {
                bytes += (key.len() + value.len()) as u64;
                self.snapshots.kept_log.record_snapshot(bytes);
                Ok(())
            })?;
        }
        Ok(bytes)
    }

    /// Reads the rows that follow a full key, which is empty at the start, until they reach `bytes`. Blocks.
    pub(crate) fn rows_after(&self, key: &[u8], bytes: usize) -> Result<SnapshotRows, StoreError> {
        #[cfg(not(any(test, feature = "mutants")))]
        let families = &Family::ALL;
        #[cfg(any(test, feature = "mutants"))]
        let families = crate::bugs::snapshot_families();
        let first = space_of(key).map(|space| space.family());
        let mut encoded = Vec::new();
        for family in families.iter().copied().filter(|family| Some(*family) >= first) {
            let after = if Some(family) == first { key } else { &[] };
            self.view.rows_after(family, after, |key, value| {
                put_row(&mut encoded, key, value);
                Ok(encoded.len() < bytes)
            })?;
            if encoded.len() >= bytes {
                return Ok(SnapshotRows { encoded, is_last: false });
            }
        }
        Ok(SnapshotRows { encoded, is_last: true })
    }

    /// Writes the whole snapshot in the format of a file.
    #[cfg(test)]
    pub(crate) fn write(&self, to: &mut dyn std::io::Write) -> Result<(), StoreError> {
        super::stream::stream(&self.core, &self.view, to)
    }
}
