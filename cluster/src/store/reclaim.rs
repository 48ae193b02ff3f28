//! Returns the space of deleted rows to the file system.
//!
//! RocksDB frees a deleted row only once later writes have pushed its tombstone down to it. A cluster that is idle, or
//! whose disks are full, has no such writes. So the key ranges with deletions are remembered, and compacted on demand.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use peat_gateway_state::{Family, Space};
use rocksdb::properties::CUR_SIZE_ALL_MEM_TABLES;
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use super::Store;
use super::error::StoreError;
use super::layout::state_column;
use super::space::measure;

/// Number of bytes of deleted organizations and formations that are worth a compaction while the disk has space.
const RELEASED_BYTES_MIN: u64 = 8 << 20;
/// Maximum number of ranges. Further deletions share one range per key space.
const RANGES_MAX: usize = 1_024;
/// Limits the input of one compaction on a full disk, since the input is deleted only after the output is complete. The
/// other value is RocksDB's default.
const COMPACTION_BYTES_MAX: [&str; 2] = ["134217728", "1677721600"];

/// The key ranges that have deletions.
#[derive(Default)]
pub(crate) struct Garbage {
    /// By key space and owner, so that a range doesn't span other organizations' rows.
    ranges: BTreeMap<Vec<u8>, Range>,
    /// Size of the rows of deleted organizations and formations.
    released_bytes: u64,
    /// The same at the previous look. A deletion that is still running isn't compacted yet.
    seen_bytes: u64,
    /// RocksDB's sequence number after the last of these deletions.
    sequence: u64,
}

struct Range {
    first: Vec<u8>,
    last: Vec<u8>,
    is_released: bool,
}

impl Garbage {
    /// Records a deleted row by its full key. `is_released` is set if it may have been deleted with its owner.
    pub(super) fn record(&mut self, key: &[u8], is_released: bool) {
        let mut owner = key.split(|byte| *byte == 0).next().unwrap_or(key);
        if self.ranges.len() >= RANGES_MAX && !self.ranges.contains_key(owner) {
            owner = &key[..1];
        }
        let Some(range) = self.ranges.get_mut(owner) else {
            self.ranges.insert(
                owner.to_vec(),
                Range { first: key.to_vec(), last: key.to_vec(), is_released },
            );
            return;
        };
        // The owner's routine deletions must not widen the range of a formation to all of its rows.
        if is_released && !range.is_released {
            *range = Range { first: key.to_vec(), last: key.to_vec(), is_released };
        }
        if key < range.first.as_slice() {
            key.clone_into(&mut range.first);
        } else if key > range.last.as_slice() {
            key.clone_into(&mut range.last);
        }
    }

    /// Records a batch that has been written.
    pub(super) fn record_batch(&mut self, released_bytes: u64, sequence: u64) {
        self.released_bytes += released_bytes;
        self.sequence = sequence;
    }
}

impl Store {
    /// Takes the ranges that are worth compacting now: all of them if the disk `is_full`.
    pub(crate) fn take_garbage(&self, is_full: bool) -> Option<Garbage> {
        let mut garbage = self.applier.garbage.lock().unwrap_or_else(PoisonError::into_inner);
        let Garbage { released_bytes, sequence, .. } = *garbage;
        let has_settled =
            std::mem::replace(&mut garbage.seen_bytes, released_bytes) == released_bytes;
        if !has_settled || (!is_full && released_bytes < RELEASED_BYTES_MIN) {
            return None;
        }
        garbage.released_bytes = 0;
        garbage.seen_bytes = 0;
        let ranges: BTreeMap<_, _> =
            garbage.ranges.extract_if(.., |_, range| is_full || range.is_released).collect();
        (!ranges.is_empty()).then_some(Garbage { ranges, released_bytes, seen_bytes: 0, sequence })
    }

    /// Whether a view from before the deletions still exists.
    pub(crate) fn is_in_use(&self, garbage: &Garbage) -> bool {
        let oldest = self.core.database.db.property_int_value("rocksdb.oldest-snapshot-sequence");
        oldest.is_ok_and(|oldest| oldest.is_some_and(|oldest| oldest < garbage.sequence))
    }

    /// Compacts the ranges. Blocks.
    ///
    /// # Errors
    /// The disk failed, or has no room for the rows that are still in memory.
    pub(crate) fn reclaim(&self, garbage: Garbage, is_full: bool) -> Result<(), StoreError> {
        let database = &self.core.database;
        let generation = self.view().position().generation;
        if is_full {
            self.make_room_for_flush(generation, garbage.released_bytes)?;
        }
        database.flush_memtables(generation, true)?;
        self.persistence.turns.begin();
        // The filter that paces compactions removes nothing, so it is no reason to rewrite the last level again.
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Skip);
        // Deleted owners come first, because the other ranges may need the space that they free.
        let mut ranges: Vec<Range> = garbage.ranges.into_values().collect();
        ranges.sort_by_key(|range| !range.is_released);
        for Range { first, last, .. } in
            ranges.iter().take_while(|_| !self.persistence.stopping.is_cancelled())
        {
            let Some(space) = Space::from_byte(first[0]) else { continue };
            let column = database.column(&state_column(space.family(), generation))?;
            let limit = |bytes| {
                let set = database.db.set_options_cf(&column, &[("max_compaction_bytes", bytes)]);
                set.map_err(StoreError::database("limit the size of compactions"))
            };
            if is_full {
                limit(COMPACTION_BYTES_MAX[0])?;
            }
            let compact =
                || database.db.compact_range_cf_opt(&column, Some(first), Some(last), &options);
            self.core.columns.pace.without_pauses(compact);
            if is_full {
                limit(COMPACTION_BYTES_MAX[1])?;
            }
        }
        Ok(())
    }

    /// Releases the ballast, and checks that a flush fits: RocksDB can't continue after one that doesn't.
    fn make_room_for_flush(&self, generation: u64, released_bytes: u64) -> Result<(), StoreError> {
        let database = &self.core.database;
        let directory = &self.core.directory;
        let mut memtable_bytes = 0;
        for family in Family::ALL {
            let column = database.column(&state_column(family, generation))?;
            let bytes = database.db.property_int_value_cf(&column, CUR_SIZE_ALL_MEM_TABLES);
            memtable_bytes +=
                bytes.map_err(StoreError::database("read a RocksDB property"))?.unwrap_or(0);
        }
        let check = || {
            if released_bytes > 0 {
                directory.drop_ballast()?;
            }
            if measure(directory.root())?.free_bytes
                >= memtable_bytes.saturating_sub(released_bytes)
            {
                Ok(())
            } else {
                Err(std::io::ErrorKind::StorageFull.into())
            }
        };
        check().map_err(StoreError::file("flush the rows in memory to", directory.root()))
    }
}
