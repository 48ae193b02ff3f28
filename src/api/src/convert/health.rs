//! Conversions for node health.

use peat_gateway_api_types::{HealthStatus, HealthView};
use peat_gateway_cluster::Alarm;

use super::cluster::alarm_view;

/// Describes a node by its readiness and alarms. The caller adds problems and completeness.
pub(crate) fn health_view(ready: Result<(), String>, alarms: Vec<Alarm>) -> HealthView {
    let status = if ready.is_ok() { HealthStatus::Ok } else { HealthStatus::Degraded };
    let alarms = alarms.into_iter().map(alarm_view).collect();
    let version = env!("CARGO_PKG_VERSION").to_owned();
    HealthView {
        status,
        version,
        reason: ready.err(),
        alarms,
        problems: Vec::new(),
        completeness: None,
    }
}
