//! Staggers compactions across nodes. (ADR 0026)
//!
//! Every snapshot flushes all nodes at about the same time, so they would also reach RocksDB's trigger together. Each
//! voter therefore compacts a little earlier, after a delay that depends on its position among the voters. Under a load
//! that reaches the trigger within that delay, RocksDB decides.

use std::time::Duration;

use peat_gateway_state::Family;
use rocksdb::properties::num_files_at_level;

use super::Store;
use super::error::StoreError;
use super::flush_stagger::{largest, rank};
use super::layout::{NEW_FILES_MERGED, state_column};

/// Number of level-0 SST files of a family from which a node compacts in its turn.
pub(super) const NEW_FILES_DUE: i32 = NEW_FILES_MERGED - 2;
/// The time between two voters' turns. A compaction of that many files takes a few seconds.
const TURN: Duration = Duration::from_secs(10);

impl Store {
    /// Returns how long this node waits for its turn; `None` unless a compaction is due. Blocks.
    ///
    /// # Errors
    /// RocksDB doesn't know the property, or a snapshot has just replaced the state.
    pub(crate) fn compaction_delay(&self) -> Result<Option<Duration>, StoreError> {
        let position = self.view().position().clone();
        let files = largest(&self.core.database, &num_files_at_level(0), position.generation)?;
        let turns = rank(self.identity().node_id, &position.membership).unwrap_or(0);
        Ok((files >= NEW_FILES_DUE as u64).then(|| TURN * turns as u32))
    }

    /// Sets whether RocksDB compacts the families that are due, without waiting for its usual trigger. Blocks.
    ///
    /// # Errors
    /// The disk failed, or a snapshot has just replaced the state.
    pub(crate) fn set_early_compaction(&self, is_on: bool) -> Result<(), StoreError> {
        let database = &self.core.database;
        let generation = self.view().position().generation;
        let files = if is_on { NEW_FILES_DUE } else { NEW_FILES_MERGED }.to_string();
        for family in Family::ALL {
            let column = database.column(&state_column(family, generation))?;
            let trigger = [("level0_file_num_compaction_trigger", files.as_str())];
            let set = database.db.set_options_cf(&column, &trigger);
            set.map_err(StoreError::database("change the compaction trigger"))?;
        }
        Ok(())
    }
}
