//! The log's vote and positions, and the writes that change them.

use crate::raft::{Entry, LogId, Vote};

/// The vote and the positions that the log stores besides its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LogMetadata {
    pub vote: Option<Vote>,
    /// The last entry known to be committed.
    pub committed: Option<LogId>,
    /// The last purged entry.
    pub purged: Option<LogId>,
}

/// The log's metadata and the range of entries that it holds.
#[derive(Clone, Debug, Default)]
pub(super) struct LogBounds {
    pub metadata: LogMetadata,
    /// The index of the first stored entry; `None` for an empty log.
    pub first: Option<u64>,
    /// The ID of the last stored entry; `None` for an empty log.
    pub last: Option<LogId>,
}

/// One write to the log. A crash leaves either the whole write, or a prefix of its entries without
/// the purge.
#[derive(Clone, Copy, Default)]
pub(super) struct LogWrite<'e> {
    /// Entries to append after the log's last entry.
    pub entries: &'e [Entry],
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    /// Entries up to and including this one are removed from the log.
    pub purged: Option<LogId>,
}

impl LogWrite<'_> {
    /// Returns the log's metadata after this write.
    pub(super) fn metadata(&self, before: &LogMetadata) -> LogMetadata {
        LogMetadata {
            vote: self.vote.or(before.vote),
            committed: self.committed.or(before.committed),
            purged: self.purged.or(before.purged),
        }
    }
}
