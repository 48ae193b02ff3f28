//! Store methods for a node's background monitors: corruption, state hashes and log size.

use std::io;

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::ids::Hash32;
use rocksdb::properties::{BACKGROUND_ERRORS, IS_WRITE_STOPPED, num_files_at_level};
use tokio::sync::watch;

use super::Store;
use super::error::StoreError;
use super::flush_stagger::largest;
use super::flusher::MarkChange;
use super::layout::NEW_FILES_URGENT;
use super::log_metadata::LogWrite;

/// Minimum number of bytes between two samples of [`Store::measure_log`].
const MARK_BYTES: u64 = 1 << 20;

/// The state of RocksDB's flushes and compactions.
pub(crate) struct BackgroundWork {
    /// Number of flushes and compactions that have failed since startup.
    pub errors: u64,
    pub are_writes_stopped: bool,
}

/// The ends of the log. If it is empty, `first` is greater than `last`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogIndexes {
    pub first: u64,
    pub last: u64,
}

/// A sample of the log's cumulative size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SizeMark {
    /// The last index that `sum` includes.
    pub index: u64,
    /// The size in bytes of the entries up to `index`.
    pub sum: u64,
}

impl Store {
    /// Sets how long compactions pause, from the number of new SST files. They don't if the node `needs_space`, or if
    /// that number can't be read. Blocks.
    pub(crate) fn pace_compactions(&self, needs_space: bool) {
        let generation = self.view().position().generation;
        let files = largest(&self.core.database, &num_files_at_level(0), generation);
        let spare = files.map_or(0, |files| (NEW_FILES_URGENT as u64).saturating_sub(files));
        self.core.columns.pace.set(if needs_space { 0 } else { spare });
    }

    /// Reads the state of RocksDB's flushes and compactions. Blocks.
    ///
    /// # Errors
    /// RocksDB doesn't know the properties.
    pub(crate) fn background_work(&self) -> Result<BackgroundWork, StoreError> {
        let property = |name| {
            let value = self.core.database.db.property_int_value(name);
            value
                .map(Option::unwrap_or_default)
                .map_err(StoreError::database("read a RocksDB property"))
        };
        Ok(BackgroundWork {
            errors: property(BACKGROUND_ERRORS)?,
            are_writes_stopped: property(IS_WRITE_STOPPED)? > 0,
        })
    }

    /// Watches for corruption detected by a reader.
    pub(crate) fn corruption(&self) -> watch::Receiver<Option<String>> {
        self.core.database.corruption.watch()
    }

    /// Permanently takes the data directory out of service. Durable on return. Blocks.
    ///
    /// # Errors
    /// The disk failed. The process should stay out of service regardless.
    pub(crate) fn take_out_of_service(&self, reason: &str) -> io::Result<()> {
        self.core.directory.take_out_of_service(reason)
    }

    /// Appends repair advice for this node's membership to a description of corruption.
    pub(crate) fn diagnose_corruption(&self, what: &str) -> Diagnosis {
        self.core.diagnose_corruption(what)
    }

    /// Returns the known state hashes in index order. The last one is the newest view's.
    pub(crate) fn state_hashes(&self) -> Vec<(u64, Hash32)> {
        let mut hashes = self.core.checkpoints.all();
        let now = self.state_hash();
        hashes.retain(|(index, _)| *index < now.0);
        hashes.push(now);
        hashes
    }

    /// Returns the number of bytes by which the log may exceed its limit during a snapshot transfer, which
    /// is the size of the snapshot. If the log grows faster than the snapshot is transferred, the receiver
    /// can't catch up anyway.
    pub(crate) fn log_allowance(&self) -> u64 {
        self.snapshots.kept_log.allowance()
    }

    /// Records whether the log exceeds its size limit.
    pub(crate) fn set_log_full(&self, is_full: bool) {
        self.snapshots.kept_log.set_full(is_full);
    }

    /// Returns the indexes of the log's first and last entries.
    pub(crate) fn log_bounds(&self) -> LogIndexes {
        let log = self.core.log();
        let last = log.last_id().map_or(0, |id| id.index);
        LogIndexes { first: log.first.unwrap_or(last + 1), last }
    }

    /// Returns samples of the log's cumulative size, in ascending order.
    pub(crate) fn measure_log(&self) -> Vec<SizeMark> {
        let mut marks = Vec::new();
        let mut sum = 0;
        let mut marked = 0;
        let mut last = None;
        for (index, bytes) in self.core.database.log.sizes() {
            sum += bytes;
            last = Some(index);
            if sum - marked >= MARK_BYTES {
                marks.push(SizeMark { index, sum });
                marked = sum;
            }
        }
        if let Some(index) = last.filter(|_| sum > marked) {
            marks.push(SizeMark { index, sum });
        }
        marks
    }

    /// Writes and syncs the committed position, if no append has included it yet. This lets the last
    /// surviving node of a cluster determine which entries were acknowledged.
    ///
    /// # Errors
    /// The disk failed, and the process must exit.
    pub(crate) async fn persist_committed(&self) -> Result<(), StoreError> {
        {
            let mut log = self.core.log();
            let committed = log.take_committed();
            if committed.is_none() {
                return Ok(());
            }
            let write = LogWrite { committed, ..LogWrite::default() };
            self.core.check(self.core.database.log.write(&write))?;
        }
        self.core.check(self.core.flusher.flush(MarkChange::None).await)
    }
}
