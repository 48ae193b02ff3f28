//! API types for pending devices across all formations.

use peat_gateway_control::enrollment::inbox::PlacedRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::enrollment::{ApprovalBody, DenialBody, EnrollmentRequestView};

/// A device's enrollment request, with its formation.
#[derive(Serialize, ToSchema)]
pub(crate) struct InboxEntry {
    /// The organization's ID.
    pub(crate) org_id: String,
    /// The formation's ID.
    pub(crate) app_id: String,
    #[serde(flatten)]
    pub(crate) request: EnrollmentRequestView,
}

/// A batch of enrollment decisions.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DecisionsBody {
    /// The approvals and denials to apply; at most 100.
    pub(crate) decisions: Vec<DeviceDecision>,
}

/// A decision on one device.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeviceDecision {
    /// The organization's ID.
    pub(crate) org_id: String,
    /// The formation's ID.
    pub(crate) app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub(crate) public_key: String,
    /// Whether to approve or deny the device, with the options for that decision.
    pub(crate) decision: ApprovalOrDenial,
}

/// The request body of the `approve` or `deny` endpoint, keyed by the endpoint name.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ApprovalOrDenial {
    Approve(ApprovalBody),
    Deny(DenialBody),
}

/// The outcome of one approval or denial in a batch.
#[derive(Serialize, ToSchema)]
pub(crate) struct DecisionResult {
    /// The organization's ID.
    pub(crate) org_id: String,
    /// The formation's ID.
    pub(crate) app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub(crate) public_key: String,
    /// The HTTP status that the decision would have returned as a separate request.
    pub(crate) status: u16,
    /// The error code; null if the decision was applied.
    pub(crate) code: Option<String>,
    /// Why the decision failed; null if it was applied.
    pub(crate) detail: Option<String>,
}

impl From<PlacedRequest> for InboxEntry {
    fn from((org, app, request): PlacedRequest) -> Self {
        Self { org_id: org.to_string(), app_id: app.to_string(), request: request.into() }
    }
}
