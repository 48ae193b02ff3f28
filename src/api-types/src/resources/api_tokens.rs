//! API types for API tokens.

use peat_gateway_control::access::api_tokens::MadeApiToken;
use peat_gateway_state::record::ApiToken;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::grants::{GrantView, StampView};

/// A request to create an API token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApiTokenBody {
    /// The token's name in the audit log; unique in the organization.
    pub(crate) name: String,
    /// The role name, as listed by `GET /access/roles`.
    pub(crate) role: String,
    /// The organization in which the role applies; omit it for a platform role.
    pub(crate) org_id: Option<String>,
    /// Restricts the role to this formation; omit it for the whole organization.
    pub(crate) app_id: Option<String>,
    /// The client networks from which the token is accepted, such as `10.0.0.0/8`. Default: all.
    pub(crate) networks: Option<Vec<String>>,
    /// The token's lifetime in ms, at most 365 days. Default: 90 days.
    pub(crate) valid_for_ms: Option<u64>,
}

/// Options for rotating an API token's secret.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApiTokenRotation {
    /// How long the old secret remains valid, in ms; 0 invalidates it immediately. Default: one hour.
    pub(crate) overlap_ms: Option<u64>,
    /// The new secret's lifetime in ms, at most 365 days. Default: 90 days.
    pub(crate) valid_for_ms: Option<u64>,
}

/// An API token: a credential for a program, with a single role.
#[derive(Serialize, ToSchema)]
pub(crate) struct ApiTokenView {
    /// The token ID, which is not secret.
    pub(crate) api_token_id: String,
    /// The token's name in the audit log.
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) grant: GrantView,
    /// The client networks from which the token is accepted; empty means all.
    pub(crate) networks: Vec<String>,
    /// Unix time in ms at which the token expires.
    pub(crate) expires_at: u64,
    /// Unix time in ms of the last use, to within five minutes; null if the token was never used.
    pub(crate) last_used_at: Option<u64>,
    /// Unix time in ms at which the secret from before the last rotation expires; null if there is
    /// no such secret.
    pub(crate) previous_valid_until: Option<u64>,
    #[serde(flatten)]
    pub(crate) stamp: StampView,
    /// The secret to send as `Authorization: Bearer`. Returned only when the token is created or
    /// rotated, and omitted from the response to a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<String>,
}

impl From<ApiToken> for ApiTokenView {
    fn from(token: ApiToken) -> Self {
        Self {
            api_token_id: token.id.to_string(),
            name: token.name,
            grant: token.grant.into(),
            networks: token.networks,
            expires_at: token.secret.until,
            last_used_at: token.last_used_at,
            previous_valid_until: token.previous.map(|previous| previous.until),
            stamp: token.stamp.into(),
            secret: None,
        }
    }
}

impl From<MadeApiToken> for ApiTokenView {
    fn from((token, secret): MadeApiToken) -> Self {
        Self { secret: secret.map(|secret| secret.text().to_string()), ..token.into() }
    }
}
