//! Reads contiguous ranges of the log, from memory if possible.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures_util::stream::{self, Stream, StreamExt, TryStreamExt};
use openraft::errors::LeaderChanged;
use openraft::storage::LeaderBoundedStreamError;
use openraft::type_config::alias::LeaderIdOf;
use openraft::{OptionalSend, RaftLogReader};

use super::core::Core;
use super::error::StoreError;
use super::log_state::{Found, Limit};
use crate::blocking::blocking;
use crate::raft::{Entry, TypeConfig, Vote};

/// Maximum size of one request to a follower, so that it fits in a message and within the timeout.
const REQUEST_LIMIT: Limit = Limit { entries: 512, bytes: 1 << 20 };
/// No limit: the caller has bounded the range.
const UNLIMITED: Limit = Limit { entries: usize::MAX, bytes: usize::MAX };

/// Reads the log as of each call. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogReader {
    core: Arc<Core>,
}

impl LogReader {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    /// Reads the entries of a range that are in the log, starting at the first one present.
    ///
    /// # Errors
    /// An entry between the log's first and last entries is missing or corrupt.
    fn read(&self, start: u64, end: u64, limit: Limit) -> Result<Vec<Entry>, StoreError> {
        let found = {
            let log = self.core.log();
            let Some(first) = log.first else { return Ok(Vec::new()) };
            let Some(last) = log.last else { return Ok(Vec::new()) };
            let range = start.max(first)..end.min(last.index + 1);
            log.find(&self.core.database, range, limit)?
        };
        let mut rows = match found {
            Found::Cached(entries) => return Ok(entries),
            Found::Stored(rows) => rows,
        };
        let mut entries = Vec::new();
        let mut bytes_left = limit.bytes;
        while entries.len() < limit.entries
            && let Some((entry, bytes)) = rows.next()?
        {
            if bytes > bytes_left && !entries.is_empty() {
                break;
            }
            bytes_left = bytes_left.saturating_sub(bytes);
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Reads without limits, for the simulation's observer.
    #[cfg(test)]
    pub(super) fn everything(&self, start: u64, end: u64) -> Result<Vec<Entry>, StoreError> {
        self.read(start, end, UNLIMITED)
    }

    /// Reads from the cache directly, and from the disk on a blocking thread, which a lagging follower's stream needs.
    async fn read_checked(
        &self,
        start: u64,
        end: u64,
        limit: Limit,
    ) -> Result<Vec<Entry>, io::Error> {
        let is_cached =
            start >= end || self.core.log().cache.first().is_some_and(|first| first <= start);
        let entries = if is_cached {
            self.read(start, end, limit)
        } else {
            let reader = self.clone();
            let read = blocking(move || reader.read(start, end, limit)).await;
            read.unwrap_or(Err(StoreError::Panicked("the log reader")))
        };
        Ok(self.core.check(entries)?)
    }

    /// One chunk of a stream; empty at the end of the range or of the log.
    async fn next_chunk(&self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read_checked(start, end, REQUEST_LIMIT).await?;
        match entries.first() {
            // A purge has overtaken the stream, and continuing would skip entries.
            Some(first) if first.log_id.index != start && self.purged_beyond(start) => {
                Err(StoreError::MissingEntry { start, end, missing: start }.into())
            }
            _ => Ok(entries),
        }
    }

    fn purged_beyond(&self, index: u64) -> bool {
        self.core.log().purged.is_some_and(|purged| purged.index >= index)
    }

    /// Returns an entry that another leader has truncated, for a read that began while this node was the
    /// leader. openraft has closed that read's stream, and doesn't send the entry.
    fn truncated_entry(&self, index: u64) -> Option<Entry> {
        if self.leads() {
            return None;
        }
        self.core.log().truncated.iter().find(|entry| entry.log_id.index == index).cloned()
    }

    /// Whether the newest vote is for this node and granted by a quorum. Another leader's vote is
    /// saved before that leader replaces any entry.
    fn leads(&self) -> bool {
        let node_id = self.core.identity().node_id;
        self.vote().is_some_and(|vote| vote.committed && vote.leader_id.voted_for == node_id)
    }

    fn vote(&self) -> Option<Vote> {
        self.core.log().vote
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let Range { start, end } = half_open(&range);
        self.read_checked(start, end, UNLIMITED).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read_checked(start, end, REQUEST_LIMIT).await?;
        if start < end && entries.first().is_none_or(|first| first.log_id.index != start) {
            // openraft forbids an empty result, and shuts down after an error.
            let missing = StoreError::MissingEntry { start, end, missing: start };
            return Ok(vec![self.truncated_entry(start).ok_or(missing)?]);
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.vote())
    }

    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let Range { start, end } = half_open(&range);
        chunks(self.clone(), start, end, |_| Ok(()))
    }

    async fn leader_bounded_stream<RB>(
        &mut self,
        leader: LeaderIdOf<TypeConfig>,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, LeaderBoundedStreamError<TypeConfig>>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let Range { start, end } = half_open(&range);
        chunks(self.clone(), start, end, move |reader| match reader.vote() {
            Some(vote) if vote.leader_id == leader && vote.committed => Ok(()),
            other => Err(LeaderChanged::new(leader, other).into()),
        })
    }
}

/// Streams a range in chunks, so that a long range is never entirely in memory. `check` is called
/// before and after each chunk is read.
fn chunks<E: From<io::Error> + Send + 'static>(
    reader: LogReader,
    start: u64,
    end: u64,
    check: impl Fn(&LogReader) -> Result<(), E> + Send + 'static,
) -> impl Stream<Item = Result<Entry, E>> + Send {
    let chunks =
        stream::try_unfold((reader, check, start), move |(reader, check, at)| async move {
            check(&reader)?;
            let entries = reader.next_chunk(at, end).await?;
            check(&reader)?;
            let next = entries.last().and_then(|last| last.log_id.index.checked_add(1));
            Ok::<_, E>(next.map(|next| (stream::iter(entries).map(Ok), (reader, check, next))))
        });
    Box::pin(chunks.try_flatten())
}

/// Converts a range of indexes to an inclusive start and an exclusive end.
fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
