//! Grants roles to people and groups, and checks a person's access.

use crate::service::expiry_time;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::ChangeAccess;
use peat_gateway_state::ids::{AppId, OrgId, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    GROUPS_MAX, Grant, Grantee, Holder, Person, Provider, RoleBinding, SUBJECT_PREFIX, Session,
    Stamp,
};
use peat_gateway_state::{Outcome, Reader, query};

use super::listing::authorize_change;
use super::membership::Membership;
use super::{Listing, Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Page, Reply, existing_organization, unexpected};

/// An access check: whether a person would be allowed to perform an operation.
#[derive(Debug)]
pub struct AccessCheck {
    /// The identity provider that the person signs in with.
    pub provider: ScopedId,
    /// The person's name at that provider.
    pub name: String,
    /// The person's groups. `None` uses the groups from the person's most recent session.
    pub groups: Option<Vec<String>>,
    /// The operation to check.
    pub operation: Operation,
    /// The organization in which the person would act. `None` means the platform.
    pub org_id: Option<OrgId>,
    /// The formation in which the person would act.
    pub app_id: Option<AppId>,
}

/// The result of an [`AccessCheck`].
#[derive(Debug)]
pub struct AccessDecision {
    /// The bindings that allow the operation. Empty if it is denied.
    pub allowed_by: Vec<RoleBinding>,
    /// A human-readable reason that the operation is allowed or denied.
    pub reason: String,
}

/// Manages role bindings and checks access.
#[derive(Clone)]
pub struct Roles {
    store: Store,
}

impl Roles {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Grants a role to a person or group.
    ///
    /// # Errors
    /// `invalid_grant`, `already_exists`, `quota_exceeded`; `not_found` for an unknown provider.
    pub async fn grant(
        &self,
        call: &Call,
        grantee: Grantee,
        grant: Grant,
    ) -> Result<Reply<RoleBinding>, Error> {
        authorize_grant(call, &grant)?;
        let reply =
            self.store.propose(call, ChangeAccess::GrantRole { grantee, grant }.into()).await?;
        match reply.value {
            Outcome::RoleBinding(binding) => Ok(Reply { value: *binding, index: reply.index }),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the binding that [`Roles::grant`] would create, without storing it.
    ///
    /// # Errors
    /// `invalid_grant`; `not_found` for an unknown provider, organization or formation.
    pub async fn preview_grant(
        &self,
        call: &Call,
        grantee: Grantee,
        grant: Grant,
    ) -> Result<Reply<RoleBinding>, Error> {
        authorize_grant(call, &grant)?;
        grant
            .validate(Some(&grantee.provider), &grantee.name)
            .map_err(|why| Error::field(code::INVALID_GRANT, "/role", why.to_string()))?;
        let snapshot = self.store.read(call).await?;
        provider(snapshot.reader(), &grantee.provider)?;
        match (grant.org_id.clone(), grant.app_id.clone()) {
            (Some(org), Some(app)) => drop(FormationRef::new(org, app).formation(&snapshot)?),
            (Some(org), None) => existing_organization(&snapshot, &org)?,
            (None, _) => {}
        }
        let stamp =
            Stamp { revision: 0, changed_by: call.caller.name().to_owned(), changed_at: unix_ms() };
        Ok(Reply { value: RoleBinding { grantee, grant, stamp }, index: snapshot.index() })
    }

    /// Revokes a role. Takes effect on every node with the grantee's next request.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn revoke(&self, call: &Call, binding: &str) -> Result<Reply<()>, Error> {
        let id = authorize_change::<RoleBinding>(call, binding)?;
        Ok(self.store.propose(call, ChangeAccess::WithdrawRole(id).into()).await?.map(drop))
    }

    /// Returns a page of role bindings.
    ///
    /// # Errors
    /// `not_found` for an unknown organization.
    pub async fn list(
        &self,
        call: &Call,
        listing: &Listing,
    ) -> Result<Reply<Page<RoleBinding>>, Error> {
        listing.page(&self.store, call, |_, _, _| true).await
    }

    /// Returns whether a person may perform an operation, and why, using the same logic as real requests. For a
    /// caller without a platform role, the result ignores platform roles.
    ///
    /// # Errors
    /// `not_found` for a provider that is unknown or belongs to another organization.
    pub async fn check_access(
        &self,
        call: &Call,
        request: AccessCheck,
    ) -> Result<Reply<AccessDecision>, Error> {
        let AccessCheck { provider: at, name, groups, operation, org_id, app_id } = request;
        authorize(&call.caller, Operation::ReadAccess, Resource::owner(org_id.as_ref()))?;
        if let Some(org) = &at.org {
            authorize(&call.caller, Operation::ReadAccess, Resource::owner(Some(org)))?;
        }
        if groups.as_ref().is_some_and(|groups| groups.len() > GROUPS_MAX) {
            return Err(Error::field(
                "too_many_groups",
                "/groups",
                format!("specify at most {GROUPS_MAX} groups"),
            ));
        }
        let snapshot = self.store.read(call).await?;
        let state = snapshot.reader();
        let is_enabled = provider(state, &at)?.enabled;
        let subject = name.strip_prefix(SUBJECT_PREFIX).unwrap_or_default().to_owned();
        let mut person =
            Person { provider: at, subject, name, groups: Vec::new(), method: String::new() };
        // Sessions and bindings are visible only to those who could also list them.
        let may_read =
            |owner: Option<&OrgId>| call.caller.may(Operation::ReadAccess, Resource::owner(owner));
        let sees_sessions = may_read(person.provider.org.as_ref());
        let last = if sees_sessions { last_sign_in(state, &person)? } else { None };
        let unknown = match (&groups, &last) {
            (None, None) if sees_sessions => {
                "; the person's groups are unknown without a session, so specify them"
            }
            (None, None) => {
                "; the groups of the platform's users aren't visible to you, so specify them"
            }
            _ => "",
        };
        person = last.unwrap_or(person);
        person.groups = groups.unwrap_or(person.groups);
        let resource = Resource::of(org_id.as_ref(), app_id.as_ref());
        let membership = if sees_sessions {
            Membership::of(state, &person, expiry_time(state)?)?
        } else {
            Membership::Claimed
        };
        let unknown = if membership == Membership::Claimed { unknown } else { "" };
        let mut allowed_by = membership.bindings(state, &person)?;
        allowed_by.retain(|RoleBinding { grant, .. }| {
            is_enabled
                && may_read(grant.org_id.as_ref())
                && resource.is_allowed_by(grant, operation)
        });
        let permission = operation.permission();
        let reason = match allowed_by.first() {
            Some(RoleBinding { grantee, grant, .. }) => {
                format!("{grantee} is {grant}, which includes {permission}")
            }
            None if let Some(denial) = membership.denial() => {
                format!("{} {denial}", person.principal())
            }
            None if !is_enabled => format!("the provider {} is disabled", person.provider),
            None => {
                format!("no role of {} includes {permission} here{unknown}", person.principal())
            }
        };
        Ok(Reply { value: AccessDecision { allowed_by, reason }, index: snapshot.index() })
    }
}

/// Denies a caller that may not grant roles in this scope, or that lacks a permission it would be granting.
pub(super) fn authorize_grant(call: &Call, grant: &Grant) -> Result<(), Error> {
    let owner = Resource::owner(grant.org_id.as_ref());
    authorize(&call.caller, Operation::ChangeAccess, owner)?;
    Operation::of(grant.role).try_for_each(|operation| authorize(&call.caller, operation, owner))
}

fn provider(state: &dyn Reader, name: &ScopedId) -> Result<Provider, Error> {
    query::scoped(state, name)?
        .ok_or_else(|| Error::not_found("identity provider", &name.to_string()))
}

/// Returns a person as of their newest session, which is found by subject if that is known, or else by name.
fn last_sign_in(state: &dyn Reader, person: &Person) -> Result<Option<Person>, Error> {
    let sessions = if person.subject.is_empty() {
        query::sessions_of(state, person.provider.org.as_ref(), &person.principal())?
    } else {
        query::sessions_of_person(state, &person.id())?
    };
    Ok(match sessions.into_iter().max_by_key(|session| session.created_at) {
        Some(Session { holder: Holder::Person { person, .. }, .. }) => Some(person),
        _ => None,
    })
}
