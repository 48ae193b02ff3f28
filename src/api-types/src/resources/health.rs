//! API types for node health.

use peat_gateway_cluster::Alarm;
use peat_gateway_control::completeness::CompletenessStatus;
use serde::Serialize;
use utoipa::ToSchema;

use super::cluster::AlarmView;

/// The health of the responding node.
#[derive(Serialize, ToSchema)]
pub(crate) struct HealthView {
    /// Whether the node is healthy or degraded.
    pub(crate) status: HealthStatus,
    /// The version of the gateway.
    pub(crate) version: &'static str,
    /// Why the node isn't ready; absent if it is ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The node's active alarms. A node with alarms may still be ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) alarms: Vec<AlarmView>,
    /// Problems that don't prevent the node from serving requests.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) problems: Vec<String>,
    /// The worst completeness status of any active formation. Only in `/health`, and absent if
    /// there is no active formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) completeness: Option<CompletenessStatus>,
}

/// Whether the node is healthy or degraded.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum HealthStatus {
    /// The node is healthy.
    Ok,
    /// The node is not ready or has a problem.
    Degraded,
}

impl HealthView {
    pub(crate) fn of(ready: Result<(), String>, alarms: Vec<Alarm>) -> Self {
        let status = if ready.is_ok() { HealthStatus::Ok } else { HealthStatus::Degraded };
        let alarms = alarms.into_iter().map(AlarmView::from).collect();
        let version = env!("CARGO_PKG_VERSION");
        Self {
            status,
            version,
            reason: ready.err(),
            alarms,
            problems: Vec::new(),
            completeness: None,
        }
    }
}
