//! Starts a leader's delivery and verification.

use std::sync::Arc;

use peat_gateway_host::delivery_memory::DeliveryMemory;
use peat_gateway_leader::LeaderWork;
use tokio_util::task::AbortOnDropHandle;

use super::{Inventory, gate, journal, metrics, sinks, supervisor, verify};

/// Delivers to every enabled sink until `work.shutdown` is canceled or the cluster rejects this leader's
/// cursors. Returns once all workers have stopped, at most two seconds later. Undelivered events are charged to `memory`.
///
/// Only one call may be active per process, because it unregisters its metrics when it returns.
pub async fn run(
    work: LeaderWork,
    settings: sinks::NodeSettings,
    registry: prometheus::Registry,
    memory: Arc<dyn DeliveryMemory>,
    inventory: Arc<dyn Inventory>,
) {
    let shutdown = work.shutdown.clone();
    let metrics = metrics::Registered::new(registry);
    let journal = Arc::new(journal::ReplicatedJournal::new(work.clone(), memory, inventory));
    let gates = Arc::new(gate::Gates::default());
    let verifying = verify::run(work, Arc::clone(&journal), settings.clone(), Arc::clone(&gates));
    let _verifying = AbortOnDropHandle::new(tokio::spawn(verifying));
    let timing = supervisor::Timing::default();
    Box::pin(supervisor::run(journal, settings, gates, metrics.metrics(), timing, shutdown)).await;
}
