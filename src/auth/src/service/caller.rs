//! Callers, resources and the authorization check.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use peat_gateway_state::command::Origin;
use peat_gateway_state::ids::{AppId, OrgId, ScopedId};
use peat_gateway_state::query::IdleTimeouts;
use peat_gateway_state::record::{
    ApiToken, Grant, INGRESS_PRINCIPAL, Identity, Person, PersonId, RelocationPhase, Role,
    RoleBinding, Session,
};
use peat_gateway_state::rejection::{Message, StoredRejection};
use peat_gateway_state::{Reader, query};

use crate::service::access_failure::{AccessFailure, Denial};
use crate::service::{Error, Kind, Operation};

/// A session's use is recorded after this fraction of its idle timeout, so it can expire that much early.
const USES_PER_IDLE_TIMEOUT: u64 = 6;
/// Maximum interval between the recorded uses of an active session, in ms.
const USE_INTERVAL_MS_MAX: u64 = 5 * 60_000;

/// The sender of a request. Cheap to clone.
#[derive(Clone, Debug)]
pub enum Caller {
    /// A caller without a credential.
    Anonymous,
    /// The holder of an admin token from the configuration.
    Admin,
    /// A process on the node's own host, if no token is configured.
    Loopback,
    /// Any client, if the configuration allows unauthenticated access.
    Open,
    /// A person, API token or session whose permissions are stored in the replicated state.
    Named(Arc<Named>),
}

/// A caller with roles.
#[derive(Debug)]
pub struct Named {
    /// The name recorded in the audit log. It doesn't identify a person; see [`Caller::identity`].
    pub principal: String,
    /// How the caller authenticated.
    pub signed_in: SignedIn,
    /// The caller's roles as of this request.
    pub grants: Vec<HeldGrant>,
    /// The stored session, if the caller presented one.
    pub session: Option<Session>,
    /// Unix time in ms at which the credential expires, regardless of activity.
    pub until: u64,
    /// The idle timeout of `session`, in ms.
    idle_timeout_ms: Option<u64>,
    /// The organizations in which the caller's roles no longer apply, because they have moved to another cluster.
    moved: Vec<OrgId>,
    /// The caller's credential, which open streams revalidate. Only its authenticator knows the type.
    credential: Option<Box<dyn Any + Send + Sync>>,
}

impl Named {
    /// Returns the credential that was passed to [`Caller::authenticated`].
    pub fn credential<T: Any>(&self) -> Option<&T> {
        self.credential.as_ref()?.downcast_ref()
    }

    /// Returns the caller's session if a use at `now` (Unix ms) should be recorded.
    pub fn session_to_extend(&self, now: u64) -> Option<&Session> {
        let interval_ms = USE_INTERVAL_MS_MAX.min(self.idle_timeout_ms? / USES_PER_IDLE_TIMEOUT);
        let session = self.session.as_ref()?;
        (session.last_used_at.saturating_add(interval_ms) <= now).then_some(session)
    }

    /// Returns when the caller's session expires if it stays idle, in Unix ms. `used_at` is the time of a use that may
    /// not be recorded yet.
    pub fn idle_until(&self, used_at: Option<u64>) -> Option<u64> {
        let session = self.session.as_ref()?;
        let recorded = used_at.filter(|now| self.session_to_extend(*now).is_some());
        let last_used_at = recorded.unwrap_or(session.last_used_at);
        Some(last_used_at.saturating_add(self.idle_timeout_ms?).min(session.expires_at()))
    }
}

/// How a named caller authenticated.
#[derive(Debug)]
pub enum SignedIn {
    /// An admin token that was exchanged for a session.
    AdminToken,
    /// An API token, or a session that the token was exchanged for.
    ApiToken(Box<ApiToken>),
    /// A person authenticated by an identity provider.
    Person(Person),
    /// A command over NATS, whose publisher the NATS server authenticated.
    Ingress,
}

/// A role that a caller has.
#[derive(Clone, Debug)]
pub struct HeldGrant {
    /// The role and its scope.
    pub grant: Grant,
    /// The binding that grants the role. `None` for a token's own role.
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
    /// The cluster, or all organizations together.
    Platform,
    /// The organization with this ID, or one of its resources that doesn't belong to a single formation.
    Organization(&'a str),
    /// The formation with this organization ID and formation ID, or one of its resources.
    Formation(&'a str, &'a str),
}

impl<'a> Resource<'a> {
    /// Returns the owner of a record: an organization, or the platform for `None`.
    pub fn owner(org: Option<&'a OrgId>) -> Self {
        Self::of(org, None)
    }

    /// Returns the most specific resource that the IDs identify.
    pub fn of(org: Option<&'a OrgId>, app: Option<&'a AppId>) -> Self {
        match (org, app) {
            (Some(org), Some(app)) => Self::Formation(org.as_str(), app.as_str()),
            (Some(org), None) => Self::Organization(org.as_str()),
            (None, _) => Self::Platform,
        }
    }

    /// Whether a grant allows an operation on this resource.
    pub fn is_allowed_by(self, grant: &Grant, operation: Operation) -> bool {
        let covered = match (Resource::of(grant.org_id.as_ref(), grant.app_id.as_ref()), self) {
            (Resource::Platform, _) => true,
            (_, Resource::Platform) => false,
            (
                Resource::Organization(own),
                Resource::Organization(org) | Resource::Formation(org, _),
            ) => own == org,
            // A role in a formation also lets its holder see the formation's organization.
            (Resource::Formation(own, _), Resource::Organization(org)) => {
                own == org && operation == Operation::ReadOrganization
            }
            (Resource::Formation(own, own_app), Resource::Formation(org, app)) => {
                own == org && own_app == app
            }
        };
        covered && operation.roles().contains(&grant.role)
    }
}

impl Caller {
    /// Returns an authenticated caller, without its roles in organizations that have moved to another cluster.
    pub fn authenticated(
        state: &dyn Reader,
        principal: String,
        signed_in: SignedIn,
        mut grants: Vec<HeldGrant>,
        session: Option<Session>,
        until: u64,
        credential: impl Any + Send + Sync,
    ) -> Result<Self, Error> {
        let mut moved = Vec::new();
        for org in BTreeSet::from_iter(grants.iter().filter_map(|held| held.grant.org_id.as_ref()))
        {
            moved.extend(has_moved(state, org)?.then(|| org.clone()));
        }
        grants.retain(|held| held.grant.org_id.as_ref().is_none_or(|org| !moved.contains(org)));
        let credential = Some(Box::new(credential) as _);
        let idle_timeout_ms = match &session {
            Some(session) => Some(IdleTimeouts::read(state)?.of(state, session)?),
            None => None,
        };
        let named = Named {
            principal,
            signed_in,
            grants,
            session,
            until,
            idle_timeout_ms,
            moved,
            credential,
        };
        Ok(Self::Named(Arc::new(named)))
    }

    /// Returns the caller of an organization's commands over NATS. It has no rights outside that organization.
    pub fn ingress(org: &OrgId, role: Role) -> Result<Self, Error> {
        let grant = Grant { role, org_id: Some(org.clone()), app_id: None };
        Ok(Caller::Named(Arc::new(Named {
            principal: INGRESS_PRINCIPAL.to_owned(),
            signed_in: SignedIn::Ingress,
            grants: vec![HeldGrant { grant, binding_id: None }],
            session: None,
            until: u64::MAX,
            idle_timeout_ms: None,
            moved: Vec::new(),
            // Anything that revalidates the caller fails.
            credential: None,
        })))
    }

    /// Returns the name recorded in the audit log. It doesn't identify a person; see [`Caller::identity`].
    pub fn name(&self) -> &str {
        match self {
            Caller::Anonymous => "anonymous",
            Caller::Admin => "admin",
            Caller::Loopback => "loopback",
            Caller::Open => "open",
            Caller::Named(named) => &named.principal,
        }
    }

    /// Returns the identity by which the caller is compared with others; `None` for an anonymous caller.
    pub fn identity(&self) -> Option<Identity> {
        Some(match self {
            Caller::Anonymous => return None,
            Caller::Admin | Caller::Loopback | Caller::Open => Identity::Admin,
            Caller::Named(named) => match &named.signed_in {
                SignedIn::AdminToken | SignedIn::Ingress => Identity::Admin,
                SignedIn::ApiToken(token) => Identity::Token(token.id.clone()),
                SignedIn::Person(person) => Identity::Person(person.id()),
            },
        })
    }

    /// Returns the caller's provider and subject, if the caller is a person.
    pub fn person_id(&self) -> Option<PersonId> {
        self.identity()?.person().cloned()
    }

    /// Returns the origin of the caller's commands; `None` for an anonymous caller.
    pub fn origin(&self) -> Option<Origin> {
        let held = self.named().into_iter().flat_map(|named| &named.grants);
        let administers = held.filter(|held| held.grant.role == Role::PlatformAdmin);
        let bindings = administers.filter_map(|held| held.binding_id.clone()).collect();
        Some(Origin { identity: self.identity()?, bindings, aliases: Vec::new(), guard: None })
    }

    /// Returns the authentication method of a person or program, or `None` if the caller's name implies it.
    pub fn method(&self) -> Option<&str> {
        match &self.named()?.signed_in {
            SignedIn::AdminToken => None,
            SignedIn::ApiToken(_) => Some("api_token"),
            SignedIn::Ingress => Some("nats"),
            SignedIn::Person(person) => Some(&person.method),
        }
    }

    /// Returns the caller's identity and roles, or `None` for callers admitted by the configuration.
    pub fn named(&self) -> Option<&Named> {
        match self {
            Caller::Named(named) => Some(named),
            _ => None,
        }
    }

    /// Returns whether the caller may perform an operation on a resource.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        match self {
            Caller::Anonymous => false,
            Caller::Admin | Caller::Loopback => true,
            Caller::Open => operation.is_open(),
            Caller::Named(_) => self.grants().any(|grant| resource.is_allowed_by(grant, operation)),
        }
    }

    /// Returns the IDs of the organizations in which the caller has a role. Platform roles don't add any.
    pub fn organizations(&self) -> BTreeSet<&OrgId> {
        self.grants().filter_map(|grant| grant.org_id.as_ref()).collect()
    }

    /// Returns an organization's formations in which the caller has a formation-scoped role and may perform
    /// the operation.
    pub fn formations(&self, operation: Operation, org: &str) -> BTreeSet<&AppId> {
        let named = self.grants().filter_map(|grant| grant.app_id.as_ref());
        named.filter(|app| self.may(operation, Resource::Formation(org, app.as_str()))).collect()
    }

    /// Returns the caller's roles with their scopes.
    pub fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.named().into_iter().flat_map(|named| &named.grants).map(|held| &held.grant)
    }
}

/// Denies operations that the caller's roles don't allow. The first step of every service operation.
///
/// # Errors
/// `unauthenticated` if there is no credential; `not_found` for an organization that the caller may not see,
/// whether or not it exists; otherwise `forbidden`.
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
        let mut moved = caller.named().into_iter().flat_map(|named| &named.moved);
        let error = match moved.find(|moved| moved.as_str() == org) {
            Some(org) => organization_moved(org),
            None => Error::not_found("organization", org),
        };
        return Err(denying(error, operation, resource));
    }
    let fitting = operation
        .roles()
        .iter()
        .filter(|role| role.is_of_platform() || !matches!(resource, Resource::Platform));
    let roles = fitting.map(|role| role.name()).collect::<Vec<_>>().join(", ");
    let name = caller.name();
    let permission = operation.permission();
    let detail = format!(
        "'{name}' lacks the permission {permission} here; ask an administrator for one of these roles: {roles}"
    );
    Err(denying(Error::new(Kind::Forbidden, "forbidden", detail), operation, resource))
}

/// Whether this cluster has handed an organization over. Revocations on the target don't reach it, so it serves its
/// copy only to platform roles.
pub fn has_moved(state: &dyn Reader, org: &OrgId) -> Result<bool, Error> {
    let phase = query::relocation(state, org)?.map(|stored| stored.phase);
    Ok(matches!(phase, Some(RelocationPhase::HandedOver(_))))
}

/// Returns the error for a request to an organization that [`has_moved`].
pub fn organization_moved(org: &OrgId) -> Error {
    let rejection = StoredRejection::from(Message::OrganizationMoved { org: org.clone() });
    Error { audited: false, ..rejection.render().into() }
}

/// Returns the error for a request without a valid credential.
pub fn unauthenticated() -> Error {
    let detail =
        "a valid token or session is required: send `Authorization: Bearer <token>`, or sign in";
    Error::new(Kind::Unauthenticated, "unauthenticated", detail)
}

/// Marks an error as the denial of an operation, so that it is audited even if it is reported as `not_found`.
fn denying(error: Error, operation: Operation, resource: Resource<'_>) -> Error {
    let (org, app) = match resource {
        Resource::Platform => (None, None),
        Resource::Organization(org) => (Some(org), None),
        Resource::Formation(org, app) => (Some(org), Some(app)),
    };
    let denial = Denial {
        org: org.map(str::to_owned),
        app: app.map(str::to_owned),
        permission: Some(operation.permission()),
        ..Denial::default()
    };
    error.with_access(AccessFailure::Denied(denial))
}
