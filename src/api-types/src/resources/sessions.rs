//! API types for sessions.

use peat_gateway_state::record::{Holder, Person, Session};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::HeldGrantView;

/// A signed-in principal and the method of sign-in.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HolderView {
    /// The name that roles are bound to.
    pub name: String,
    /// The name in the audit log.
    pub principal: String,
    /// How the principal was authenticated: `admin_token`, `api_token`, `oidc`, `saml`,
    /// `certificate`, `loopback` or `open`.
    pub method: String,
    /// The user's identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub provider: Option<String>,
    /// The user's groups at the provider at the time of sign-in.
    pub groups: Vec<String>,
}

impl HolderView {
    /// Describes a principal that did not sign in through an identity provider.
    pub fn without_provider(principal: &str, method: &str) -> Self {
        let name = principal.to_owned();
        let principal = principal.to_owned();
        Self { name, principal, method: method.to_owned(), provider: None, groups: Vec::new() }
    }
}

impl From<Person> for HolderView {
    fn from(person: Person) -> Self {
        let principal = person.principal();
        let provider = Some(person.provider.to_string());
        Self {
            name: person.name,
            principal,
            method: person.method,
            provider,
            groups: person.groups,
        }
    }
}

/// The caller's identity and permissions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct SessionView {
    #[serde(flatten)]
    pub holder: HolderView,
    /// The caller's roles. A role without an organization applies to all organizations.
    pub grants: Vec<HeldGrantView>,
    /// The ID of the caller's session; null if the request used no session.
    pub session_id: Option<String>,
    /// Unix time in ms at which the credential expires, regardless of activity.
    pub expires_at: Option<u64>,
    /// Unix time in ms at which the session expires if it stays idle; null without a session.
    pub idle_until: Option<u64>,
    /// The current Unix time in ms, by this node's clock.
    pub now: u64,
}

/// An active session.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct OpenSessionView {
    /// The ID used to revoke the session. This is not the cookie value.
    pub session_id: String,
    #[serde(flatten)]
    pub holder: HolderView,
    /// The address from which the holder signed in.
    pub source: String,
    /// Unix time of the sign-in, in ms.
    pub created_at: u64,
    /// Unix time in ms of the session's last use, to within five minutes.
    pub last_used_at: u64,
    /// Unix time in ms at which the session expires, regardless of activity.
    pub expires_at: u64,
}

impl From<Session> for OpenSessionView {
    fn from(session: Session) -> Self {
        Self {
            session_id: session.id.to_string(),
            expires_at: session.expires_at(),
            holder: match session.holder {
                Holder::AdminToken(_) => {
                    HolderView::without_provider(&session.principal, "admin_token")
                }
                Holder::ApiToken { .. } => {
                    HolderView::without_provider(&session.principal, "api_token")
                }
                Holder::Person { person, .. } => HolderView::from(person),
            },
            source: session.source,
            created_at: session.created_at,
            last_used_at: session.last_used_at,
        }
    }
}

/// Options for signing out.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignOutBody {
    /// Revokes all of the caller's sessions, not only the one used for this request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub everywhere: Option<bool>,
}

/// The result of signing out.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SignedOutView {
    /// The URL that the user's browser must open to sign out of the identity provider too; absent unless the
    /// provider has `provider_logout` set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider_logout_url: Option<String>,
    /// Why the user can't be signed out of the provider, although it has `provider_logout` set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider_logout_error: Option<String>,
}
