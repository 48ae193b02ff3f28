//! API types for enrollment tokens.

use peat_gateway_state::record::EnrollmentToken;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use super::secrets::redacted_debug;
use crate::{Rights, TierName};

/// A new enrollment token.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenBody {
    /// The formation that the token admits devices to.
    pub app_id: String,
    /// A label that helps operators recognize the token; 1 to 256 bytes.
    pub label: String,
    /// The maximum number of devices that can enroll with the token. 0 means unlimited. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_uses: Option<u32>,
    /// Unix time in ms at which the token expires. 0 means never. Default: in seven days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<u64>,
    /// The tier of the certificates issued with the token.
    #[serde(default)]
    pub tier: TierName,
    /// The permissions of the certificates issued with the token, as a sum of 1 (relay), 2 (emergency),
    /// 4 (enroll others) and 8 (administer).
    #[serde(default, skip_serializing_if = "is_default")]
    pub permissions: u32,
    /// The lifetime in ms of the certificates issued with the token. Default: the formation's setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_validity_ms: Option<u64>,
    /// The only node ID that the token enrolls. The device is added to the formation's inventory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
}

/// An enrollment token.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct TokenView {
    /// The token's public ID, which can't be used to enroll.
    pub token_id: String,
    /// The organization that owns the token.
    pub org_id: String,
    /// The formation that the token admits devices to.
    pub app_id: String,
    /// A label that helps operators recognize the token.
    pub label: String,
    /// The maximum number of devices that can enroll with the token; null means unlimited.
    pub max_uses: Option<u32>,
    /// The number of devices that have enrolled with the token.
    pub uses: u32,
    /// Unix time in ms at which the token expires; null if it never does.
    pub expires_at: Option<u64>,
    /// The tier and permissions of the certificates issued with the token.
    #[serde(flatten)]
    pub rights: Rights,
    /// The lifetime in ms of the certificates issued with the token; null means the formation's setting.
    pub certificate_validity_ms: Option<u64>,
    /// Unix time in ms at which the token was created.
    pub created_at: u64,
    /// The principal that created the token.
    pub created_by: String,
    /// Whether the token was revoked.
    pub revoked: bool,
    /// The only node ID that the token enrolls. Omitted if it enrolls any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
    /// The secret that a device uses to enroll. Returned only when the token is created, and omitted
    /// from the response to a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The join string: the secret, together with the formation and the gateway's identity and addresses. It is
    /// all that `mesh-node --join` needs. Returned only with `token`, and omitted if the formation has no known
    /// address or its key is unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<String>,
}

redacted_debug!(TokenView {
    token_id,
    org_id,
    app_id,
    label,
    max_uses,
    uses,
    expires_at,
    rights,
    certificate_validity_ms,
    created_at,
    created_by,
    revoked,
    node_id,
});

impl From<EnrollmentToken> for TokenView {
    fn from(token: EnrollmentToken) -> Self {
        Self {
            token_id: token.token_id.as_str().to_owned(),
            org_id: token.org_id.as_str().to_owned(),
            app_id: token.app_id.as_str().to_owned(),
            label: token.label,
            max_uses: token.max_uses,
            uses: token.uses,
            expires_at: token.expires_at,
            rights: Rights::from_mesh(token.tier, token.permissions),
            certificate_validity_ms: token.certificate_validity_ms,
            created_at: token.created_at,
            created_by: token.created_by,
            revoked: token.revoked,
            node_id: token.node_id.map(|node| node.to_string()),
            token: None,
            join: None,
        }
    }
}
