//! API types for node health.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{AlarmView, CompletenessStatus};

/// The health of the responding node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HealthView {
    /// Whether the node is healthy or degraded.
    pub status: HealthStatus,
    /// The version of the gateway.
    pub version: String,
    /// Why the node isn't ready; absent if it is ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The node's active alarms. A node with alarms may still be ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<AlarmView>,
    /// Problems that don't prevent the node from serving requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The worst completeness status of any active formation. Only in `/health`, and absent if
    /// there is no active formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completeness: Option<CompletenessStatus>,
    /// True if the node isn't ready because it has no contact with a leader; absent otherwise. Only in `/health`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaderless: bool,
}

/// Whether the node is healthy or degraded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum HealthStatus {
    /// The node is healthy.
    Ok,
    /// The node is not ready or has a problem.
    Degraded,
}
