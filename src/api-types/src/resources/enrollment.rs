//! API types for enrollments, renewals and requests that are pending approval.

use peat_gateway_state::record::EnrollmentRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use super::secrets::redacted_debug;
use crate::audit::entry::audit_id;
use crate::{Rights, TierName};

/// Whether the device is enrolled or must retry.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum Decision {
    /// The device is enrolled, with this tier and these permissions.
    Approved(Rights),
    /// Waiting for an operator's decision, or for a user to approve the device code. Retry later with the
    /// same key.
    Pending,
    /// Like `Pending`, but a device that polls with a device code must add five seconds to its interval.
    SlowDown,
}

/// The response to a device's enrollment request.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct EnrolledView {
    /// Whether the device is enrolled or must retry.
    pub decision: Decision,
    /// The `audit_id` of this decision's entry in the organization's audit log: 16 hexadecimal
    /// digits, all zero while a device code is pending.
    pub audit_id: String,
    /// The certificate in the mesh's wire format, in hexadecimal; null while the request is
    /// pending.
    pub certificate: Option<String>,
    /// The ID of the mesh that the device was admitted to; null while the request is pending.
    pub mesh_id: Option<String>,
    /// The public key of the authority that signs the mesh's certificates, in hexadecimal; null
    /// while the request is pending.
    pub authority_public_key: Option<String>,
    /// The secret that admits the device to the mesh: 64 hexadecimal digits. Absent while the
    /// request is pending, and if the formation's `shares_secret` is false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub formation_secret: Option<String>,
    /// Unix time in ms at which the certificate expires; null if it never does, and while the
    /// request is pending.
    pub valid_until: Option<u64>,
    /// Like `valid_until`, but 0 means never. Prefer `valid_until`.
    #[schema(deprecated)]
    pub expires_at: Option<u64>,
    /// Unix time in ms from which the `renew` endpoint, or a repeated enrollment request, renews the
    /// certificate.
    pub renew_after: Option<u64>,
    /// How the device connects to the gateway in the mesh. Returned only by the `enroll` endpoint, and absent
    /// while the request is pending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<MeshGateway>,
}

/// The gateway as a peer in a formation's mesh. Not secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MeshGateway {
    /// The gateway's endpoint ID: 64 hexadecimal digits.
    pub gateway_id: String,
    /// The app ID with which devices authenticate.
    pub device_app_id: String,
    /// The addresses at which devices reach the gateway, as `host:port`; empty if unknown.
    pub mesh_addresses: Vec<String>,
}

redacted_debug!(EnrolledView {
    decision,
    audit_id,
    certificate,
    mesh_id,
    authority_public_key,
    valid_until,
    expires_at,
    renew_after,
    gateway,
});

impl EnrolledView {
    /// Returns the response to a device that must retry. `audit_index` is the log index of the decision.
    pub fn pending(decision: Decision, audit_index: u64) -> Self {
        Self {
            decision,
            audit_id: audit_id(audit_index),
            certificate: None,
            mesh_id: None,
            authority_public_key: None,
            formation_secret: None,
            valid_until: None,
            expires_at: None,
            renew_after: None,
            gateway: None,
        }
    }
}

/// A device's request to renew its certificate.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewBody {
    /// The device's current certificate, in hexadecimal.
    pub certificate: String,
    /// Unix time in ms at which the device signed the request.
    pub timestamp_ms: u64,
    /// The device's Ed25519 signature, 128 hexadecimal digits, over the line
    /// `peat-gateway renew {org_id}/{app_id} {timestamp_ms} {node_id}`.
    pub signature: String,
}

redacted_debug!(RenewBody { certificate, timestamp_ms });

/// An enrollment request that is pending approval or was denied.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EnrollmentRequestView {
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub public_key: String,
    /// The node ID that the device requested.
    pub node_id: String,
    /// The tier that the device requested.
    pub tier: TierName,
    /// The source address of the request.
    pub source: String,
    /// Unix time in ms at which the device made the request.
    pub requested_at: u64,
    /// Unix time in ms at which the request expires.
    pub forgotten_at: u64,
    /// Why the request was denied; null while it is pending.
    pub denied: Option<String>,
}

impl From<EnrollmentRequest> for EnrollmentRequestView {
    fn from(request: EnrollmentRequest) -> Self {
        Self {
            public_key: request.subject.to_string(),
            node_id: request.node_id.as_str().to_owned(),
            tier: request.tier.into(),
            source: request.source,
            requested_at: request.requested_at,
            forgotten_at: request.forgotten_at,
            denied: request.denied,
        }
    }
}

/// An operator's approval of a pending device, with the tier and permissions to grant.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApprovalBody {
    /// The node ID that the operator saw in the request. If the request's node ID has since changed,
    /// the approval fails with 412.
    pub node_id: String,
    /// The tier to grant, regardless of the tier that the device requested. Default: `Endpoint`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tier: Option<TierName>,
    /// The permissions to grant, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8 (administer).
    #[serde(default, skip_serializing_if = "is_default")]
    pub permissions: u32,
    /// The certificate's lifetime in ms; 0 means no expiry. Default: the formation's setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_validity_ms: Option<u64>,
}

/// An operator's denial of a pending device.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DenialBody {
    /// The reason for the denial, which is returned to the device.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
