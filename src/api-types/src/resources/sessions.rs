//! API types for sessions.

use peat_gateway_control::access::{SignedIn, use_is_due};
use peat_gateway_control::{Caller, Resource};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::record::{Holder, Person, Role, Session};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::grants::HeldGrantView;

/// A signed-in principal and the method of sign-in.
#[derive(Serialize, ToSchema)]
pub(crate) struct HolderView {
    /// The name that roles are bound to.
    pub(crate) name: String,
    /// The name in the audit log.
    pub(crate) principal: String,
    /// How the principal was authenticated: `admin_token`, `api_token`, `oidc`, `saml`,
    /// `certificate`, `loopback` or `open`.
    pub(crate) method: String,
    /// The user's identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub(crate) provider: Option<String>,
    /// The user's groups at the provider at the time of sign-in.
    pub(crate) groups: Vec<String>,
}

impl HolderView {
    fn without_provider(principal: &str, method: &str) -> Self {
        let (name, principal) = (principal.to_owned(), principal.to_owned());
        Self { name, principal, method: method.to_owned(), provider: None, groups: Vec::new() }
    }

    fn person(person: Person) -> Self {
        let (principal, provider) = (person.principal(), Some(person.provider.to_string()));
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
#[derive(Serialize, ToSchema)]
pub(crate) struct SessionView {
    #[serde(flatten)]
    pub(crate) holder: HolderView,
    /// The caller's roles. A role without an organization applies to all organizations.
    pub(crate) grants: Vec<HeldGrantView>,
    /// The ID of the caller's session; null if the request used no session.
    pub(crate) session_id: Option<String>,
    /// Unix time in ms at which the credential expires, regardless of activity.
    pub(crate) expires_at: Option<u64>,
    /// Unix time in ms at which the session expires if it stays idle; null without a session.
    pub(crate) idle_until: Option<u64>,
    /// The current Unix time in ms, by this node's clock.
    pub(crate) now: u64,
}

impl SessionView {
    /// `is_use` is true if this request extends the session. That update is written concurrently.
    pub(crate) fn of(caller: &Caller, is_use: bool) -> Self {
        let (named, now) = (caller.named(), unix_ms());
        let holder = match (caller, named.map(|named| &named.signed_in)) {
            (_, Some(SignedIn::Person(person))) => HolderView::person(person.clone()),
            (Caller::Loopback | Caller::Open, _) => {
                HolderView::without_provider(caller.name(), caller.name())
            }
            _ => HolderView::without_provider(
                caller.name(),
                caller.method().unwrap_or("admin_token"),
            ),
        };
        let may = |operation| caller.may(operation, Resource::Platform);
        let grants = match caller {
            Caller::Named(named) => named.grants.iter().cloned().map(Into::into).collect(),
            Caller::Open => vec![HeldGrantView::configured("open", may)],
            _ => vec![HeldGrantView::configured(Role::PlatformAdmin.name(), may)],
        };
        let mut session = named.and_then(|named| named.session.clone());
        if let Some(session) =
            session.as_mut().filter(|session| is_use && use_is_due(session.last_used_at, now))
        {
            session.last_used_at = now;
        }
        Self {
            holder,
            grants,
            expires_at: named.map(|named| named.until),
            idle_until: session.as_ref().map(Session::idle_until),
            session_id: session.map(|session| session.id.to_string()),
            now,
        }
    }
}

/// An active session.
#[derive(Serialize, ToSchema)]
pub(crate) struct OpenSessionView {
    /// The ID used to revoke the session. This is not the cookie value.
    pub(crate) session_id: String,
    #[serde(flatten)]
    pub(crate) holder: HolderView,
    /// The address from which the holder signed in.
    pub(crate) source: String,
    /// Unix time of the sign-in, in ms.
    pub(crate) created_at: u64,
    /// Unix time in ms of the session's last use, to within five minutes.
    pub(crate) last_used_at: u64,
    /// Unix time in ms at which the session expires, regardless of activity.
    pub(crate) expires_at: u64,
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
                Holder::Person { person, .. } => HolderView::person(person),
            },
            source: session.source,
            created_at: session.created_at,
            last_used_at: session.last_used_at,
        }
    }
}

/// Options for signing out.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignOutBody {
    /// Revokes all of the caller's sessions, not only the one used for this request.
    pub(crate) everywhere: Option<bool>,
}
