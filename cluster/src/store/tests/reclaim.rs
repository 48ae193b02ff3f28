//! The disk space of deleted document rows is reclaimed without further writes.

use std::time::{Duration, Instant};

use peat_gateway_state::Family;
use rocksdb::properties::LIVE_SST_FILES_SIZE;

use super::open;
use crate::store::layout::state_column;

const ROWS: u32 = 5000;
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn deleting_most_document_rows_shrinks_the_sst_files() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    let database = &store.core.database;
    let column = database.column(&state_column(Family::Documents, 0)).unwrap();
    let size = || database.db.property_int_value_cf(&column, LIVE_SST_FILES_SIZE).unwrap().unwrap();
    for row in 0..ROWS {
        database.db.put_cf(&column, row.to_be_bytes(), row.to_le_bytes().repeat(8)).unwrap();
    }
    database.flush_memtables(0, true).unwrap();
    let before = size();
    for row in ROWS / 20..ROWS {
        database.db.delete_cf(&column, row.to_be_bytes()).unwrap();
    }
    database.flush_memtables(0, true).unwrap();
    let started = Instant::now();
    while size() > before / 4 {
        assert!(started.elapsed() < TIMEOUT, "{} of {before} bytes are still in use", size());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
