//! The `peat_cdc_*` metrics, labeled by organization and sink ID.

use std::sync::Arc;

use peat_gateway_state::ids::{OrgId, SinkId};
use prometheus::core::Collector;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry,
};

use super::sinks::FailureClass;

const LABELS: &[&str] = &["org", "sink"];
const RESULT_LABELS: &[&str] = &["org", "sink", "result"];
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
    fn new() -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| IntGaugeVec::new(Opts::new(name, help), LABELS);
        let counter = |name: &str, help: &str| IntCounterVec::new(Opts::new(name, help), LABELS);
        Ok(Self {
            lag_events: gauge(
                "peat_cdc_lag_events",
                "Number of journal events after the sink's watermark, including those it filters out.",
            )?,
            lag_seconds: GaugeVec::new(
                Opts::new("peat_cdc_lag_seconds", "Age of the oldest unacknowledged event."),
                LABELS,
            )?,
            cursor: gauge(
                "peat_cdc_cursor",
                "The sink's watermark, as last submitted for commit.",
            )?,
            in_flight: gauge("peat_cdc_in_flight", "Number of events in flight to the sink.")?,
            latency: HistogramVec::new(
                HistogramOpts::new(
                    "peat_cdc_delivery_seconds",
                    "Time from when an event enters the log until the sink acknowledges it.",
                )
                .buckets(LATENCY_BUCKETS_SECONDS.to_vec()),
                LABELS,
            )?,
            attempts: IntCounterVec::new(
                Opts::new("peat_cdc_attempts_total", "Delivery attempts, by result."),
                RESULT_LABELS,
            )?,
            delivered: counter("peat_cdc_delivered_total", "Events acknowledged by the sink.")?,
            duplicates: counter(
                "peat_cdc_duplicates_total",
                "Events that the sink recognized as duplicates.",
            )?,
            retries: counter("peat_cdc_retries_total", "Failed delivery attempts.")?,
        })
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
    /// Events above the watermark.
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
        let metrics = Arc::new(Metrics::new().expect("the names and labels above are well-formed"));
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
