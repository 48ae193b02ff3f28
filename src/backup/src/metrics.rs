//! The `peat_snapshot_*` metrics for scheduled snapshots.

use peat_gateway_host::metrics::{catalog, register};
use prometheus::{Gauge, IntCounter, IntGauge, Registry};

/// The gauges and counters of scheduled snapshots.
#[derive(Clone)]
pub(super) struct Metrics {
    /// When the newest snapshot was saved.
    pub(super) last_success: IntGauge,
    /// How long the last snapshot took, including read-back verification.
    pub(super) last_duration: Gauge,
    /// The size of the last snapshot.
    pub(super) last_bytes: IntGauge,
    /// Snapshots saved since startup.
    pub(super) saved: IntCounter,
    /// Failed attempts since startup.
    pub(super) failures: IntCounter,
}

impl Metrics {
    /// Creates and registers the metrics. A failed registration is logged, and the metric remains usable.
    pub(super) fn register(registry: &Registry) -> Self {
        Self {
            last_success: register(registry, catalog::SNAPSHOT_LAST_SUCCESS.int_gauge()),
            last_duration: register(registry, catalog::SNAPSHOT_LAST_DURATION.gauge()),
            last_bytes: register(registry, catalog::SNAPSHOT_LAST_BYTES.int_gauge()),
            saved: register(registry, catalog::SNAPSHOT_SAVED.int_counter()),
            failures: register(registry, catalog::SNAPSHOT_FAILURES.int_counter()),
        }
    }
}
