//! Ensures that applied rows are in SST files before the entries that produced them are purged.
//!
//! ```text
//!  entry ──► log, synced ──────────────────┬─────────────► purged
//!    └─────► rows: memtables only ──► SST files ───┘ only then
//!                  └─ lost in a crash, along with their applied ID; the entries are reapplied
//! ```
//!
//! A write-ahead log for rows would duplicate the Raft log, so a document change would be written three
//! times. All memtables are flushed to SST files together (`atomic_flush`), so a crash always leaves the
//! state as of some entry. RocksDB flushes automatically when the memtables are full. This module requests a
//! flush when a snapshot is needed and the rows are still only in memory.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::error::StoreError;
use super::flush_stagger::FlushStagger;
use super::steps::step;
use crate::blocking::blocking;

/// How long a snapshot waits for RocksDB to flush automatically. Under load a memtable soon fills, and an
/// early flush would add an SST file to compact. Under light load, this limit bounds the number of entries
/// that are reapplied at startup.
const AUTO_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks of whether the rows are in SST files.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Whether RocksDB is given time to flush rows automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlushMode {
    /// Wait up to [`AUTO_FLUSH_TIMEOUT`] before requesting a flush.
    Deferred,
    /// Request a flush immediately.
    Immediate,
}

/// Decides when applied rows are flushed to SST files.
pub(super) struct Persistence {
    /// Held while the state is flushed to SST files or replaced by a snapshot, so that no flush combines one
    /// generation's rows with another generation's position.
    pub generation: tokio::sync::Mutex<()>,
    pub turns: FlushStagger,
    /// Canceled when the node stops, which makes snapshot builders flush without waiting.
    pub stopping: CancellationToken,
}

impl Persistence {
    pub(super) fn new() -> Self {
        Self {
            generation: Default::default(),
            turns: FlushStagger::new(),
            stopping: Default::default(),
        }
    }
}

/// Waits until the rows of the entries up to `index` are in SST files. The entries must be applied.
pub(super) async fn persisted_up_to(
    core: &Arc<Core>,
    persistence: &Arc<Persistence>,
    index: u64,
    flush_mode: FlushMode,
) -> Result<(), StoreError> {
    let Persistence { generation, stopping, .. } = &**persistence;
    let mut waited = Duration::ZERO;
    while core.database.persisted()? < index {
        if flush_mode == FlushMode::Immediate
            || waited >= AUTO_FLUSH_TIMEOUT
            || stopping.is_cancelled()
        {
            let _guard = generation.lock().await;
            let core = core.clone();
            let persistence = persistence.clone();
            let persisted = blocking(move || persist(&core, &persistence, index));
            return persisted.await.map_err(|_| StoreError::Panicked("the memtable flush task"))?;
        }
        stopping.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await;
        waited += POLL_INTERVAL;
    }
    Ok(())
}

/// Flushes the rows of the entries up to `index`, which must be applied. Blocks.
fn persist(core: &Core, persistence: &Persistence, index: u64) -> Result<(), StoreError> {
    if core.database.persisted()? >= index {
        return Ok(());
    }
    core.database.flush_memtables(core.view().position().generation, true)?;
    persistence.turns.begin();
    step!(RowsPersisted);
    Ok(())
}
