//! The JSON of enrolment tokens.

use peat_gateway_control::Error;
use peat_gateway_control::enrollment::tokens::{MadeToken, NewToken};
use peat_gateway_state::record::EnrollmentToken;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::certificates::{Rights, TierName};

/// A new enrolment token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenBody {
    /// The formation that the token lets devices into.
    pub(crate) app_id: String,
    /// A text by which operators recognise the token; 1 to 256 bytes.
    pub(crate) label: String,
    /// How many devices the token may enrol; any number if left out.
    pub(crate) max_uses: Option<u32>,
    /// Unix time in ms at which the token expires. Left out, null or 0 means never.
    pub(crate) expires_at: Option<u64>,
    /// The tier of the certificates that the token gives.
    #[serde(default = "endpoint")]
    pub(crate) tier: TierName,
    /// The permissions of the certificates that the token gives: 1 relay, 2 emergency, 4 enrol
    /// others, 8 administer, added up.
    #[serde(default)]
    pub(crate) permissions: u32,
    /// The lifetime in ms of the certificates that the token gives. Default: the formation's
    /// setting.
    pub(crate) certificate_validity_ms: Option<u64>,
}

fn endpoint() -> TierName {
    TierName::Endpoint
}

/// An enrolment token.
#[derive(Serialize, ToSchema)]
pub(crate) struct TokenView {
    /// The token's public id, which admits nobody.
    pub(crate) token_id: String,
    /// The organisation that owns the token.
    pub(crate) org_id: String,
    /// The formation that the token admits devices to.
    pub(crate) app_id: String,
    /// A text by which operators recognise the token.
    pub(crate) label: String,
    /// How many devices the token may enrol; null means any number.
    pub(crate) max_uses: Option<u32>,
    /// How many devices the token has enrolled.
    pub(crate) uses: u32,
    /// Unix time in ms from which the token isn't honoured any more; null is never.
    pub(crate) expires_at: Option<u64>,
    /// The tier and permissions of the certificates that the token gives.
    #[serde(flatten)]
    pub(crate) rights: Rights,
    /// The lifetime in ms of the certificates that the token gives; null means the formation's
    /// setting.
    pub(crate) certificate_validity_ms: Option<u64>,
    /// Unix time in ms at which the token was created.
    pub(crate) created_at: u64,
    /// The principal that made the token.
    pub(crate) created_by: String,
    /// Whether the token was revoked.
    pub(crate) revoked: bool,
    /// The secret with which a device enrols. Present only in the answer to the creation, and not
    /// in the answer to a retry.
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
