//! Applied rows are in table files before the log forgets the entries that made them.
//!
//! ```text
//!  entry ──► log, synced ──────────────────┬─────────────► purged
//!    └─────► rows: memtables only ──► table files ─┘ only then
//!                  └─ a crash: gone, with their applied id; the entries are applied again
//! ```
//!
//! A write-ahead log for rows would be the log a second time: a document's change would be written
//! three times. Memtables become table files all at once (`atomic_flush`), so that what a crash
//! leaves is the state after some entry. RocksDB does that by itself when memory is full; this
//! module asks for a flush when a snapshot is wanted and the rows are still in memory only.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::error::StoreError;
use super::steps::step;
use super::turns::Turns;
use crate::blocking::blocking;

/// How long a snapshot waits for RocksDB to flush by itself. Under load a memtable soon fills, and
/// an early flush would add a table file to merge. Under light load this limit bounds the entries
/// that a start applies again.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause between two checks of whether the rows are in table files.
const LOOK_PAUSE: Duration = Duration::from_millis(250);

/// Whether RocksDB is given time to write rows out by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// RocksDB gets up to [`PATIENCE`] before it is asked to flush.
    Patient,
    /// RocksDB is asked to flush without a wait.
    AtOnce,
}

/// Decides when applied rows are written to table files.
pub(super) struct Persistence {
    /// Held while the state is written to table files or gives its place to a snapshot, so that no flush has one
    /// generation's rows with the position of another.
    pub generation: tokio::sync::Mutex<()>,
    pub turns: Turns,
    /// Cancelled when the node stops, which makes snapshot builders flush without waiting.
    pub ending: CancellationToken,
}

impl Persistence {
    pub(super) fn new() -> Self {
        Self { generation: Default::default(), turns: Turns::new(), ending: Default::default() }
    }
}

/// Returns when the rows of the entries up to `index`, which are applied, are in table files.
pub(super) async fn persisted_up_to(
    core: &Arc<Core>,
    persistence: &Arc<Persistence>,
    index: u64,
    pace: Pace,
) -> Result<(), StoreError> {
    let Persistence { generation, ending, .. } = &**persistence;
    let mut waited = Duration::ZERO;
    while core.database.persisted()? < index {
        if pace == Pace::AtOnce || waited >= PATIENCE || ending.is_cancelled() {
            let _guard = generation.lock().await;
            let (core, persistence) = (core.clone(), persistence.clone());
            let persisted = blocking(move || persist(&core, &persistence, index));
            return persisted
                .await
                .map_err(|_| StoreError::Panicked("the writer of table files"))?;
        }
        ending.run_until_cancelled(tokio::time::sleep(LOOK_PAUSE)).await;
        waited += LOOK_PAUSE;
    }
    Ok(())
}

/// Writes out the rows of the entries up to `index`, which are applied. Blocks.
fn persist(core: &Core, persistence: &Persistence, index: u64) -> Result<(), StoreError> {
    if core.database.persisted()? >= index {
        return Ok(());
    }
    core.database.write_out(core.view().position().generation, true)?;
    persistence.turns.begin();
    step!(RowsPersisted);
    Ok(())
}
