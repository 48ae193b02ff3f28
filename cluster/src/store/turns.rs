//! Nodes write their memtables to the disk one after the other.
//!
//! ```text
//!           all at once                in turn
//!  node 1   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂█▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄
//!  node 2   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂▃▄█▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂
//!  node 3   ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█      ▁▂▃▄▅▆█▁▂▃▄▅▆█▁▂▃▄▅▆█
//! ```
//!
//! A sync of the log takes longer while a memtable is written out, and a proposal waits for the syncs of a quorum. All
//! nodes apply the same rows, so memtables that began together are full together, and then no quorum is quick. That is
//! why a first memtable, after a start or after all were written out on request, is written out before it is full: at a
//! size that follows from the node's place among the voters. From then on their turns stay apart.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peat_gateway_state::Family;
use rocksdb::properties::{CUR_SIZE_ACTIVE_MEM_TABLE, PropName, num_files_at_level};

use super::core::Core;
use super::error::StoreError;
use super::layout::{Database, MEMTABLE_BYTES, NEW_FILES_MERGED, state_column};
use super::view::Position;
use crate::causes::chain;
use crate::raft::StoredMembership;

/// Bytes of applied rows between two looks at the size of memtables.
const LOOK_BYTES: usize = 1 << 20;

/// Whether this node's first memtables still wait for their turn.
#[derive(Debug)]
pub(super) struct Turns {
    first: AtomicBool,
    /// Bytes written since the last look.
    unseen: AtomicUsize,
}

impl Turns {
    /// All memtables are empty.
    pub(super) fn new() -> Self {
        Self { first: AtomicBool::new(true), unseen: AtomicUsize::new(0) }
    }

    /// All memtables are empty again, other nodes' probably too.
    pub(super) fn begin(&self) {
        self.first.store(true, Ordering::Relaxed);
    }

    /// Has the first memtables written out if it is this node's turn. Called with the bytes of rows that were applied.
    pub(super) fn take_turn(
        &self,
        core: &Core,
        bytes: usize,
        position: &Position,
    ) -> Result<(), StoreError> {
        let Self { first, unseen } = self;
        if !first.load(Ordering::Relaxed)
            || unseen.fetch_add(bytes, Ordering::Relaxed) + bytes < LOOK_BYTES
        {
            return Ok(());
        }
        unseen.store(0, Ordering::Relaxed);
        let Some(turn) = turn(core.identity().node_id, &position.membership) else {
            // This node has no early turn: RocksDB flushes its memtables when they are full.
            first.store(false, Ordering::Relaxed);
            return Ok(());
        };
        if largest(&core.database, CUR_SIZE_ACTIVE_MEM_TABLE, position.generation)? < turn as u64 {
            return Ok(());
        }
        first.store(false, Ordering::Relaxed);
        // With this many new table files, a flush would stall `apply` until RocksDB has merged some.
        if largest(&core.database, &num_files_at_level(0), position.generation)?
            >= NEW_FILES_MERGED as u64
        {
            return Ok(());
        }
        if let Err(error) = core.database.write_out(position.generation, false) {
            // No harm is done: RocksDB flushes the memtables when they are full.
            tracing::debug!(error = chain(&error), "could not write memtables out in turn");
        }
        Ok(())
    }
}

/// The largest value that a property has among the state's column families.
fn largest(database: &Database, property: &PropName, generation: u64) -> Result<u64, StoreError> {
    let mut largest = 0;
    for family in Family::ALL {
        let column = database.column(&state_column(family, generation))?;
        let value = database.db.property_int_value_cf(&column, property);
        let value = value.map_err(StoreError::database("ask for a property"))?;
        largest = largest.max(value.unwrap_or(0));
    }
    Ok(largest)
}

/// The size at which a node's first memtable is written out; `None` for the last voter, and for a
/// node without a vote.
fn turn(node_id: u64, membership: &StoredMembership) -> Option<usize> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let place = voters.iter().position(|voter| *voter == node_id)? + 1;
    (place < voters.len()).then(|| MEMTABLE_BYTES / voters.len() * place)
}
