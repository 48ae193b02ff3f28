//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::sinks::reachability::reaches_destination;

/// Like [`crate::run`], and charges undelivered events to a memory budget.
pub async fn run_within(
    work: peat_gateway_leader::LeaderWork,
    settings: crate::sinks::NodeSettings,
    registry: prometheus::Registry,
    memory: std::sync::Arc<dyn peat_gateway_host::internal::DeliveryMemory>,
) {
    crate::deliver(work, settings, registry, Some(memory)).await;
}
