//! Defines every metric in one [`catalog`], from which components create their metrics and from which
//! `docs/reference/metrics.md` is generated. The reference therefore includes the metrics that a running node
//! exports only after some event.
//!
//! Series with the label [`ORG`] identify a tenant, and are exported only to callers that may read them.

pub mod catalog;
mod series;

use prometheus::core::{Collector, Desc};
use prometheus::proto::{MetricFamily, MetricType};
use prometheus::{
    Counter, Gauge, GaugeVec, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry,
};

pub use series::Series;

/// The label that names an organization. It is empty for a resource of the platform.
pub const ORG: &str = "org";

/// A metric's name, type and documentation.
///
/// The methods that create a metric panic if the definition has another type, or if it has labels and the metric
/// takes none. Both are programming errors.
#[derive(Clone, Copy, Debug)]
pub struct Definition {
    /// The name in queries.
    pub name: &'static str,
    /// Counter, gauge or histogram.
    pub kind: MetricType,
    /// The label names, in the order in which their values are passed.
    pub labels: &'static [&'static str],
    /// Which nodes export the metric, and when.
    pub reported_by: &'static str,
    /// The help text.
    pub help: &'static str,
}

impl Definition {
    /// Creates an integer gauge without labels.
    pub fn int_gauge(&self) -> IntGauge {
        valid(IntGauge::with_opts(self.unlabeled(MetricType::GAUGE)))
    }

    /// Creates an integer gauge with labels.
    pub fn int_gauge_vec(&self) -> IntGaugeVec {
        valid(IntGaugeVec::new(self.options(MetricType::GAUGE), self.labels))
    }

    /// Creates a floating-point gauge without labels.
    pub fn gauge(&self) -> Gauge {
        valid(Gauge::with_opts(self.unlabeled(MetricType::GAUGE)))
    }

    /// Creates a floating-point gauge with labels.
    pub fn gauge_vec(&self) -> GaugeVec {
        valid(GaugeVec::new(self.options(MetricType::GAUGE), self.labels))
    }

    /// Creates a counter without labels.
    pub fn int_counter(&self) -> IntCounter {
        valid(IntCounter::with_opts(self.unlabeled(MetricType::COUNTER)))
    }

    /// Creates a counter with labels.
    pub fn int_counter_vec(&self) -> IntCounterVec {
        valid(IntCounterVec::new(self.options(MetricType::COUNTER), self.labels))
    }

    /// Creates a histogram whose buckets have these ascending upper bounds.
    pub fn histogram_vec(&self, buckets: &[f64]) -> HistogramVec {
        let options = HistogramOpts::from(self.options(MetricType::HISTOGRAM));
        valid(HistogramVec::new(options.buckets(buckets.to_vec()), self.labels))
    }

    /// Returns the description that a custom [`Collector`] registers.
    pub fn description(&self) -> Desc {
        let labels = self.labels.iter().map(|label| (*label).to_owned()).collect();
        valid(Desc::new(self.name.to_owned(), self.help.to_owned(), labels, Default::default()))
    }

    /// Returns a gauge or counter without labels that has this value, for metrics that are computed per scrape.
    pub fn sample(&self, value: f64) -> Vec<MetricFamily> {
        if self.kind == MetricType::COUNTER {
            let counter = valid(Counter::with_opts(self.unlabeled(MetricType::COUNTER)));
            counter.inc_by(value);
            return counter.collect();
        }
        let gauge = self.gauge();
        gauge.set(value);
        gauge.collect()
    }

    fn options(&self, kind: MetricType) -> Opts {
        assert_eq!(self.kind, kind, "{} is defined with another type", self.name);
        Opts::new(self.name, self.help)
    }

    fn unlabeled(&self, kind: MetricType) -> Opts {
        assert!(self.labels.is_empty(), "{} is defined with labels", self.name);
        self.options(kind)
    }
}

/// Adds a metric to a node's registry, and returns it. A failure is logged, and the metric remains usable.
pub fn register<M: Collector + Clone + 'static>(registry: &Registry, metric: M) -> M {
    if let Err(error) = registry.register(Box::new(metric.clone())) {
        tracing::error!(%error, "failed to register metric; each node needs its own registry");
    }
    metric
}

fn valid<M>(metric: prometheus::Result<M>) -> M {
    metric.expect("the catalog's names and labels are valid")
}
