//! An organization's quota usage.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Status;

/// A quota and how much of it is used.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct QuotaUse {
    /// The current usage.
    pub used: u64,
    /// The quota limit.
    pub allowed: u64,
}

/// An organization's quota usage.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// Existing formations, against the quota `max_formations`.
    pub formations: QuotaUse,
    /// Existing sinks, against the quota `max_cdc_sinks`.
    pub sinks: QuotaUse,
    /// Enrollments in the last hour, against the quota `max_enrollments_per_hour`.
    pub enrollments_last_hour: QuotaUse,
    /// The journal's size, against the quota `max_journal_bytes`.
    pub journal_bytes: QuotaUse,
    /// An estimate of how many of those bytes a sink has yet to deliver. The rest is removed when space is needed.
    #[serde(default)]
    pub undelivered_journal_bytes: u64,
    /// The formations that the caller may read.
    pub by_formation: Vec<FormationUsage>,
}

/// A formation's quota usage, and its device and token counts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormationUsage {
    /// The formation's ID.
    pub app_id: String,
    /// Valid certificates, against `max_peers_per_formation`.
    pub certificates: QuotaUse,
    /// Live documents, against `max_documents_per_formation`.
    pub documents: QuotaUse,
    /// The number of devices that are connected to the gateway.
    pub connected: u64,
    /// The number of devices that are pending approval.
    pub waiting: u64,
    /// The number of enrollment tokens, including those that can no longer be used.
    pub tokens: u32,
}

/// A formation's status and size.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormationSummary {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// Whether the gateway observes the formation.
    pub status: Status,
    /// The number of devices that are connected to the gateway.
    pub connected: u64,
    /// The number of documents.
    pub documents: u64,
}
