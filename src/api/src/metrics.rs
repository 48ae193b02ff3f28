//! Metrics for HTTP requests and for this node's cluster status.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use peat_gateway_cluster::{NodeHealth, NodeStatus, Role};
use peat_gateway_host::metrics::{ORG, catalog, register};
use prometheus::{Encoder, HistogramVec, IntCounterVec, IntGauge, Registry, TextEncoder};

use super::metric_totals::totals;
use super::storage_metrics::StorageMetrics;

/// Upper bounds of the duration histogram buckets, in seconds.
const DURATION_BUCKETS_SECONDS: &[f64] =
    &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 30.0];

/// What a scrape's result depends on, besides the node.
#[derive(Clone, Copy)]
pub(super) struct Scraper {
    /// Whether series with an organization label are included.
    pub(super) sees_organizations: bool,
    /// Unix time in ms from which the scraper's credential is rejected, if there is one.
    pub(super) expires_at: Option<u64>,
}

/// The API's metrics.
pub(super) struct Metrics {
    registry: Registry,
    requests: IntCounterVec,
    durations: HistogramVec,
    applied_index: IntGauge,
    last_log_index: IntGauge,
    term: IntGauge,
    is_leader: IntGauge,
    is_ready: IntGauge,
    version: IntGauge,
    storage: StorageMetrics,
}

impl Metrics {
    /// Creates and registers the metrics.
    pub(super) fn register(registry: &Registry) -> Self {
        let durations = catalog::HTTP_REQUEST_DURATION.histogram_vec(DURATION_BUCKETS_SECONDS);
        Self {
            registry: registry.clone(),
            requests: register(registry, catalog::HTTP_REQUESTS.int_counter_vec()),
            durations: register(registry, durations),
            applied_index: register(registry, catalog::CLUSTER_APPLIED_INDEX.int_gauge()),
            last_log_index: register(registry, catalog::CLUSTER_LAST_LOG_INDEX.int_gauge()),
            term: register(registry, catalog::CLUSTER_TERM.int_gauge()),
            is_leader: register(registry, catalog::CLUSTER_IS_LEADER.int_gauge()),
            is_ready: register(registry, catalog::CLUSTER_IS_READY.int_gauge()),
            version: register(registry, catalog::CLUSTER_VERSION.int_gauge()),
            storage: StorageMetrics::register(registry),
        }
    }

    /// Records a completed request. `route` is a path template, so that clients can't create arbitrary series.
    pub(super) fn observe(&self, route: &str, method: &Method, status: StatusCode, took: Duration) {
        let method = method_label(method);
        self.requests.with_label_values(&[route, method, status.as_str()]).inc();
        self.durations.with_label_values(&[route, method]).observe(took.as_secs_f64());
    }

    /// Returns the registry's metrics and the node's current status in the Prometheus text format.
    ///
    /// # Errors
    /// A metric in the registry can't be encoded.
    pub(super) fn render(
        &self,
        node: &NodeStatus,
        health: &NodeHealth,
        version: u16,
        ready: bool,
        scraper: Scraper,
    ) -> Result<Vec<u8>, prometheus::Error> {
        let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.applied_index.set(number(node.applied_index));
        self.last_log_index.set(number(node.last_log_index));
        self.term.set(number(node.term));
        self.is_leader.set(i64::from(node.role == Role::Leader));
        self.is_ready.set(i64::from(ready));
        self.version.set(i64::from(version));
        self.storage.set(health);
        let mut families = self.registry.gather();
        families.extend(totals(&families));
        if let Some(at) = scraper.expires_at {
            families.extend(catalog::SCRAPE_TOKEN_EXPIRY.sample((at / 1000) as f64));
        }
        if !scraper.sees_organizations {
            for family in &mut families {
                family
                    .mut_metric()
                    .retain(|metric| metric.get_label().iter().all(|label| label.name() != ORG));
            }
            families.retain(|family| !family.get_metric().is_empty());
        }
        let mut text = Vec::new();
        TextEncoder::new().encode(&families, &mut text)?;
        Ok(text)
    }
}

/// Returns the name of a known method, or "other" for any other method that a client sends.
pub(super) fn method_label(method: &Method) -> &str {
    match *method {
        Method::GET
        | Method::HEAD
        | Method::POST
        | Method::PUT
        | Method::PATCH
        | Method::DELETE => method.as_str(),
        _ => "other",
    }
}
