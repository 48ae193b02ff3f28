//! Conversions for enrollment decisions.

use peat_gateway_api_types::audit::entry::audit_id;
use peat_gateway_api_types::{
    ApprovalBody, Decision, EnrolledView, Rights, certificate_valid_until,
};
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::Enrolled;
use peat_gateway_control::enrollment::requests::Approval;

use super::certificates::mesh_permissions;

/// Returns the response to a device that was admitted.
pub(crate) fn enrolled_view(enrolled: Enrolled) -> EnrolledView {
    let Enrolled { certificate, mesh_id, authority, formation_secret, renew_after } = enrolled;
    EnrolledView {
        decision: Decision::Approved(Rights::from_mesh(certificate.tier, certificate.permissions)),
        audit_id: audit_id(certificate.serial),
        certificate: Some(hex::encode(&certificate.encoded)),
        mesh_id: Some(mesh_id),
        authority_public_key: Some(authority.to_string()),
        formation_secret: formation_secret.map(|secret| hex::encode(secret.as_slice())),
        valid_until: certificate_valid_until(certificate.expires_at),
        expires_at: Some(certificate.expires_at),
        renew_after,
        gateway: None,
    }
}

/// Validates an operator's approval of a device.
pub(crate) fn approval(body: ApprovalBody) -> Result<Approval, Error> {
    Ok(Approval {
        node_id: body.node_id,
        tier: body.tier.map(Into::into),
        permissions: mesh_permissions(body.permissions)?,
        validity_ms: body.certificate_validity_ms,
    })
}
