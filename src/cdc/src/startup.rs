//! Starts a leader's delivery and verification.

use std::sync::Arc;

use peat_gateway_host::delivery_memory::DeliveryMemory;
use peat_gateway_leader::LeaderWork;
use tokio_util::task::AbortOnDropHandle;

use super::{gate, journal, metrics, sinks, supervisor, verify};

/// Like [`crate::run`], and charges undelivered events to a memory budget.
pub async fn run_within(
    work: LeaderWork,
    settings: sinks::NodeSettings,
    registry: prometheus::Registry,
    memory: Arc<dyn DeliveryMemory>,
) {
    deliver(work, settings, registry, Some(memory)).await;
}

pub(crate) async fn deliver(
    work: LeaderWork,
    settings: sinks::NodeSettings,
    registry: prometheus::Registry,
    memory: Option<Arc<dyn DeliveryMemory>>,
) {
    let shutdown = work.shutdown.clone();
    let metrics = metrics::Registered::new(registry);
    let journal = Arc::new(journal::ReplicatedJournal::new(work.clone()).within(memory));
    let gates = Arc::new(gate::Gates::default());
    let verifying = verify::run(work, Arc::clone(&journal), settings.clone(), Arc::clone(&gates));
    let _verifying = AbortOnDropHandle::new(tokio::spawn(verifying));
    let timing = supervisor::Timing::default();
    Box::pin(supervisor::run(journal, settings, gates, metrics.metrics(), timing, shutdown)).await;
}
