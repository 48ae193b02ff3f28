//! API types for enrollment tokens.

use peat_gateway_control::Error;
use peat_gateway_control::enrollment::tokens::{MadeToken, NewToken};
use peat_gateway_state::record::EnrollmentToken;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::certificates::{Rights, TierName};

/// A new enrollment token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenBody {
    /// The formation that the token admits devices to.
    pub(crate) app_id: String,
    /// A label that helps operators recognize the token; 1 to 256 bytes.
    pub(crate) label: String,
    /// The maximum number of devices that can enroll with the token. Default: unlimited.
    pub(crate) max_uses: Option<u32>,
    /// Unix time in ms at which the token expires. If omitted, null or 0, the token never expires.
    pub(crate) expires_at: Option<u64>,
    /// The tier of the certificates issued with the token.
    #[serde(default = "endpoint")]
    pub(crate) tier: TierName,
    /// The permissions of the certificates issued with the token, as a sum of 1 (relay), 2 (emergency),
    /// 4 (enroll others) and 8 (administer).
    #[serde(default)]
    pub(crate) permissions: u32,
    /// The lifetime in ms of the certificates issued with the token. Default: the formation's setting.
    pub(crate) certificate_validity_ms: Option<u64>,
}

fn endpoint() -> TierName {
    TierName::Endpoint
}

/// An enrollment token.
#[derive(Serialize, ToSchema)]
pub(crate) struct TokenView {
    /// The token's public ID, which can't be used to enroll.
    pub(crate) token_id: String,
    /// The organization that owns the token.
    pub(crate) org_id: String,
    /// The formation that the token admits devices to.
    pub(crate) app_id: String,
    /// A label that helps operators recognize the token.
    pub(crate) label: String,
    /// The maximum number of devices that can enroll with the token; null means unlimited.
    pub(crate) max_uses: Option<u32>,
    /// The number of devices that have enrolled with the token.
    pub(crate) uses: u32,
    /// Unix time in ms at which the token expires; null if it never does.
    pub(crate) expires_at: Option<u64>,
    /// The tier and permissions of the certificates issued with the token.
    #[serde(flatten)]
    pub(crate) rights: Rights,
    /// The lifetime in ms of the certificates issued with the token; null means the formation's setting.
    pub(crate) certificate_validity_ms: Option<u64>,
    /// Unix time in ms at which the token was created.
    pub(crate) created_at: u64,
    /// The principal that created the token.
    pub(crate) created_by: String,
    /// Whether the token was revoked.
    pub(crate) revoked: bool,
    /// The secret that a device uses to enroll. Returned only when the token is created, and omitted
    /// from the response to a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<String>,
}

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
            rights: Rights::of(token.tier, token.permissions),
            certificate_validity_ms: token.certificate_validity_ms,
            created_at: token.created_at,
            created_by: token.created_by,
            revoked: token.revoked,
            token: None,
        }
    }
}

impl From<MadeToken> for TokenView {
    fn from(MadeToken { token, secret }: MadeToken) -> Self {
        Self { token: secret.map(|secret| secret.as_str().to_owned()), ..Self::from(token) }
    }
}

impl TokenBody {
    pub(crate) fn parse(self) -> Result<NewToken, Error> {
        Ok(NewToken {
            app_id: self.app_id,
            label: self.label,
            max_uses: self.max_uses,
            // 0 means never, as in certificates, from which a caller may have copied the value.
            expires_at: self.expires_at.filter(|end| *end != 0),
            tier: self.tier.into(),
            permissions: Rights::on_wire(self.permissions)?,
            certificate_validity_ms: self.certificate_validity_ms,
        })
    }
}
