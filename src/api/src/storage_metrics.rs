//! Metrics for this node's disk, clock and data integrity checks.

use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_cluster::{AlarmKind, NodeHealth};
use peat_gateway_host::metrics::{Definition, catalog, register};
use prometheus::Registry;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Bucket, Histogram, Metric, MetricFamily};

/// A metric without labels, and a function that reads its value.
type Family = (Definition, fn(&NodeHealth) -> f64);

const FAMILIES: &[Family] = &[
    (catalog::STORAGE_FREE, |health| health.space.free_bytes as f64),
    (catalog::STORAGE_TOTAL, |health| health.space.total_bytes as f64),
    (catalog::STORAGE_STALLED, |health| is_raised(health, AlarmKind::DiskStalled.name())),
    (catalog::STORAGE_SYNC_UNDER_WAY, |health| {
        health.sync_in_flight.map_or(0.0, |took| took.as_secs_f64())
    }),
    (catalog::STORAGE_LOG, |health| health.log_bytes as f64),
    (catalog::CONSISTENCY_COMPARISONS, |health| health.comparisons as f64),
    (catalog::CONSISTENCY_COMPARED_INDEX, |health| health.compared_index as f64),
    (catalog::SCRUB_PASSES, |health| health.scrubs as f64),
    (catalog::SCRUB_FAILURES, |health| health.scrub_failures as f64),
    (catalog::SCRUB_ROWS, |health| health.scrubbed_rows as f64),
    (catalog::SCRUB_BYTES, |health| health.scrubbed_bytes as f64),
    (catalog::SCRUB_DURATION, |health| health.scrub_duration.as_secs_f64()),
    (catalog::CLOCK_OFFSET, |health| health.clock_offset_ms.unwrap_or_default() as f64 / 1_000.0),
];

/// A collector that reports the node's health as it was last set.
#[derive(Clone)]
pub(super) struct StorageMetrics {
    health: Arc<RwLock<NodeHealth>>,
    descriptions: Vec<Desc>,
}

impl StorageMetrics {
    /// Creates and registers the metrics.
    pub(super) fn register(registry: &Registry) -> Self {
        let all = FAMILIES
            .iter()
            .map(|(metric, _)| *metric)
            .chain([catalog::ALARM, catalog::STORAGE_SYNC]);
        let descriptions = all.map(|metric| metric.description()).collect();
        register(registry, Self { health: Arc::default(), descriptions })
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
        let mut families: Vec<_> =
            FAMILIES.iter().flat_map(|(metric, read)| metric.sample(read(&health))).collect();
        let alarms = catalog::ALARM.gauge_vec();
        for kind in AlarmKind::ALL {
            let code = kind.name();
            alarms.with_label_values(&[code]).set(is_raised(&health, code));
        }
        families.extend(alarms.collect());
        let mut syncs = MetricFamily::default();
        syncs.set_name(catalog::STORAGE_SYNC.name.to_owned());
        syncs.set_help(catalog::STORAGE_SYNC.help.to_owned());
        syncs.set_field_type(catalog::STORAGE_SYNC.kind);
        syncs.set_metric(vec![histogram(&health)]);
        families.push(syncs);
        families
    }
}

fn is_raised(health: &NodeHealth, code: &str) -> f64 {
    f64::from(u8::from(health.alarms.iter().any(|alarm| alarm.code == code)))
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
