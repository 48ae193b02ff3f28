//! The sizes at which a document changes its representation in memory. (ADR 0029)

use automerge::Change;
use peat_gateway_materialized::LONG_HISTORY_CHANGES;

/// When a replica stops keeping its history. Tests use smaller values.
#[derive(Clone, Copy)]
pub(crate) struct Aging {
    /// A history of up to this many changes keeps all of its hashes, and can move to Automerge. A longer one is
    /// materialized, unless that would take much more memory.
    pub short_changes_max: usize,
    /// The number of committed hashes that a longer history keeps.
    pub window_changes: usize,
    /// A short history moves to Automerge before it gets more operations than this at once.
    pub operations_max: usize,
}

impl Aging {
    /// Whether these changes are few enough to be applied to the materialized state of a short history.
    pub(crate) fn admits(self, changes: &[Change]) -> bool {
        changes.iter().map(Change::len).sum::<usize>() <= self.operations_max
    }
}

impl Default for Aging {
    fn default() -> Self {
        Self {
            short_changes_max: LONG_HISTORY_CHANGES,
            window_changes: 128,
            operations_max: 16 << 10,
        }
    }
}
