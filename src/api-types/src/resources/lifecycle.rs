//! API types for offboarding people and for a provider's SCIM endpoint.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;

/// A request to offboard a person.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OffboardingBody {
    /// The provider that the person signs in with: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    /// The person's name as in role bindings, or `sub:` followed by the subject.
    pub name: String,
}

/// What an offboarding revoked.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OffboardingView {
    /// Number of sessions.
    pub sessions: u32,
    /// Number of API tokens that the person had created or rotated.
    pub api_tokens: u32,
    /// Number of unused approvals that the person had requested or granted.
    pub approvals: u32,
    /// Number of usable enrollment tokens that the person had created. Null until an upgrade is finished: they then remain.
    pub revoked_enrollment_tokens: Option<u32>,
    /// Number of roles that were bound to the person rather than to a group. Null until an upgrade is finished: they then remain.
    pub role_bindings: Option<u32>,
}

/// Options for a new SCIM token.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScimTokenBody {
    /// The token's lifetime in ms, at most 365 days. Default: 365 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_for_ms: Option<u64>,
}

/// A provider's SCIM endpoint.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct ScimView {
    /// Whether the provider has a SCIM token and a directory.
    pub enabled: bool,
    /// The base URL to enter at the provider.
    pub url: String,
    /// Unix time in ms at which the token expires; null if SCIM is disabled.
    pub expires_at: Option<u64>,
    /// Number of provisioned users, including deactivated ones.
    pub users: u32,
    /// Number of provisioned groups.
    pub groups: u32,
    /// The bearer token to enter at the provider. Returned only when it is issued, and omitted from the response
    /// to a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

redacted_debug!(ScimView { enabled, url, expires_at, users, groups });

/// How far a provider's SCIM directory is trusted, and whom it doesn't match.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScimTrust {
    /// Whether the directory is trusted to be up to date. If not, its groups count only if the user's claims agree.
    pub trusted: bool,
    /// Unix time in ms at which the trust ends, unless the provider sends a request and the token is still valid.
    pub trusted_until: u64,
    /// Unix time in ms of the provider's last request, to within an hour.
    pub contacted_at: Option<u64>,
    /// How long the directory is trusted without a request, in ms.
    pub trust_ms: u64,
    /// The subjects who may sign in although no user matches them.
    pub exempt: Vec<String>,
    /// The people who have signed in or tried to, and whom no single user matches. At most 1,000, most recent first.
    pub unmatched: Vec<UnmatchedPerson>,
}

/// A person whom a SCIM directory doesn't match.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UnmatchedPerson {
    /// The provider's stable ID for the person.
    pub subject: String,
    /// The name that the person last signed in with.
    pub name: String,
    /// Unix time in ms at which the provider last confirmed the person.
    pub last_seen: u64,
    /// Whether the person is denied access. An exempt person isn't, and nobody is while the directory has no users.
    pub denied: bool,
}

/// Changes to the trust in a SCIM directory. Omitted fields keep their values.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ScimTrustPatch {
    /// How long the directory is trusted without a request, in ms; at most 365 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_ms: Option<u64>,
    /// At most 100 subjects who may sign in although no user matches them. Replaces the current list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt: Option<Vec<String>>,
}
