//! API types for pending devices across all formations.

use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::EnrollmentRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ApprovalBody, DenialBody, EnrollmentRequestView};

/// A device's enrollment request, with its formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct InboxEntry {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    #[serde(flatten)]
    pub request: EnrollmentRequestView,
}

/// A batch of enrollment decisions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DecisionsBody {
    /// The approvals and denials to apply; at most 100.
    pub decisions: Vec<DeviceDecision>,
}

/// A decision on one device.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceDecision {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub public_key: String,
    /// Whether to approve or deny the device, with the options for that decision.
    pub decision: ApprovalOrDenial,
}

/// The request body of the `approve` or `deny` endpoint, keyed by the endpoint name.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub enum ApprovalOrDenial {
    Approve(ApprovalBody),
    Deny(DenialBody),
}

/// The outcome of one approval or denial in a batch.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DecisionResult {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub public_key: String,
    /// The HTTP status that the decision would have returned as a separate request.
    pub status: u16,
    /// The error code; null if the decision was applied.
    pub code: Option<String>,
    /// Why the decision failed; null if it was applied.
    pub detail: Option<String>,
}

impl From<(OrgId, AppId, EnrollmentRequest)> for InboxEntry {
    fn from(row: (OrgId, AppId, EnrollmentRequest)) -> Self {
        let (org, app, request) = row;
        Self { org_id: org.to_string(), app_id: app.to_string(), request: request.into() }
    }
}
