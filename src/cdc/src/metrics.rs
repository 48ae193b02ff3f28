//! The `peat_cdc_*` metrics, labeled by organization and sink ID.

use std::sync::Arc;

use peat_gateway_host::metrics::catalog;
use peat_gateway_state::ids::{OrgId, SinkId};
use prometheus::core::Collector;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
    Registry,
};

use super::sinks::FailureClass;

/// All values of the `result` label.
const RESULTS: &[&str] = &["delivered", "transient", "rejected", "down", "gone"];
/// Upper bounds of the latency histogram's buckets.
const LATENCY_BUCKETS_SECONDS: &[f64] =
    &[0.005, 0.01, 0.02, 0.035, 0.05, 0.075, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0, 3600.0];

/// All delivery metrics.
pub(crate) struct Metrics {
    lag_events: IntGaugeVec,
    lag_seconds: GaugeVec,
    cursor: IntGaugeVec,
    in_flight: IntGaugeVec,
    latency: HistogramVec,
    attempts: IntCounterVec,
    delivered: IntCounterVec,
    duplicates: IntCounterVec,
    retries: IntCounterVec,
}

impl Metrics {
    fn new() -> Self {
        Self {
            lag_events: catalog::CDC_LAG_EVENTS.int_gauge_vec(),
            lag_seconds: catalog::CDC_LAG_SECONDS.gauge_vec(),
            cursor: catalog::CDC_CURSOR.int_gauge_vec(),
            in_flight: catalog::CDC_IN_FLIGHT.int_gauge_vec(),
            latency: catalog::CDC_DELIVERY.histogram_vec(LATENCY_BUCKETS_SECONDS),
            attempts: catalog::CDC_ATTEMPTS.int_counter_vec(),
            delivered: catalog::CDC_DELIVERED.int_counter_vec(),
            duplicates: catalog::CDC_DUPLICATES.int_counter_vec(),
            retries: catalog::CDC_RETRIES.int_counter_vec(),
        }
    }

    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        vec![
            Box::new(self.lag_events.clone()),
            Box::new(self.lag_seconds.clone()),
            Box::new(self.cursor.clone()),
            Box::new(self.in_flight.clone()),
            Box::new(self.latency.clone()),
            Box::new(self.attempts.clone()),
            Box::new(self.delivered.clone()),
            Box::new(self.duplicates.clone()),
            Box::new(self.retries.clone()),
        ]
    }

    /// Returns the metrics for one sink. Its time series are removed when the value is dropped.
    pub(crate) fn sink(self: &Arc<Self>, org: &OrgId, sink: &SinkId) -> SinkMetrics {
        let labels = [org.as_str(), sink.as_str()];
        SinkMetrics {
            lag_events: self.lag_events.with_label_values(&labels),
            lag_seconds: self.lag_seconds.with_label_values(&labels),
            cursor: self.cursor.with_label_values(&labels),
            in_flight: self.in_flight.with_label_values(&labels),
            latency: self.latency.with_label_values(&labels),
            delivered: self.delivered.with_label_values(&labels),
            duplicates: self.duplicates.with_label_values(&labels),
            retries: self.retries.with_label_values(&labels),
            all: Arc::clone(self),
            org: org.clone(),
            sink: sink.clone(),
        }
    }
}

/// The metrics of one sink while its worker runs.
pub(crate) struct SinkMetrics {
    /// Events that the sink hasn't acknowledged.
    pub(crate) lag_events: IntGauge,
    /// Age of the oldest unacknowledged event.
    pub(crate) lag_seconds: Gauge,
    /// The sequence up to which the sink has acknowledged everything.
    pub(crate) cursor: IntGauge,
    /// Events in flight.
    pub(crate) in_flight: IntGauge,
    /// Seconds from entering the log to acknowledgment. Excludes redrives and catch-up snapshots.
    pub(crate) latency: Histogram,
    /// Events that the destination has acknowledged.
    pub(crate) delivered: IntCounter,
    /// Events that the destination recognized as duplicates.
    pub(crate) duplicates: IntCounter,
    /// Failed delivery attempts.
    pub(crate) retries: IntCounter,
    all: Arc<Metrics>,
    org: OrgId,
    sink: SinkId,
}

impl SinkMetrics {
    /// Counts an attempt. `None` means that it succeeded.
    pub(crate) fn attempt(&self, failure: Option<FailureClass>) {
        let result = failure.map_or("delivered", FailureClass::as_str);
        let labels = [self.org.as_str(), self.sink.as_str(), result];
        self.all.attempts.with_label_values(&labels).inc();
    }
}

impl Drop for SinkMetrics {
    fn drop(&mut self) {
        let labels = [self.org.as_str(), self.sink.as_str()];
        // Removal fails for labels that were never used, which is harmless.
        let all = &self.all;
        for vector in [&all.lag_events, &all.cursor, &all.in_flight] {
            vector.remove_label_values(&labels).ok();
        }
        self.all.latency.remove_label_values(&labels).ok();
        self.all.lag_seconds.remove_label_values(&labels).ok();
        for vector in [&self.all.delivered, &self.all.duplicates, &self.all.retries] {
            vector.remove_label_values(&labels).ok();
        }
        for result in RESULTS {
            let labels = [self.org.as_str(), self.sink.as_str(), result];
            self.all.attempts.remove_label_values(&labels).ok();
        }
    }
}

/// The registered delivery metrics. They are unregistered on drop, because only the leader delivers.
pub(crate) struct Registered {
    registry: Registry,
    metrics: Arc<Metrics>,
}

impl Registered {
    /// Creates and registers the metrics. If a registration fails, the error is logged and the metric can
    /// still be updated.
    pub(crate) fn new(registry: Registry) -> Self {
        let metrics = Arc::new(Metrics::new());
        for collector in metrics.collectors() {
            if let Err(error) = registry.register(collector) {
                tracing::error!(%error, "failed to register a delivery metric");
            }
        }
        Self { registry, metrics }
    }

    /// Returns the metrics for workers to update.
    pub(crate) fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.metrics)
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        for collector in self.metrics.collectors() {
            if let Err(error) = self.registry.unregister(collector) {
                tracing::error!(%error, "failed to unregister a delivery metric");
            }
        }
    }
}
