//! State hashes at indexes common to all nodes, so that they can be compared while writes continue.
//!
//! A node knows its state hash only at the end of a batch, and batches end at different entries on
//! each node. So every node also ends a batch at each multiple of [`CHECKPOINT_ENTRIES`], and
//! remembers the newest such hashes.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use peat_gateway_state::ids::Hash32;

use super::view::Position;

/// Number of entries between checkpoints.
const CHECKPOINT_ENTRIES: u64 = 1_024;
/// Maximum number of checkpoints retained. Older ones are discarded.
const CHECKPOINTS_MAX: usize = 64;

/// The newest checkpoints, in order.
#[derive(Default)]
pub(super) struct Checkpoints {
    newest: Mutex<VecDeque<(u64, Hash32)>>,
}

/// Returns whether a batch must end after this index.
pub(super) fn is_checkpoint(index: u64) -> bool {
    index.is_multiple_of(CHECKPOINT_ENTRIES)
}

impl Checkpoints {
    /// Records the position if it is at a checkpoint.
    pub(super) fn record(&self, position: &Position) {
        let Some(index) = position.applied.map(|id| id.index).filter(|index| is_checkpoint(*index))
        else {
            return;
        };
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        if newest.back().is_some_and(|(last, _)| *last >= index) {
            return;
        }
        if newest.len() == CHECKPOINTS_MAX {
            newest.pop_front();
        }
        newest.push_back((index, position.hash.digest()));
    }

    /// Returns the recorded indexes and hashes, oldest first.
    pub(super) fn all(&self) -> Vec<(u64, Hash32)> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect()
    }
}
