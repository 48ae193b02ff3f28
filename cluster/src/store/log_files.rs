//! The store's reads and writes of the log files.
//!
//! ```text
//!  log       segments
//!  rows      memtables, SST files                    a crash loses the latest rows, which are reapplied
//!  meta      also the database's write-ahead log
//! ```

use std::sync::atomic::Ordering;

use peat_gateway_proto::stored as proto;
use peat_gateway_state::Family;
use prost::Message;
use rocksdb::{FlushOptions, ReadOptions, ReadTier, WriteBatch, WriteOptions};

use super::error::{FlushError, StoreError};
use super::layout::{Database, META, key, state_column};
use super::log_metadata::{LogBounds, LogMetadata};
use super::segments::SegmentRows;
use super::steps::step;
use crate::raft::{Entry, LogId};
use crate::wire::stored::{log_id_from_stored, vote_from_stored};

/// Iterates over a contiguous range of entries.
pub(super) struct LogRows {
    rows: SegmentRows,
    start: u64,
    next: u64,
    end: u64,
}

impl LogRows {
    /// Returns the next entry and its encoded size, or `None` at the end of the range.
    ///
    /// # Errors
    /// The next entry is missing or corrupt.
    pub(super) fn next(&mut self) -> Result<Option<(Entry, usize)>, StoreError> {
        let Self { start, next, end, .. } = *self;
        if next >= end {
            return Ok(None);
        }
        self.next += 1;
        match self.rows.next()? {
            Some((entry, bytes)) if entry.log_id.index == next => Ok(Some((entry, bytes))),
            _ => Err(StoreError::MissingEntry { start, end, missing: next }),
        }
    }
}

impl Database {
    /// Returns the log's bounds and metadata.
    pub(super) fn log_bounds(&self) -> Result<LogBounds, StoreError> {
        if self.log.is_new() {
            self.log.begin_with(self.restored_metadata()?);
        }
        Ok(self.log.bounds())
    }

    /// Reads the vote and positions that a restore left in `raft_meta`. The new log begins after
    /// the restored state.
    fn restored_metadata(&self) -> Result<LogMetadata, StoreError> {
        let position = |key: &[u8]| -> Result<Option<LogId>, StoreError> {
            let Some(bytes) = self.meta(key)? else { return Ok(None) };
            let stored =
                proto::LogId::decode(&*bytes).map_err(StoreError::decode("log position"))?;
            Ok(Some(log_id_from_stored(&stored)))
        };
        let vote = match self.meta(key::VOTE)? {
            None => None,
            Some(bytes) => Some(vote_from_stored(
                &proto::Vote::decode(&*bytes).map_err(StoreError::decode("vote"))?,
            )),
        };
        Ok(LogMetadata {
            vote,
            committed: position(key::COMMITTED)?,
            purged: position(key::PURGED)?,
        })
    }

    /// Reads a range of entries as of the time of the call.
    pub(super) fn log_rows(&self, start: u64, end: u64) -> Result<LogRows, StoreError> {
        Ok(LogRows { rows: self.log.rows(start, end)?, start, next: start, end })
    }

    /// Writes applied rows without the write-ahead log. A crash loses the rows of the last entries
    /// together with the applied position, and these entries are applied again.
    pub(super) fn write_applied(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.write_opt(batch, &options).map_err(StoreError::database("apply entries"))
    }

    /// Writes all buffered data to the operating system, without a sync.
    #[cfg(test)]
    pub(crate) fn write_buffered(&self) -> Result<(), StoreError> {
        self.db.flush_wal(false).map_err(StoreError::database("write the WAL"))?;
        self.log.write_buffered()
    }

    /// Makes everything written so far durable, except applied rows.
    ///
    /// # Errors
    /// The disk failed, and the durability of recent writes is unknown.
    pub(super) fn sync(&self) -> Result<(), FlushError> {
        if self.wal_written.swap(false, Ordering::AcqRel) {
            self.db.flush_wal(true).map_err(FlushError::SyncWal)?;
            step!(WalSynced);
        }
        self.log.sync()
    }

    /// Returns the index of the last entry whose rows are in SST files, or 0 if there is none.
    pub(super) fn persisted(&self) -> Result<u64, StoreError> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::Persisted);
        let meta = self.column(META)?;
        let stored = self.db.get_cf_opt(&meta, key::APPLIED, &options);
        let Some(bytes) = stored.map_err(StoreError::database("read raft_meta"))? else {
            return Ok(0);
        };
        let id = proto::LogId::decode(&*bytes).map_err(StoreError::decode("applied position"))?;
        Ok(id.index)
    }

    /// Flushes all memtables to SST files. With `wait`, blocks until the flush is done.
    pub(super) fn flush_memtables(&self, generation: u64, wait: bool) -> Result<(), StoreError> {
        let [records, journal, documents] =
            Family::ALL.map(|family| self.column(&state_column(family, generation)));
        let columns = [&records?, &journal?, &documents?, &self.column(META)?];
        let mut options = FlushOptions::default();
        options.set_wait(wait);
        let flushed = self.db.flush_cfs_opt(&columns, &options);
        flushed.map_err(StoreError::database("write applied rows to table files"))
    }
}
