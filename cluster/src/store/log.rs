//! The Raft log and vote.
//!
//! `append` writes to the log and returns. Entries are readable immediately, and the flusher invokes
//! openraft's callback once they are synced. Votes, truncations and purges go through the same queue, so
//! writes reach the disk in the order that openraft issued them.

use std::io;
use std::sync::Arc;

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};

use super::core::Core;
use super::error::StoreError;
use super::flusher::{Counters, MarkChange};
use super::layout::Database;
use super::log_metadata::LogWrite;
use super::persist::{FlushMode, Persistence, persisted_up_to};
use super::reader::LogReader;
use super::steps::step;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, is_injected};
use crate::raft::{Entry, LogId, TypeConfig, Vote};
use crate::wire::entry::encoded_bytes;
use peat_gateway_host::causes::chain;

/// The writing side of the log. openraft holds the only instance.
pub(crate) struct LogStore {
    core: Arc<Core>,
    persistence: Arc<Persistence>,
}

impl LogStore {
    pub(super) fn new(core: Arc<Core>, persistence: Arc<Persistence>) -> Self {
        Self { core, persistence }
    }

    /// Writes entries, which are readable immediately. Returns the log's new end.
    pub(super) fn write_entries(
        &self,
        entries: impl Iterator<Item = Entry>,
    ) -> Result<u64, StoreError> {
        let mut added: Vec<Entry> = Vec::new();
        let mut log = self.core.log();
        let mut expected = log.last_id().map(|id| id.index + 1);
        let mut bytes_count = 0;
        for entry in entries {
            let index = entry.log_id.index;
            if let Some(expected) = expected.filter(|expected| *expected != index) {
                return Err(StoreError::NotConsecutive { doing: "append", found: index, expected });
            }
            bytes_count += encoded_bytes(&entry) as u64;
            added.push(entry);
            expected = Some(index + 1);
        }
        let committed = log.take_committed();
        let write = LogWrite { entries: &added, committed, ..LogWrite::default() };
        self.core.database.log.write(&write)?;
        step!(AppendWritten);
        for entry in added {
            log.first.get_or_insert(entry.log_id.index);
            log.last = Some(entry.log_id);
            log.cache.push(entry);
        }
        let counters = &self.core.counters;
        Counters::add(&counters.append_batches, 1);
        Counters::add(&counters.append_bytes, bytes_count);
        Ok(log.end())
    }

    /// Deletes entries at and above `end`.
    fn delete_from(&self, end: u64) -> Result<(), StoreError> {
        let mut log = self.core.log();
        if log.last.is_none_or(|last| last.index < end) {
            return Ok(());
        }
        let kept = match log.first {
            Some(first) if first < end => Some(self.core.read_id(end - 1)?),
            _ => None,
        };
        self.core.database.log.truncate(kept.or(log.purged))?;
        step!(TruncateWritten);
        log.last = kept;
        if kept.is_none() {
            log.first = None;
        }
        log.truncated = log.cache.truncate(end);
        Ok(())
    }

    async fn truncate(&self, end: u64) -> Result<(), StoreError> {
        let lowered = {
            let log = self.core.log();
            if log.last.is_none_or(|last| last.index < end) {
                return Ok(());
            }
            end.max(log.purged.map_or(0, |id| id.index + 1))
        };
        self.core.flusher.flush(MarkChange::LowerLogEnd(lowered)).await?;
        step!(TruncateAllowed);
        self.delete_from(end)
    }

    async fn purge_to(&self, id: LogId) -> Result<(), StoreError> {
        // Rows must be in SST files before their entries are purged. Building the snapshot has
        // usually flushed them already.
        persisted_up_to(&self.core, &self.persistence, id.index, FlushMode::Immediate).await?;
        self.delete_to(id)
    }

    /// Deletes the entries up to `id`. Their rows must already be in SST files.
    pub(super) fn delete_to(&self, id: LogId) -> Result<(), StoreError> {
        let mut log = self.core.log();
        if log.purged.is_some_and(|purged| purged.index >= id.index) {
            return Ok(());
        }
        let committed = log.take_committed();
        let write = LogWrite { purged: Some(id), committed, ..LogWrite::default() };
        self.core.database.log.write(&write)?;
        step!(PurgeWritten);
        log.purged = Some(id);
        log.cache.purge(id.index);
        log.truncated = Vec::new();
        let change = match log.last {
            Some(last) if last.index > id.index => {
                log.first = Some(id.index + 1);
                MarkChange::None
            }
            _ => {
                log.first = None;
                log.last = None;
                MarkChange::LogEnd(id.index + 1)
            }
        };
        drop(log);
        self.core.flusher.submit(change, Box::new(|_| {}));
        Ok(())
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let log = self.core.log();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last_id() })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(self.core.clone())
    }

    /// A new vote is durable on return. If the only change is that a quorum granted an already durable
    /// vote, it is synced with the next entries, because losing that update breaks no guarantee.
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let kept = {
            let mut log = self.core.log();
            log.latest_vote = Some(*vote);
            log.vote
        };
        #[cfg(any(test, feature = "mutants"))]
        if is_injected(Bug::VoteNotSaved) {
            self.core.log().vote = Some(*vote);
            return Ok(());
        }
        self.core.check(write_vote(&self.core.database, vote))?;
        step!(VoteWritten);
        let is_new_vote = kept.is_none_or(|kept| kept.leader_id != vote.leader_id);
        // Once a vote is saved, openraft treats all earlier appends as durable.
        if is_new_vote || !self.core.flusher.is_idle() {
            self.core.check(self.core.flusher.flush(MarkChange::Vote(*vote)).await)?;
        }
        step!(VoteKept);
        self.core.log().vote = Some(*vote);
        Ok(())
    }

    /// The committed position is written with the next entries, or by `Store::persist_committed` if none
    /// follow. Losing the position only delays applying.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.core.log().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.core.log().committed)
    }

    /// Entries are readable when it returns, and durable when the callback is called.
    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let end = self.core.check(self.write_entries(entries.into_iter()))?;
        #[cfg(any(test, feature = "mutants"))]
        if is_injected(Bug::AcknowledgedBeforeSync) {
            self.core.flusher.submit(MarkChange::LogEnd(end), Box::new(|_| {}));
            callback.io_completed(Ok(()));
            return Ok(());
        }
        self.core.flusher.submit(
            MarkChange::LogEnd(end),
            Box::new(move |result| {
                callback.io_completed(result.map_err(|error| io::Error::other(chain(&error))));
            }),
        );
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let end = last.map_or(0, |id| id.index + 1);
        self.core.check(self.truncate(end).await)?;
        Ok(())
    }

    /// The deletion is durable with the next sync; nothing depends on it.
    async fn purge(&mut self, id: LogId) -> Result<(), io::Error> {
        self.core.check(self.purge_to(id).await)?;
        Ok(())
    }
}

/// Writes a vote to the log without syncing it.
pub(super) fn write_vote(database: &Database, vote: &Vote) -> Result<(), StoreError> {
    database.log.write(&LogWrite { vote: Some(*vote), ..LogWrite::default() })
}
