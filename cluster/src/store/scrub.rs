//! Reads all stored data at a throttled rate, to detect corruption before a request hits it.
//!
//! ```text
//!  a view ──all rows──► checksums by RocksDB ──► sum ──equal?── the hash that `apply` keeps
//!  the SST files ──all blocks, past every cache──► their checksums (`scrub_disk`)
//!  the log ──all records──► their own checksums, no gap
//! ```
//!
//! The view prevents old rows from being deleted for the duration of the pass.

use std::time::{Duration, Instant};

use peat_gateway_state::hash::StateHash;
use peat_gateway_state::{Family, Space};

use super::Store;
use super::error::StoreError;
use peat_gateway_host::causes::chain;

/// Number of bytes read between rate limit checks.
const PACE_BYTES: u64 = 256 << 10;

/// The amount of data that a scrub pass has read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubStats {
    pub rows: u64,
    pub bytes: u64,
    pub log_entries: u64,
    /// The index of the state that was checked.
    pub index: u64,
}

/// Why a scrub pass ended early.
#[derive(Debug)]
pub(crate) enum ScrubFailure {
    /// The stored data is corrupt.
    Corrupt(String),
    /// The disk failed.
    Failed(StoreError),
    /// The pass was canceled.
    Stopped,
}

/// The rate limit and cancellation check of a scrub pass.
pub(crate) struct ScrubThrottle<'p> {
    bytes_per_second: u64,
    stop: &'p (dyn Fn() -> bool + Sync),
    bytes: u64,
    unthrottled_bytes: u64,
    begin: Instant,
}

impl<'p> ScrubThrottle<'p> {
    pub(crate) fn new(bytes_per_second: u64, stop: &'p (dyn Fn() -> bool + Sync)) -> Self {
        let bytes_per_second = bytes_per_second.max(1);
        Self { bytes_per_second, stop, bytes: 0, unthrottled_bytes: 0, begin: Instant::now() }
    }

    /// Counts bytes read, and sleeps to stay within the rate limit.
    pub(super) fn read(&mut self, bytes: u64) -> Result<(), ScrubFailure> {
        self.bytes += bytes;
        self.unthrottled_bytes += bytes;
        if self.unthrottled_bytes < PACE_BYTES {
            return Ok(());
        }
        self.unthrottled_bytes = 0;
        let due = Duration::from_secs_f64(self.bytes as f64 / self.bytes_per_second as f64);
        while let Some(early) = due.checked_sub(self.begin.elapsed()).filter(|d| !d.is_zero()) {
            if (self.stop)() {
                return Err(ScrubFailure::Stopped);
            }
            std::thread::sleep(early.min(Duration::from_millis(100)));
        }
        if (self.stop)() { Err(ScrubFailure::Stopped) } else { Ok(()) }
    }
}

impl Store {
    /// Reads all stored data once. Blocks until the pass is complete.
    pub(crate) fn scrub(
        &self,
        throttle: &mut ScrubThrottle<'_>,
    ) -> Result<ScrubStats, ScrubFailure> {
        let mut done = ScrubStats::default();
        self.scrub_state(throttle, &mut done)?;
        self.scrub_log(throttle, &mut done)?;
        done.bytes = throttle.bytes;
        self.scrub_files(throttle)?;
        Ok(done)
    }

    fn scrub_state(
        &self,
        throttle: &mut ScrubThrottle<'_>,
        done: &mut ScrubStats,
    ) -> Result<(), ScrubFailure> {
        let view = self.view();
        done.index = view.applied_index();
        let mut sums = StateHash::default();
        for family in Family::ALL {
            let mut ended = None;
            let read = view.each_row(family, |key, value| {
                let space = key.first().and_then(|byte| Space::from_byte(*byte));
                let Some(space) = space.filter(|space| space.family() == family) else {
                    let reason = format!("a row of {} is of no key space of it", family.name());
                    return Err(StoreError::Decode { what: "row", reason });
                };
                sums.add(space, &key[1..], value);
                done.rows += 1;
                if let Err(stopped) = throttle.read((key.len() + value.len()) as u64) {
                    ended = Some(stopped);
                    return Err(StoreError::Panicked("nothing; the pass"));
                }
                Ok(())
            });
            if let Some(stopped) = ended {
                return Err(stopped);
            }
            read.map_err(failed)?;
        }
        let kept = view.position().hash.digest();
        let found = sums.digest();
        if kept != found {
            let index = view.applied_index();
            return Err(ScrubFailure::Corrupt(format!(
                "the rows of the state at index {index} give the hash {found}, not {kept} as applied"
            )));
        }
        Ok(())
    }

    fn scrub_log(
        &self,
        throttle: &mut ScrubThrottle<'_>,
        done: &mut ScrubStats,
    ) -> Result<(), ScrubFailure> {
        for segment in self.core.database.log.expected_segments().map_err(failed)? {
            let size = segment.check().map_err(failed)?;
            done.log_entries += size.entries;
            throttle.read(size.bytes)?;
        }
        Ok(())
    }
}

pub(super) fn failed(error: StoreError) -> ScrubFailure {
    let is_corrupt = error.is_corruption() || matches!(error, StoreError::Decode { .. });
    if is_corrupt { ScrubFailure::Corrupt(chain(&error)) } else { ScrubFailure::Failed(error) }
}

#[cfg(test)]
impl Store {
    /// Injects a row into the state without a command. With `updates_hash`, the state hash includes the row.
    pub(crate) fn inject_row(&self, key: &[u8], value: &[u8], updates_hash: bool) {
        use super::layout::{META, key as meta_key, state_column};
        use super::view::full_key;
        // A concurrent batch would publish a position without this row's hash, or lose its own to this one.
        let _apply = self.hold_apply();
        let core = &self.core;
        let mut position = core.view().position().clone();
        let mut batch = rocksdb::WriteBatch::default();
        let column = state_column(Space::Peer.family(), position.generation);
        batch.put_cf(&core.database.column(&column).unwrap(), full_key(Space::Peer, key), value);
        if updates_hash {
            position.hash.add(Space::Peer, key, value);
            let hash = peat_gateway_state::codec::encode(&position.hash);
            batch.put_cf(&core.database.column(META).unwrap(), meta_key::STATE_HASH, hash);
        }
        core.database.write(batch, "plant a row").unwrap();
        core.publish(position).unwrap();
    }
}
