//! Counts the certificates that expire soon, for the metrics.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_cluster::Handle;
use peat_gateway_state::query;
use prometheus::{IntGauge, Registry};

/// Certificates that expire within this time are counted.
const WARNING_PERIOD: Duration = Duration::from_secs(7 * 24 * 3600);
/// How often expiring certificates are counted.
const INTERVAL: Duration = Duration::from_secs(60);

/// Counts expiring certificates in this node's applied state, until dropped.
pub(super) async fn watch(registry: &Registry, handle: Handle) {
    let gauge = IntGauge::new(
        "peat_certificates_expiring",
        "Valid certificates of all formations that expire within 7 days",
    )
    .expect("the name is a valid metric name");
    if let Err(error) = registry.register(Box::new(gauge.clone())) {
        tracing::error!(%error, "failed to register metric; each node needs its own registry");
    }
    loop {
        let handle = handle.clone();
        let counted = tokio::task::spawn_blocking(move || {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            query::count_expiring(&handle.local_view(), ms(now), ms(now + WARNING_PERIOD))
        });
        match counted.await {
            Ok(Ok(count)) => gauge.set(i64::try_from(count).unwrap_or(i64::MAX)),
            Ok(Err(error)) => tracing::warn!(%error, "failed to count expiring certificates"),
            // The runtime is shutting down.
            Err(_) => return,
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
