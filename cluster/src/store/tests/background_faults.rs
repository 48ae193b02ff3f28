//! Makes RocksDB's background work stall or fail.

use peat_gateway_state::Family;

use crate::store::Store;
use crate::store::layout::{META, state_column};

impl Store {
    /// Stops or resumes writes, as RocksDB does when level 0 has too many files and no compaction removes them.
    pub(crate) fn stop_writes(&self, is_stopped: bool) {
        let database = &self.core.database;
        let files = if is_stopped { "1" } else { "2000" };
        if is_stopped {
            self.flush_now();
        }
        let options = [
            ("level0_file_num_compaction_trigger", "1000"),
            ("level0_slowdown_writes_trigger", files),
            ("level0_stop_writes_trigger", files),
        ];
        database.db.set_options_cf(&database.column(META).unwrap(), &options).unwrap();
    }

    /// Writes the rows in memory to level 0.
    pub(crate) fn flush_now(&self) {
        self.core.database.flush_memtables(self.generation(), true).unwrap();
    }

    /// Runs a compaction that can't create its output, because directories have the names of the next files.
    pub(crate) fn fail_compaction(&self) {
        let database = &self.core.database;
        let folder = self.core.directory.database();
        for number in 0..500 {
            // The names of existing files are never used again.
            std::fs::create_dir(folder.join(format!("{number:06}.sst"))).ok();
        }
        let column = database.column(&state_column(Family::Records, self.generation())).unwrap();
        database.db.compact_range_cf(&column, None::<&[u8]>, None::<&[u8]>);
    }
}
