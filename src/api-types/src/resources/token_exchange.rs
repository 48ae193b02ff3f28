//! API types for the OAuth token exchange and device code grants.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::EnrolledView;

/// A token request, with the device's proof of possession as in the `enroll` endpoint.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ExchangeForm {
    /// The OAuth grant: `urn:ietf:params:oauth:grant-type:token-exchange` or
    /// `urn:ietf:params:oauth:grant-type:device_code`.
    pub grant_type: String,
    /// The provider's token, or a SAML assertion in base64url.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject_token: String,
    /// The type of `subject_token`: `urn:ietf:params:oauth:token-type:` followed by `access_token`,
    /// `id_token`, `jwt` or `saml2`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject_token_type: String,
    /// The type of token to issue; if given, it must be
    /// `urn:peat:params:token-type:mesh-certificate`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub requested_token_type: String,
    /// The formation to enroll in; if given, it must be the path's `{org_id}/{app_id}`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub audience: String,
    /// Rejected if set, because a mesh certificate can't express delegation.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub actor_token: String,
    /// The code from the `device-code` endpoint.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub device_code: String,
    /// The ID of the identity provider that issued the credential. Required if more than one of the
    /// organization's providers could have issued it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub idp_id: String,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub public_key: String,
    /// The node ID that the device requests in the mesh.
    pub node_id: String,
    /// Unix time in ms at which the device signed the request.
    pub timestamp_ms: String,
    /// The device's signature over `peat-gateway enroll {org_id}/{app_id} {timestamp_ms} {node_id}`, in hexadecimal.
    pub signature: String,
}

redacted_debug!(ExchangeForm {
    grant_type,
    subject_token_type,
    requested_token_type,
    audience,
    idp_id,
    public_key,
    node_id,
    timestamp_ms,
});

/// A mesh certificate as an RFC 8693 §2.2.1 token response, with all fields of the `enroll` response.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ExchangedView {
    /// The certificate in the mesh's wire format, in hexadecimal.
    pub access_token: String,
    /// The type of the issued token: always `urn:peat:params:token-type:mesh-certificate`.
    pub issued_token_type: String,
    /// Always `N_A`, because a certificate is not a bearer token.
    pub token_type: String,
    /// Seconds until the certificate expires; omitted if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
    #[serde(flatten)]
    pub enrolled: EnrolledView,
}

/// An OAuth error response (RFC 6749 §5.2).
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OauthError {
    /// The OAuth error code, such as `invalid_request` or `authorization_pending`.
    pub error: String,
    /// What is wrong, and what to do.
    pub error_description: String,
    /// The gateway's own error code, as in problem documents.
    pub code: String,
}

/// A request for a device code.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DeviceEnrollmentForm {
    /// The ID of the provider that issues the code. Required if the organization has more than one OpenID
    /// provider.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub idp_id: String,
}
