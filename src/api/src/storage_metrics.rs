//! Metrics for this node's disk, clock and data integrity checks.

use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_cluster::{AlarmCode, NodeHealth};
use prometheus::Registry;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{
    Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType,
};

/// A metric family without labels: its name, help text, type, and a function that reads its value.
type Family = (&'static str, &'static str, MetricType, fn(&NodeHealth) -> f64);

const FAMILIES: &[Family] = &[
    ("peat_storage_free_bytes", "Free bytes in the data directory", MetricType::GAUGE, |health| {
        health.space.free_bytes as f64
    }),
    (
        "peat_storage_total_bytes",
        "Size of the data directory's file system",
        MetricType::GAUGE,
        |health| health.space.total_bytes as f64,
    ),
    ("peat_storage_stalled", "1 while a disk sync is stalled", MetricType::GAUGE, |health| {
        let stalled = AlarmCode::DiskStalled.name();
        f64::from(u8::from(health.alarms.iter().any(|alarm| alarm.code == stalled)))
    }),
    (
        "peat_storage_sync_under_way_seconds",
        "Elapsed time of the in-flight disk sync",
        MetricType::GAUGE,
        |health| health.sync_under_way.map_or(0.0, |took| took.as_secs_f64()),
    ),
    ("peat_storage_log_bytes", "Size of the log entries in bytes", MetricType::GAUGE, |health| {
        health.log_bytes as f64
    }),
    (
        "peat_consistency_comparisons_total",
        "State comparisons with other nodes that matched",
        MetricType::COUNTER,
        |health| health.comparisons as f64,
    ),
    (
        "peat_consistency_compared_index",
        "Latest log index at which a state comparison matched",
        MetricType::GAUGE,
        |health| health.compared_index as f64,
    ),
    (
        "peat_scrub_passes_total",
        "Scrub passes over all stored data that found no errors",
        MetricType::COUNTER,
        |health| health.scrubs as f64,
    ),
    (
        "peat_scrub_failures_total",
        "Scrub passes that found corruption or failed to read data",
        MetricType::COUNTER,
        |health| health.scrub_failures as f64,
    ),
    ("peat_scrub_rows_total", "Rows read by scrub passes", MetricType::COUNTER, |health| {
        health.scrubbed_rows as f64
    }),
    ("peat_scrub_bytes_total", "Bytes read by scrub passes", MetricType::COUNTER, |health| {
        health.scrubbed_bytes as f64
    }),
    ("peat_scrub_duration_seconds", "Duration of the last scrub", MetricType::GAUGE, |health| {
        health.scrub_duration.as_secs_f64()
    }),
    (
        "peat_clock_offset_seconds",
        "How far this node's clock is ahead of the median of the voters' clocks",
        MetricType::GAUGE,
        |health| health.clock_offset_ms.unwrap_or_default() as f64 / 1_000.0,
    ),
];
const ALARM: (&str, &str) = ("peat_alarm", "1 while the alarm is active on this node");
const SYNC: (&str, &str) =
    ("peat_storage_sync_seconds", "Duration of syncs of the write-ahead log to disk");

/// A collector that reports the node's health as it was last set.
#[derive(Clone)]
pub(super) struct StorageMetrics {
    health: Arc<RwLock<NodeHealth>>,
    descriptions: Vec<Desc>,
}

impl StorageMetrics {
    /// Creates and registers the metrics.
    pub(super) fn register(registry: &Registry) -> Self {
        let describe = |name: &str, help: &str, label: Option<&str>| {
            let labels = label.map(str::to_owned).into_iter().collect();
            Desc::new(name.to_owned(), help.to_owned(), labels, Default::default())
                .expect("the name is a valid metric name")
        };
        let mut descriptions: Vec<Desc> =
            FAMILIES.iter().map(|(name, help, ..)| describe(name, help, None)).collect();
        descriptions.push(describe(ALARM.0, ALARM.1, Some("code")));
        descriptions.push(describe(SYNC.0, SYNC.1, None));
        let metrics = Self { health: Arc::default(), descriptions };
        if let Err(error) = registry.register(Box::new(metrics.clone())) {
            tracing::error!(%error, "failed to register metrics; each node needs its own registry");
        }
        metrics
    }

    /// Sets the health that subsequent collections report.
    pub(super) fn set(&self, health: &NodeHealth) {
        *self.health.write().unwrap_or_else(PoisonError::into_inner) = health.clone();
    }
}

impl Collector for StorageMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let health = self.health.read().unwrap_or_else(PoisonError::into_inner);
        let mut families: Vec<_> = FAMILIES
            .iter()
            .map(|(name, help, kind, read)| {
                family(name, help, *kind, vec![number(*kind, read(&health))])
            })
            .collect();
        let alarms = AlarmCode::ALL.iter().map(|code| {
            let raised = health.alarms.iter().any(|alarm| alarm.code == code.name());
            let mut metric = number(MetricType::GAUGE, f64::from(u8::from(raised)));
            let mut label = LabelPair::default();
            label.set_name("code".to_owned());
            label.set_value(code.name().to_owned());
            metric.set_label(vec![label]);
            metric
        });
        families.push(family(ALARM.0, ALARM.1, MetricType::GAUGE, alarms.collect()));
        families.push(family(SYNC.0, SYNC.1, MetricType::HISTOGRAM, vec![histogram(&health)]));
        families
    }
}

fn family(name: &str, help: &str, kind: MetricType, metrics: Vec<Metric>) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_help(help.to_owned());
    family.set_field_type(kind);
    family.set_metric(metrics);
    family
}

fn number(kind: MetricType, value: f64) -> Metric {
    if kind == MetricType::COUNTER {
        let mut counter = Counter::default();
        counter.set_value(value);
        let mut metric = Metric::default();
        metric.set_counter(counter);
        return metric;
    }
    let mut gauge = Gauge::default();
    gauge.set_value(value);
    Metric::from_gauge(gauge)
}

fn histogram(health: &NodeHealth) -> Metric {
    let mut histogram = Histogram::default();
    let buckets = health.syncs.buckets.iter().map(|(bound, count)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(*bound);
        bucket.set_cumulative_count(*count);
        bucket
    });
    histogram.set_bucket(buckets.collect());
    histogram.set_sample_count(health.syncs.buckets.last().map_or(0, |(_, count)| *count));
    histogram.set_sample_sum(health.syncs.sum_seconds);
    let mut metric = Metric::default();
    metric.set_histogram(histogram);
    metric
}

#[cfg(test)]
mod tests {
    use peat_gateway_cluster::Alarm;

    use super::*;
    use prometheus::{Encoder, TextEncoder};

    #[test]
    fn alarms_and_syncs_are_exported_as_last_set() {
        let registry = Registry::new();
        let metrics = StorageMetrics::register(&registry);
        let mut health =
            NodeHealth { log_bytes: 7, clock_offset_ms: Some(-1_500), ..NodeHealth::default() };
        health.alarms.push(Alarm { code: "no_space".into(), detail: "full".into() });
        health.syncs.buckets = vec![(0.5, 1), (f64::INFINITY, 2)];
        metrics.set(&health);
        let mut text = Vec::new();
        TextEncoder::new().encode(&registry.gather(), &mut text).unwrap();
        let text = String::from_utf8(text).unwrap();
        for line in [
            "peat_alarm{code=\"no_space\"} 1",
            "peat_alarm{code=\"damaged\"} 0",
            "peat_storage_log_bytes 7",
            "peat_clock_offset_seconds -1.5",
            "peat_storage_sync_seconds_bucket{le=\"0.5\"} 1",
            "peat_storage_sync_seconds_count 2",
            "# TYPE peat_scrub_passes_total counter",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
    }
}
