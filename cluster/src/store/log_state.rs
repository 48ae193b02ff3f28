//! In-memory state of the log: its positions and newest entries.

use std::ops::Range;

use super::cache::EntryCache;
use super::error::StoreError;
use super::layout::Database;
use super::log_files::LogRows;
use super::log_metadata::{LogBounds, LogMetadata};
use super::synced::SyncedMark;
use crate::raft::{Entry, LogId, Vote};

/// The log's positions and vote, kept in memory.
#[derive(Default)]
pub(super) struct Log {
    pub vote: Option<Vote>,
    /// The vote that is being written, or else the durable one. Set before any candidate can learn of the
    /// vote.
    pub latest_vote: Option<Vote>,
    pub committed: Option<LogId>,
    /// The committed position as it was last written to the log's files.
    committed_written: Option<LogId>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The index of the first stored entry; `None` for an empty log.
    pub first: Option<u64>,
    /// The ID of the last stored entry; `None` for an empty log.
    pub last: Option<LogId>,
    pub cache: EntryCache,
    /// The cached entries that the last truncation removed. openraft truncates without waiting for the
    /// reads of a deposed leader's streams. A purge does wait for them, and so releases these entries.
    pub truncated: Vec<Entry>,
}

/// Cached entries, or a reader of stored entries that works without the log's lock.
pub(super) enum Found {
    /// The entries were all in the cache.
    Cached(Vec<Entry>),
    /// The entries must be read from disk. The reader sees the log as of the lookup.
    Stored(LogRows),
}

impl Log {
    /// Loads the log's state from the disk. The synced mark may hold a newer vote than the log.
    pub(super) fn load(database: &Database, mark: &SyncedMark) -> Result<Self, StoreError> {
        let LogBounds { metadata: LogMetadata { vote, committed, purged }, first, last } =
            database.log_bounds()?;
        // A vote of a higher term is newer. Within a term, a vote that a quorum granted is newer.
        let order = |vote: &Vote| (vote.leader_id.term, vote.committed);
        let vote = [vote, mark.vote].into_iter().flatten().max_by_key(order);
        Ok(Self {
            vote,
            latest_vote: vote,
            committed,
            committed_written: committed,
            purged,
            first,
            last,
            cache: EntryCache::default(),
            truncated: Vec::new(),
        })
    }

    /// Returns the committed position if not yet written, for the next write to include.
    pub(super) fn take_committed(&mut self) -> Option<LogId> {
        let moved = self.committed.filter(|_| self.committed != self.committed_written);
        self.committed_written = self.committed;
        moved
    }

    /// The index after the last entry; 0 for a log that never had one.
    pub(super) fn end(&self) -> u64 {
        self.last_id().map_or(0, |id| id.index + 1)
    }

    /// Returns the last entry, or the last purged entry if the log is empty.
    pub(super) fn last_id(&self) -> Option<LogId> {
        self.last.or(self.purged)
    }

    /// Finds the available entries in a range, up to a limit.
    pub(super) fn find(
        &self,
        database: &Database,
        range: Range<u64>,
        limit: Limit,
    ) -> Result<Found, StoreError> {
        let Range { start, end } = range;
        if start >= end {
            return Ok(Found::Cached(Vec::new()));
        }
        if self.cache.first().is_some_and(|first| first <= start) {
            let mut entries = Vec::new();
            let mut bytes_left = limit.bytes;
            for (entry, bytes) in self.cache.from(start) {
                let over = bytes > bytes_left && !entries.is_empty();
                if entry.log_id.index >= end || over || entries.len() == limit.entries {
                    break;
                }
                bytes_left = bytes_left.saturating_sub(bytes);
                entries.push(entry.clone());
            }
            return Ok(Found::Cached(entries));
        }
        Ok(Found::Stored(database.log_rows(start, end)?))
    }
}

/// The maximum size of a read. One entry is always returned, even if it exceeds the limit.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub entries: usize,
    pub bytes: usize,
}
