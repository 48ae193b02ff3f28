//! API types for enrollments, renewals and requests that are pending approval.

use peat_gateway_api_types::audit::entry::audit_id;
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::Enrolled;
use peat_gateway_control::enrollment::requests::Approval;
use peat_gateway_state::record::EnrollmentRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::certificates::{Rights, TierName, valid_until};

/// Whether the device is enrolled or must retry.
#[derive(Serialize, ToSchema)]
pub(crate) enum Decision {
    /// The device is enrolled, with this tier and these permissions.
    Approved(Rights),
    /// Waiting for an operator's decision, or for a user to approve the device code. Retry later with the
    /// same key.
    Pending,
    /// Like `Pending`, but a device that polls with a device code must add five seconds to its interval.
    SlowDown,
}

/// The response to a device's enrollment request.
#[derive(Serialize, ToSchema)]
pub(crate) struct EnrolledView {
    /// Whether the device is enrolled or must retry.
    pub(crate) decision: Decision,
    /// The `audit_id` of this decision's entry in the organization's audit log: 16 hexadecimal
    /// digits, all zero while a device code is pending.
    pub(crate) audit_id: String,
    /// The certificate in the mesh's wire format, in hexadecimal; null while the request is
    /// pending.
    pub(crate) certificate: Option<String>,
    /// The ID of the mesh that the device was admitted to; null while the request is pending.
    pub(crate) mesh_id: Option<String>,
    /// The public key of the authority that signs the mesh's certificates, in hexadecimal; null
    /// while the request is pending.
    pub(crate) authority_public_key: Option<String>,
    /// The secret that admits the device to the mesh: 64 hexadecimal digits. Absent while the
    /// request is pending, and if the formation's `shares_secret` is false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) formation_secret: Option<String>,
    /// Unix time in ms at which the certificate expires; null if it never does, and while the
    /// request is pending.
    pub(crate) valid_until: Option<u64>,
    /// Like `valid_until`, but 0 means never. Prefer `valid_until`.
    #[schema(deprecated)]
    pub(crate) expires_at: Option<u64>,
    /// Unix time in ms from which the `renew` endpoint, or a repeated enrollment request, renews the
    /// certificate.
    pub(crate) renew_after: Option<u64>,
}

impl EnrolledView {
    pub(crate) fn enrolled(enrolled: Enrolled) -> Self {
        let Enrolled { certificate, mesh_id, authority, formation_secret, renew_after } = enrolled;
        Self {
            decision: Decision::Approved(Rights::of(certificate.tier, certificate.permissions)),
            audit_id: audit_id(certificate.serial),
            certificate: Some(hex::encode(&certificate.encoded)),
            mesh_id: Some(mesh_id),
            authority_public_key: Some(authority.to_string()),
            formation_secret: formation_secret.map(|secret| hex::encode(secret.as_slice())),
            valid_until: valid_until(certificate.expires_at),
            expires_at: Some(certificate.expires_at),
            renew_after,
        }
    }

    pub(crate) fn pending(decision: Decision, audit_index: u64) -> Self {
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
        }
    }
}

/// A device's request to renew its certificate.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RenewBody {
    /// The device's current certificate, in hexadecimal.
    pub(crate) certificate: String,
    /// Unix time in ms at which the device signed the request.
    pub(crate) timestamp_ms: u64,
    /// The device's Ed25519 signature, 128 hexadecimal digits, over the line
    /// `peat-gateway renew {org_id}/{app_id} {timestamp_ms} {node_id}`.
    pub(crate) signature: String,
}

/// An enrollment request that is pending approval or was denied.
#[derive(Serialize, ToSchema)]
pub(crate) struct EnrollmentRequestView {
    /// The device's public key in hexadecimal, which identifies its enrollment request.
    pub(crate) public_key: String,
    /// The node ID that the device requested.
    pub(crate) node_id: String,
    /// The tier that the device requested.
    pub(crate) tier: TierName,
    /// The source address of the request.
    pub(crate) source: String,
    /// Unix time in ms at which the device made the request.
    pub(crate) requested_at: u64,
    /// Unix time in ms at which the request expires.
    pub(crate) forgotten_at: u64,
    /// Why the request was denied; null while it is pending.
    pub(crate) denied: Option<String>,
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
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApprovalBody {
    /// The node ID that the operator saw in the request. If the request's node ID has since changed,
    /// the approval fails with 412.
    pub(crate) node_id: String,
    /// The tier to grant, regardless of the tier that the device requested. Default: `Endpoint`.
    pub(crate) tier: Option<TierName>,
    /// The permissions to grant, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8 (administer).
    #[serde(default)]
    pub(crate) permissions: u32,
    /// The certificate's lifetime in ms; 0 means no expiry. Default: the formation's setting.
    pub(crate) certificate_validity_ms: Option<u64>,
}

impl ApprovalBody {
    pub(crate) fn parse(self) -> Result<Approval, Error> {
        Ok(Approval {
            node_id: self.node_id,
            tier: self.tier.map(Into::into),
            permissions: Rights::on_wire(self.permissions)?,
            validity_ms: self.certificate_validity_ms,
        })
    }
}

/// An operator's denial of a pending device.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DenialBody {
    /// The reason for the denial, which is returned to the device.
    #[serde(default)]
    pub(crate) reason: String,
}
