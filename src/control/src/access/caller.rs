//! Callers, resources, and the check whether a caller may act on a resource.

use std::net::IpAddr;
use std::sync::Arc;

use peat_gateway_state::ids::{AppId, OrgId, ScopedId};
use peat_gateway_state::record::{ApiToken, Grant, Person, RoleBinding, Session};

use super::{Operation, Secret, Tokens};
use crate::{Error, Kind};

/// The sender of a request. Cheap to clone.
#[derive(Clone, Debug)]
pub enum Caller {
    /// A caller without a credential.
    Anonymous,
    /// The holder of an administrator's token from the configuration.
    Admin,
    /// A process on the node's own machine, while no token is configured.
    Loopback,
    /// Anybody, where the configuration serves everybody.
    Open,
    /// A person, an API token or a session, whose rights are in the replicated state.
    Named(Arc<Named>),
}

/// A caller with roles.
#[derive(Debug)]
pub struct Named {
    /// The name in the audit log, and the owner of idempotency keys.
    pub principal: String,
    /// How the caller authenticated.
    pub signed_in: SignedIn,
    /// The caller's roles as of this request.
    pub grants: Vec<HeldGrant>,
    /// The stored session, where the caller showed one.
    pub session: Option<Session>,
    /// Unix time in ms at which the credential ends, however much it is used.
    pub until: u64,
    /// The caller's credential, which a running stream checks again.
    pub(super) credential: Credential,
}

/// The ways in which a named caller can have authenticated.
#[derive(Debug)]
pub enum SignedIn {
    /// The administrator's token, exchanged for a session.
    AdminToken,
    /// An API token, or a session that the token was exchanged for.
    ApiToken(Box<ApiToken>),
    /// A person whom an identity provider vouched for.
    Person(Person),
}

/// The credential that a request presents.
#[derive(Clone, Debug)]
pub enum Credential {
    /// A secret that the gateway handed out.
    Secret {
        /// The API token, or the value of the cookie.
        secret: Secret,
        /// The client's address, for tokens that are limited to networks.
        address: Option<IpAddr>,
        /// This node's administrator's tokens. A session opened with such a token ends when the
        /// token is replaced.
        admin_tokens: Option<Tokens>,
    },
    /// A provider's proof that was checked.
    Person {
        /// The person whom the provider vouches for.
        person: Person,
        /// Unix time in ms at which the proof ends.
        until: u64,
    },
}

/// A role that a caller has.
#[derive(Clone, Debug)]
pub struct HeldGrant {
    /// The role, and where the role counts.
    pub grant: Grant,
    /// The binding that gives the role; `None` for a token's own role.
    pub binding_id: Option<ScopedId>,
}

impl From<RoleBinding> for HeldGrant {
    fn from(binding: RoleBinding) -> Self {
        Self { binding_id: Some(binding.id()), grant: binding.grant }
    }
}

/// The target of an operation, against which grants are checked.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    /// The cluster, or all organisations at once.
    Platform,
    /// The organisation with this id, or something of it that is in no single formation.
    Organization(&'a str),
    /// The formation with these ids of organisation and formation, or something within.
    Formation(&'a str, &'a str),
}

impl<'a> Resource<'a> {
    /// Returns the owner of a record: an organisation, or with `None` the platform.
    pub fn owner(org: Option<&'a OrgId>) -> Self {
        Self::of(org, None)
    }

    /// Returns the narrowest resource that the ids name.
    pub fn of(org: Option<&'a OrgId>, app: Option<&'a AppId>) -> Self {
        match (org, app) {
            (Some(org), Some(app)) => Self::Formation(org.as_str(), app.as_str()),
            (Some(org), None) => Self::Organization(org.as_str()),
            (None, _) => Self::Platform,
        }
    }

    /// Whether a grant allows an operation on this resource.
    pub(super) fn is_allowed_by(self, grant: &Grant, operation: Operation) -> bool {
        let covered = match (Resource::of(grant.org_id.as_ref(), grant.app_id.as_ref()), self) {
            (Resource::Platform, _) => true,
            (_, Self::Platform) => false,
            (Resource::Organization(own), Self::Organization(org) | Self::Formation(org, _)) => {
                own == org
            }
            // A role in a formation also lets its holder see the formation's organisation.
            (Resource::Formation(own, _), Self::Organization(org)) => {
                own == org && operation == Operation::ReadOrganization
            }
            (Resource::Formation(own, own_app), Self::Formation(org, app)) => {
                own == org && own_app == app
            }
        };
        covered && operation.roles().contains(&grant.role)
    }
}

impl Caller {
    /// Returns the name in the audit log, which also owns the caller's idempotency keys.
    pub fn name(&self) -> &str {
        match self {
            Caller::Anonymous => "anonymous",
            Caller::Admin => "admin",
            Caller::Loopback => "loopback",
            Caller::Open => "open",
            Caller::Named(named) => &named.principal,
        }
    }

    /// Returns how a person or a program signed in; `None` where the caller's name says so already.
    pub fn method(&self) -> Option<&str> {
        match &self.named()?.signed_in {
            SignedIn::AdminToken => None,
            SignedIn::ApiToken(_) => Some("api_token"),
            SignedIn::Person(person) => Some(&person.method),
        }
    }

    /// Returns the caller's identity and roles; `None` for callers that the configuration lets in.
    pub fn named(&self) -> Option<&Named> {
        match self {
            Caller::Named(named) => Some(named),
            _ => None,
        }
    }

    /// Whether the caller may do an operation to a resource.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        match self {
            Caller::Anonymous => false,
            Caller::Admin | Caller::Loopback => true,
            Caller::Open => operation.is_open(),
            Caller::Named(_) => self.grants().any(|grant| resource.is_allowed_by(grant, operation)),
        }
    }

    /// Returns the organisations in which the caller has a role, by id. Roles of the platform add none.
    pub fn organizations(&self) -> std::collections::BTreeSet<&OrgId> {
        self.grants().filter_map(|grant| grant.org_id.as_ref()).collect()
    }

    /// Returns the formations of an organisation for which alone the caller has a role that allows the operation.
    pub fn formations(
        &self,
        operation: Operation,
        org: &str,
    ) -> std::collections::BTreeSet<&AppId> {
        let named = self.grants().filter_map(|grant| grant.app_id.as_ref());
        named.filter(|app| self.may(operation, Resource::Formation(org, app.as_str()))).collect()
    }

    /// Returns the caller's roles, each with where it counts.
    pub(crate) fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.named().into_iter().flat_map(|named| &named.grants).map(|held| &held.grant)
    }
}

/// Refuses what the caller's roles don't allow. The first step of every use case.
///
/// # Errors
/// `unauthenticated` without a credential; `not_found` for an organisation that the caller may not see, whether or not
/// the organisation exists; else `forbidden`.
pub fn authorize(
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> Result<(), Error> {
    if caller.may(operation, resource) {
        return Ok(());
    }
    if matches!(caller, Caller::Anonymous) {
        return Err(unauthenticated());
    }
    if let Resource::Organization(org) | Resource::Formation(org, _) = resource
        && !caller.may(Operation::ReadOrganization, Resource::Organization(org))
    {
        return Err(Error::not_found("organization", org));
    }
    let fitting = operation
        .roles()
        .iter()
        .filter(|role| role.is_of_platform() || !matches!(resource, Resource::Platform));
    let roles = fitting.map(|role| role.name()).collect::<Vec<_>>().join(", ");
    let (name, permission) = (caller.name(), operation.permission());
    let detail = format!(
        "'{name}' may not {permission} here; ask an administrator for one of these roles: {roles}"
    );
    Err(Error::new(Kind::Forbidden, "forbidden", detail))
}

/// Returns the answer to a request without a valid credential.
pub fn unauthenticated() -> Error {
    let detail =
        "a valid token or session is needed: send `Authorization: Bearer <token>`, or sign in";
    Error::new(Kind::Unauthenticated, "unauthenticated", detail)
}
