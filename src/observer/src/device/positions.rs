//! The documents that one device holds, as of its last finished check.

use std::collections::HashSet;

use super::check::{Check, KeysOnly};
use crate::memory::{Charge, MemoryBudget, Usage};

/// Estimated memory of a position in a set.
pub(super) const POSITION_BYTES: usize = 16;

/// The positions of one device's documents.
pub(super) struct Held {
    /// Whether any policy needs them.
    pub(super) is_tracked: bool,
    /// `None` until a check has finished.
    pub(super) positions: Option<HashSet<u64>>,
    /// The digest of the summary that the positions stand for.
    pub(super) digest: Option<u64>,
    /// Unix time in ms of the last check.
    pub(super) checked_at: u64,
    /// Whether the keys must be compared again.
    pub(super) is_due: bool,
    pub(super) has_news: bool,
    pub(super) charge: Charge,
}

impl Held {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            is_tracked: false,
            positions: None,
            digest: None,
            checked_at: 0,
            is_due: false,
            has_news: false,
            charge: budget.charge(Usage::SyncState, 0),
        }
    }

    /// Records the result of a check that has covered all documents.
    pub(super) fn record_check(&mut self, check: &Check, now_ms: u64) {
        if check.keys_only != Some(KeysOnly::Unchanged) {
            self.set(Some(check.positions().collect()));
        }
        if let Some(KeysOnly::Changed(digest)) = check.keys_only {
            self.digest = digest;
        }
        self.checked_at = now_ms;
        self.is_due = false;
    }

    pub(super) fn set(&mut self, positions: Option<HashSet<u64>>) {
        self.charge.set(positions.as_ref().map_or(0, HashSet::len) * POSITION_BYTES);
        self.positions = positions;
        self.digest = None;
        self.has_news = true;
    }
}
