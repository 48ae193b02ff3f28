//! Caches the newest log entries in memory, so that replication and apply don't read them back from disk.
//!
//! Reading from the log files first writes out the queued records. Without the cache, consensus would do
//! that on its own thread and would block on a slow disk.

use std::collections::VecDeque;

use crate::raft::Entry;
use crate::wire::entry::encoded_bytes;

/// Maximum encoded size of the cached entries. Beyond it, the oldest are evicted and must be read from disk.
const CACHE_BYTES_MAX: usize = 32 << 20;
/// Maximum number of cached entries. This is a third of a second at peak throughput, while followers and
/// `apply` lag by a few milliseconds. Memory that is reused only after many megabytes has been evicted from
/// the CPU caches, so each reuse stalls on a cache miss.
const CACHE_ENTRIES_MAX: usize = 4_096;

/// A contiguous run of entries that ends at the last entry of the log.
#[derive(Default)]
pub(super) struct EntryCache {
    entries: VecDeque<(Entry, usize)>,
    bytes: usize,
}

impl EntryCache {
    /// Adds the log's new last entry.
    pub(super) fn push(&mut self, entry: Entry) {
        let follows = self
            .entries
            .back()
            .is_none_or(|(last, _)| last.log_id.index.checked_add(1) == Some(entry.log_id.index));
        if !follows {
            self.clear();
        }
        let bytes = encoded_bytes(&entry);
        self.bytes += bytes;
        self.entries.push_back((entry, bytes));
        let too_many =
            |cache: &Self| cache.bytes > CACHE_BYTES_MAX || cache.entries.len() > CACHE_ENTRIES_MAX;
        while too_many(self) && self.entries.len() > 1 {
            self.pop_front();
        }
    }

    /// The first index in the cache.
    pub(super) fn first(&self) -> Option<u64> {
        self.entries.front().map(|(entry, _)| entry.log_id.index)
    }

    /// Iterates over the entries starting at `index`, with their encoded sizes. Empty if `index` isn't cached.
    pub(super) fn from(&self, index: u64) -> impl Iterator<Item = (&Entry, usize)> {
        let skipped = self
            .first()
            .and_then(|first| usize::try_from(index.checked_sub(first)?).ok())
            .unwrap_or(self.entries.len());
        self.entries.iter().skip(skipped).map(|(entry, bytes)| (entry, *bytes))
    }

    /// Removes the entries at and after `end`, and returns them, newest first.
    pub(super) fn truncate(&mut self, end: u64) -> Vec<Entry> {
        let mut removed = Vec::new();
        while self.entries.back().is_some_and(|(entry, _)| entry.log_id.index >= end) {
            if let Some((entry, bytes)) = self.entries.pop_back() {
                self.bytes -= bytes;
                removed.push(entry);
            }
        }
        removed
    }

    /// Removes the entries up to and including `last`.
    pub(super) fn purge(&mut self, last: u64) {
        while self.first().is_some_and(|first| first <= last) {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        if let Some((_, bytes)) = self.entries.pop_front() {
            self.bytes -= bytes;
        }
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }
}
