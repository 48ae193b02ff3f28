//! Limits the memory for changes whose ancestors are missing: per link, per formation and per node.
//!
//! Such changes can't be stored until their ancestors arrive. A device that never sends those would otherwise fill the
//! leader's memory.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::memory::{Charge, MemoryBudget, Usage};

/// Maximum total size of the changes with missing ancestors on one link. At the limit, changes are dropped
/// and requested again.
const LINK_BYTES_MAX: usize = 32 << 20;
/// Maximum total size of the changes with missing ancestors on all links of a formation.
const FORMATION_BYTES_MAX: usize = 128 << 20;
/// The size up to which a formation's changes are kept however much other formations buffer.
const FORMATION_BYTES_GUARANTEED: usize = 1 << 20;
/// The unit in which orphaned changes are counted, because a semaphore has 32-bit requests.
const PERMIT_BYTES: usize = 1 << 10;

/// The memory budget for a link's changes whose ancestors are missing. Cheap to clone.
#[derive(Clone)]
pub(crate) struct OrphanBudget {
    link: Arc<Semaphore>,
    formation: Arc<Semaphore>,
    node: MemoryBudget,
}

/// The memory of one change, which is released when this is dropped.
pub(crate) struct Reservation {
    _permits: [OwnedSemaphorePermit; 2],
    _charge: Charge,
}

impl OrphanBudget {
    /// Returns the budget for a link of a new formation.
    pub(crate) fn new(node: MemoryBudget) -> Self {
        Self { link: semaphore(LINK_BYTES_MAX), formation: semaphore(FORMATION_BYTES_MAX), node }
    }

    /// Returns the budget for another link of the same formation.
    pub(crate) fn of_another_link(&self) -> Self {
        Self { link: semaphore(LINK_BYTES_MAX), ..self.clone() }
    }

    /// Reserves memory for a change. Returns `None` if that would exceed a limit.
    pub(crate) fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let permits = u32::try_from(bytes / PERMIT_BYTES + 1).ok()?;
        let bytes = permits as usize * PERMIT_BYTES;
        // A small budget must not make a history impossible to receive, so one formation's limit always fits.
        let node_bytes_max = FORMATION_BYTES_MAX.max(self.node.limit() / 2);
        let formation_bytes =
            FORMATION_BYTES_MAX - self.formation.available_permits() * PERMIT_BYTES;
        if formation_bytes + bytes > FORMATION_BYTES_GUARANTEED
            && self.node.used(Usage::Buffers) + bytes > node_bytes_max
        {
            return None;
        }
        let reserve =
            |semaphore: &Arc<Semaphore>| Arc::clone(semaphore).try_acquire_many_owned(permits).ok();
        Some(Reservation {
            _permits: [reserve(&self.link)?, reserve(&self.formation)?],
            _charge: self.node.charge(Usage::Buffers, bytes),
        })
    }
}

fn semaphore(bytes: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(bytes / PERMIT_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formations_share_the_node_limit_but_each_keeps_a_minimum() {
        let node = MemoryBudget::of_bytes(16 << 20);
        let large = LINK_BYTES_MAX - 1;
        let mut held: Vec<_> =
            (0..4).map(|_| OrphanBudget::new(node.clone()).reserve(large).unwrap()).collect();
        let other = OrphanBudget::new(node);
        assert!(other.reserve(large).is_none() && other.reserve(1000).is_some());
        held.pop();
        assert!(other.reserve(large).is_some());
    }
}
