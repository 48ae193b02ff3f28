//! API types for API tokens.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{GrantView, StampView};

/// A request to create an API token.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiTokenBody {
    /// The token's name in the audit log; unique in the organization.
    pub name: String,
    /// The role name, as listed by `GET /access/roles`.
    #[schema(schema_with = crate::known_words::role)]
    pub role: String,
    /// The organization in which the role applies; omit it for a platform role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Restricts the role to this formation; omit it for the whole organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// The client networks from which the token is accepted, such as `10.0.0.0/8`. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub networks: Option<Vec<String>>,
    /// The token's lifetime in ms, at most 365 days. Default: 90 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_for_ms: Option<u64>,
}

/// Options for rotating an API token's secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiTokenRotation {
    /// How long the old secret remains valid, in ms; 0 invalidates it immediately. Default: one hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlap_ms: Option<u64>,
    /// The new secret's lifetime in ms, at most 365 days. Default: 90 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_for_ms: Option<u64>,
}

/// An API token: a credential for a program, with a single role.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ApiTokenView {
    /// The token ID, which is not secret.
    pub api_token_id: String,
    /// The token's name in the audit log.
    pub name: String,
    #[serde(flatten)]
    pub grant: GrantView,
    /// The client networks from which the token is accepted; empty means all.
    pub networks: Vec<String>,
    /// Unix time in ms at which the token expires.
    pub expires_at: u64,
    /// Unix time in ms of the last use, to within five minutes; null if the token was never used.
    pub last_used_at: Option<u64>,
    /// Unix time in ms at which the secret from before the last rotation expires; null if there is
    /// no such secret.
    pub previous_valid_until: Option<u64>,
    /// Why the token is suspended, if a person created it and their access no longer covers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspended: Option<String>,
    /// Unix time in ms at which the token is suspended unless its creator signs in again before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspends_at: Option<u64>,
    #[serde(flatten)]
    pub stamp: StampView,
    /// The secret to send as `Authorization: Bearer`. Returned only when the token is created or
    /// rotated, and omitted from the response to a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

redacted_debug!(ApiTokenView {
    api_token_id,
    name,
    grant,
    networks,
    expires_at,
    last_used_at,
    previous_valid_until,
    suspended,
    suspends_at,
    stamp,
});
