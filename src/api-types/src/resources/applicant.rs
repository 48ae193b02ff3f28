//! API type for a device's enrollment request.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::TierName;

/// A device's enrollment request, with at most one of `token`, `assertion`, `certificate` and
/// `device_code`.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnrollBody {
    /// An enrollment token, or a token issued by the organization's identity provider. An enrollment token
    /// or a JWT can be sent as `Authorization: Bearer` instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// A SAML response or assertion from the organization's identity provider, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assertion: Option<String>,
    /// A PEM client certificate, followed by its intermediates. It can be presented in the TLS handshake instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// A hexadecimal signature, made with the private key of `certificate`, over the line
    /// `peat-gateway vouch {org_id}/{app_id} {public_key} {node_id}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_signature: Option<String>,
    /// A code from the `device-code` endpoint. The response is 202 until a user approves the code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_code: Option<String>,
    /// The ID of the identity provider that issued the credential. Required if more than one of the
    /// organization's providers could have issued it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idp_id: Option<String>,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub public_key: String,
    /// The node ID that the device requests in the mesh, such as its hostname: 1 to 255 bytes.
    pub node_id: String,
    /// The tier that the device requests; shown to the operator if the request needs approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tier: Option<TierName>,
    /// Unix time in ms at which the device signed the request.
    pub timestamp_ms: u64,
    /// The device's Ed25519 signature, 128 hexadecimal digits, over the line
    /// `peat-gateway enroll {org_id}/{app_id} {timestamp_ms} {node_id}`.
    pub signature: String,
}

redacted_debug!(EnrollBody { certificate, idp_id, public_key, node_id, tier, timestamp_ms });
