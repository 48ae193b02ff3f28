//! Metrics for client writes on this node.

use peat_gateway_cluster::{Handle, WriteCounts};
use peat_gateway_host::metrics::catalog;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounterVec, IntGauge, Registry};

/// Reads the node's write counts on every scrape.
#[derive(Clone)]
struct Writes {
    handle: Handle,
    in_flight: IntGauge,
    waiting: IntGauge,
    rejected: IntCounterVec,
}

/// Registers this node's metrics. Each node needs its own registry.
pub(super) fn register(registry: &Registry, handle: &Handle) {
    let writes = Writes {
        handle: handle.clone(),
        in_flight: catalog::WRITES_UNDER_WAY.int_gauge(),
        waiting: catalog::WRITES_WAITING.int_gauge(),
        rejected: catalog::WRITES_REFUSED.int_counter_vec(),
    };
    peat_gateway_host::metrics::register(registry, writes);
    super::process_metrics::register(registry);
}

impl Collector for Writes {
    fn desc(&self) -> Vec<&Desc> {
        [self.in_flight.desc(), self.waiting.desc(), self.rejected.desc()].concat()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let counts = self.handle.write_counts();
        let WriteCounts { in_flight, waiting, rejected_share, rejected_full, rejected_lag } =
            counts;
        self.in_flight.set(i64::try_from(in_flight).unwrap_or(i64::MAX));
        self.waiting.set(i64::try_from(waiting).unwrap_or(i64::MAX));
        for (reason, count) in
            [("share", rejected_share), ("full", rejected_full), ("lag", rejected_lag)]
        {
            // The node's counts are monotonic, so the counter can be advanced by the difference.
            let counter = self.rejected.with_label_values(&[reason]);
            counter.inc_by(count.saturating_sub(counter.get()));
        }
        [self.in_flight.collect(), self.waiting.collect(), self.rejected.collect()].concat()
    }
}
