//! The counters that the health monitors update, and the report for metrics and probes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::health::Alarm;
use crate::node::core::Core;
use crate::store::space::Space;
use crate::store::space::SpaceLevels;
use crate::store::stall::SyncTimes;

/// The counters and gauges that the disk and data checks update.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(super) comparisons: AtomicU64,
    pub(super) compared_index: AtomicU64,
    pub(super) scrubs: AtomicU64,
    pub(super) scrub_failures: AtomicU64,
    pub(super) scrubbed_rows: AtomicU64,
    pub(super) scrubbed_bytes: AtomicU64,
    pub(super) scrub_duration_ms: AtomicU64,
    pub(super) log_bytes: AtomicU64,
    free_bytes: AtomicU64,
    total_bytes: AtomicU64,
    low_bytes: AtomicU64,
    /// Overrides the measured space in tests.
    #[cfg(test)]
    injected_space: std::sync::Mutex<Option<Space>>,
}

/// A node's alarms and the results of its disk, data and clock checks, for metrics and probes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeHealth {
    /// The alarms that are raised on this node.
    pub alarms: Vec<Alarm>,
    /// How long syncs of the write-ahead log took.
    pub syncs: SyncTimes,
    /// How long the in-flight sync has taken so far; `None` if no sync is in flight.
    pub sync_in_flight: Option<Duration>,
    /// Size and free space of the data directory's file system; zeros until first measured.
    pub space: Space,
    /// The levels that apply to that file system.
    pub space_levels: SpaceLevels,
    /// Whether this node is below [`SpaceLevels::trim_bytes`] or, if it leads, any voter is.
    pub needs_space: bool,
    /// Total size of the log entries, in bytes.
    pub log_bytes: u64,
    /// Number of state hash comparisons that confirmed this node's state at an index that another node
    /// also reported.
    pub comparisons: u64,
    /// The latest index at which states were compared and found equal.
    pub compared_index: u64,
    /// Number of scrub passes that read all stored data and found no corruption.
    pub scrubs: u64,
    /// Number of scrub passes that found corruption or failed to read.
    pub scrub_failures: u64,
    /// Rows read by successful scrub passes.
    pub scrubbed_rows: u64,
    /// Bytes read by successful scrub passes.
    pub scrubbed_bytes: u64,
    /// How long the last successful scrub pass took.
    pub scrub_duration: Duration,
    /// How far this node's clock is ahead of the median of the voters' clocks, in ms; `None` until a quorum
    /// has reported its time.
    pub clock_offset_ms: Option<i64>,
}

impl Checks {
    /// Overrides the file system space that this node sees.
    #[cfg(test)]
    pub(crate) fn inject_space(&self, space: Space) {
        *self.injected_space.lock().unwrap() = Some(space);
    }

    #[cfg(test)]
    pub(super) fn injected_space(&self) -> Option<Space> {
        *self.injected_space.lock().unwrap()
    }

    #[cfg(not(test))]
    pub(super) fn injected_space(&self) -> Option<Space> {
        None
    }

    pub(super) fn set_space(&self, space: Space, low_bytes: u64) {
        self.low_bytes.store(low_bytes, Ordering::Relaxed);
        self.free_bytes.store(space.free_bytes, Ordering::Relaxed);
        self.total_bytes.store(space.total_bytes, Ordering::Relaxed);
    }

    pub(crate) fn health(&self, core: &Core) -> NodeHealth {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        NodeHealth {
            alarms: core.health.alarms(),
            syncs: core.store.syncs().times(),
            sync_in_flight: core.store.syncs().in_flight(),
            space: Space {
                free_bytes: count(&self.free_bytes),
                total_bytes: count(&self.total_bytes),
            },
            space_levels: SpaceLevels::above(count(&self.low_bytes), count(&self.total_bytes)),
            needs_space: core.health.needs_space.load(Ordering::Relaxed)
                || core.health.voter_needs_space.load(Ordering::Relaxed),
            log_bytes: count(&self.log_bytes),
            comparisons: count(&self.comparisons),
            compared_index: count(&self.compared_index),
            scrubs: count(&self.scrubs),
            scrub_failures: count(&self.scrub_failures),
            scrubbed_rows: count(&self.scrubbed_rows),
            scrubbed_bytes: count(&self.scrubbed_bytes),
            scrub_duration: Duration::from_millis(count(&self.scrub_duration_ms)),
            clock_offset_ms: core.clocks.offset_ms(),
        }
    }
}
