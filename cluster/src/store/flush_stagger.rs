//! Staggers memtable flushes across nodes.
//!
//! ```text
//!           simultaneous               staggered
//!  node 1   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂█▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄
//!  node 2   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂▃▄█▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂
//!  node 3   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█
//! ```
//!
//! A log sync is slower during a memtable flush, and a proposal waits for a quorum of nodes to sync. All
//! nodes apply the same rows, so memtables that start together fill up together, and then every quorum is
//! slow. To avoid this, the first memtable after startup or after a manual flush is flushed early, at a size
//! derived from the node's position among the voters. Later flushes then remain staggered.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peat_gateway_state::Family;
use rocksdb::properties::{CUR_SIZE_ACTIVE_MEM_TABLE, PropName, num_files_at_level};

use super::core::Core;
use super::error::StoreError;
use super::layout::{Database, MEMTABLE_BYTES, NEW_FILES_MERGED, state_column};
use super::view::Position;
use crate::raft::StoredMembership;
use peat_gateway_host::causes::chain;

/// Number of bytes of applied rows between checks of the memtable size.
const CHECK_INTERVAL_BYTES: usize = 1 << 20;

/// Tracks whether this node's first memtables are still waiting for their early flush.
#[derive(Debug)]
pub(super) struct FlushStagger {
    first: AtomicBool,
    /// Number of bytes written since the last check.
    unseen: AtomicUsize,
}

impl FlushStagger {
    /// Creates the initial state, in which all memtables are empty.
    pub(super) fn new() -> Self {
        Self { first: AtomicBool::new(true), unseen: AtomicUsize::new(0) }
    }

    /// Restarts staggering after all memtables were flushed, as they probably were on other nodes too.
    pub(super) fn begin(&self) {
        self.first.store(true, Ordering::Relaxed);
    }

    /// Flushes the first memtables if they have reached this node's threshold. `bytes` is the size of the
    /// rows just applied.
    pub(super) fn flush_if_due(
        &self,
        core: &Core,
        bytes: usize,
        position: &Position,
    ) -> Result<(), StoreError> {
        let Self { first, unseen } = self;
        if !first.load(Ordering::Relaxed)
            || unseen.fetch_add(bytes, Ordering::Relaxed) + bytes < CHECK_INTERVAL_BYTES
        {
            return Ok(());
        }
        unseen.store(0, Ordering::Relaxed);
        let Some(threshold) = threshold(core.identity().node_id, &position.membership) else {
            // This node doesn't flush early. RocksDB flushes its memtables when they are full.
            first.store(false, Ordering::Relaxed);
            return Ok(());
        };
        if largest(&core.database, CUR_SIZE_ACTIVE_MEM_TABLE, position.generation)?
            < threshold as u64
        {
            return Ok(());
        }
        first.store(false, Ordering::Relaxed);
        // With this many level-0 SST files, a flush would stall `apply` until RocksDB has compacted some.
        if largest(&core.database, &num_files_at_level(0), position.generation)?
            >= NEW_FILES_MERGED as u64
        {
            return Ok(());
        }
        if let Err(error) = core.database.flush_memtables(position.generation, false) {
            // This is harmless, because RocksDB flushes the memtables when they are full.
            tracing::debug!(error = chain(&error), "could not start a staggered memtable flush");
        }
        Ok(())
    }
}

/// Returns the largest value of a property across the state's column families.
pub(super) fn largest(
    database: &Database,
    property: &PropName,
    generation: u64,
) -> Result<u64, StoreError> {
    let mut largest = 0;
    for family in Family::ALL {
        let column = database.column(&state_column(family, generation))?;
        let value = database.db.property_int_value_cf(&column, property);
        let value = value.map_err(StoreError::database("read a RocksDB property"))?;
        largest = largest.max(value.unwrap_or(0));
    }
    Ok(largest)
}

/// Returns the size at which a node flushes its first memtable, or `None` for the last voter and for
/// non-voters.
fn threshold(node_id: u64, membership: &StoredMembership) -> Option<usize> {
    let rank = rank(node_id, membership)?;
    let voters = membership.voter_ids().count();
    (rank < voters).then(|| MEMTABLE_BYTES / voters * rank)
}

/// Returns a node's position among the voters, counted from 1; `None` for a non-voter.
fn rank(node_id: u64, membership: &StoredMembership) -> Option<usize> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    Some(voters.iter().position(|voter| *voter == node_id)? + 1)
}
