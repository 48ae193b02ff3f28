//! Spreads compactions over time, so that they don't take a core from live changes. (ADR 0026)
//!
//! A compaction pauses after each short stretch of work. The pauses shrink as new SST files pile up, and end long before
//! RocksDB would slow writes down. A lower priority or a rate limit couldn't be lifted like that.

use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rocksdb::compaction_filter::{CompactionFilter, Decision};
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

/// How long a compaction works between two pauses.
const STRETCH: Duration = Duration::from_millis(2);
/// The longest pause, in stretches.
const PAUSE_STRETCHES_MAX: u64 = 6;
/// Number of rows between two readings of the clock.
const ROWS_PER_READING: u32 = 64;
const NAME: &CStr = c"pace";

/// How long a database's compactions pause. At first, they don't. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct CompactionPace(Arc<State>);

#[derive(Default)]
struct State {
    pause_stretches: AtomicU32,
    is_awaited: AtomicBool,
}

impl CompactionPace {
    /// Sets the pauses from the number of SST files that may still pile up before compactions are urgent.
    pub(super) fn set(&self, spare_files: u64) {
        self.0
            .pause_stretches
            .store(spare_files.min(PAUSE_STRETCHES_MAX) as u32, Ordering::Relaxed);
    }

    /// Runs `work`, which waits for compactions, and ends the pauses meanwhile.
    pub(super) fn without_pauses<T>(&self, work: impl FnOnce() -> T) -> T {
        self.0.is_awaited.store(true, Ordering::Relaxed);
        let result = work();
        self.0.is_awaited.store(false, Ordering::Relaxed);
        result
    }

    pub(super) fn pause(&self) -> Duration {
        if self.0.is_awaited.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        STRETCH * self.0.pause_stretches.load(Ordering::Relaxed)
    }
}

impl CompactionFilterFactory for CompactionPace {
    type Filter = Pauses;

    fn create(&mut self, _: CompactionFilterContext) -> Pauses {
        Pauses { pace: self.clone(), rows: 0, resumed_at: Instant::now() }
    }

    fn name(&self) -> &CStr {
        NAME
    }
}

/// A filter that keeps every row. It is the only code that RocksDB calls throughout a compaction, on that compaction's thread.
pub(super) struct Pauses {
    pace: CompactionPace,
    rows: u32,
    resumed_at: Instant,
}

impl CompactionFilter for Pauses {
    fn filter(&mut self, _level: u32, _key: &[u8], _value: &[u8]) -> Decision {
        self.rows = (self.rows + 1) % ROWS_PER_READING;
        if self.rows == 0 && self.resumed_at.elapsed() >= STRETCH {
            std::thread::sleep(self.pace.pause());
            self.resumed_at = Instant::now();
        }
        Decision::Keep
    }

    fn name(&self) -> &CStr {
        NAME
    }
}
