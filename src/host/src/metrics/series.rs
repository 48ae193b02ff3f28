//! Gauges with one series per resource, which must disappear with the resource.

use std::collections::BTreeSet;

use prometheus::{IntGaugeVec, Registry};

use crate::metrics::{Definition, register};

/// A gauge whose set of series is replaced as a whole.
pub struct Series<const LABELS: usize> {
    gauge: IntGaugeVec,
    current: BTreeSet<[String; LABELS]>,
}

impl<const LABELS: usize> Series<LABELS> {
    /// Registers the gauge.
    ///
    /// # Panics
    /// The metric is not a gauge with `LABELS` labels.
    pub fn register(registry: &Registry, metric: &Definition) -> Self {
        assert_eq!(metric.labels.len(), LABELS, "{} has other labels", metric.name);
        Self { gauge: register(registry, metric.int_gauge_vec()), current: BTreeSet::new() }
    }

    /// Sets the new series before removing stale ones, so that no scrape finds the gauge empty.
    pub fn replace(&mut self, series: impl Iterator<Item = ([String; LABELS], u64)>) {
        let mut stale = std::mem::take(&mut self.current);
        for (labels, value) in series {
            self.gauge.with_label_values(&labels).set(value.cast_signed());
            stale.remove(&labels);
            self.current.insert(labels);
        }
        for labels in stale {
            self.gauge.remove_label_values(&labels).ok();
        }
    }
}
