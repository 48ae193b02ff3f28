//! The JSON of waiting devices over all formations.

use peat_gateway_control::enrollment::inbox::PlacedRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::enrollment::{ApprovalBody, DenialBody, EnrollmentRequestView};

/// A device's request, with its formation.
#[derive(Serialize, ToSchema)]
pub(crate) struct InboxEntry {
    /// The organisation's id.
    pub(crate) org_id: String,
    /// The formation's id.
    pub(crate) app_id: String,
    #[serde(flatten)]
    pub(crate) request: EnrollmentRequestView,
}

/// Decisions on several devices.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DecisionsBody {
    /// The approvals and denials to carry out; at most 100.
    pub(crate) decisions: Vec<DeviceDecision>,
}

/// A decision on one device.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeviceDecision {
    /// The organisation's id.
    pub(crate) org_id: String,
    /// The formation's id.
    pub(crate) app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrolment request.
    pub(crate) public_key: String,
    /// Whether the device is approved or denied, and on which terms.
    pub(crate) decision: ApprovalOrDenial,
}

/// The body of the route `approve` or `deny`, under that name.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ApprovalOrDenial {
    Approve(ApprovalBody),
    Deny(DenialBody),
}

/// The outcome of one approval or denial in a batch.
#[derive(Serialize, ToSchema)]
pub(crate) struct DecisionResult {
    /// The organisation's id.
    pub(crate) org_id: String,
    /// The formation's id.
    pub(crate) app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrolment request.
    pub(crate) public_key: String,
    /// The HTTP status that the decision alone would have got.
    pub(crate) status: u16,
    /// The problem's code; null where the decision was carried out.
    pub(crate) code: Option<String>,
    /// Why the decision failed, in words; null if it was carried out.
    pub(crate) detail: Option<String>,
}

impl From<PlacedRequest> for InboxEntry {
    fn from((org, app, request): PlacedRequest) -> Self {
        Self { org_id: org.to_string(), app_id: app.to_string(), request: request.into() }
    }
}
