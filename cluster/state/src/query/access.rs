//! Reads of providers, role bindings, API tokens, sessions and approvals.

use minicbor::Decode;

use super::{record, records};
use crate::ids::{OrgId, ScopedId};
use crate::keys;
use crate::record::{
    ApiToken, Approval, Grantee, PersonId, Provider, RoleBinding, SealedSecret, Session,
};
use crate::space::{ReadError, Reader, Space};

/// A record that is stored under a [`ScopedId`].
pub trait Scoped: for<'b> Decode<'b, ()> {
    /// The space that holds such records.
    const SPACE: Space;
    /// The name of this record type in messages.
    const NOUN: &'static str;
}

impl Scoped for Provider {
    const SPACE: Space = Space::Provider;
    const NOUN: &'static str = "identity provider";
}

impl Scoped for RoleBinding {
    const SPACE: Space = Space::RoleBinding;
    const NOUN: &'static str = "role binding";
}

impl Scoped for ApiToken {
    const SPACE: Space = Space::ApiToken;
    const NOUN: &'static str = "API token";
}

impl Scoped for Session {
    const SPACE: Space = Space::Session;
    const NOUN: &'static str = "session";
}

impl Scoped for Approval {
    const SPACE: Space = Space::Approval;
    const NOUN: &'static str = "approval";
}

/// Returns the record with this ID. A session or approval may be expired but not yet purged.
pub fn scoped<T: Scoped>(reader: &dyn Reader, id: &ScopedId) -> Result<Option<T>, ReadError> {
    record(reader, T::SPACE, &keys::scoped(id))
}

/// Returns an organization's records, or the platform's for `None`, ordered by ID.
pub fn owned_by<T: Scoped>(
    reader: &dyn Reader,
    owner: Option<&OrgId>,
) -> Result<Vec<T>, ReadError> {
    records(reader, T::SPACE, &keys::scoped_range(owner, ""), usize::MAX)
}

/// Returns the records of the platform and of all organizations, in key order.
pub fn all_scoped<T: Scoped>(reader: &dyn Reader) -> Result<Vec<T>, ReadError> {
    records(reader, T::SPACE, &keys::full_range(), usize::MAX)
}

/// Returns up to `limit` providers of all owners in key order, starting after `after`.
pub fn all_providers(
    reader: &dyn Reader,
    after: Option<&ScopedId>,
    limit: usize,
) -> Result<Vec<Provider>, ReadError> {
    let mut range = keys::full_range();
    if let Some(last) = after {
        range = keys::after(range, &keys::scoped(last));
    }
    records(reader, Space::Provider, &range, limit)
}

/// Returns a provider's encrypted secret.
pub fn provider_secret(
    reader: &dyn Reader,
    name: &ScopedId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::ProviderSecret, &keys::scoped(name))
}

/// Returns the roles of a person or a group, in all organizations.
pub fn bindings_of(reader: &dyn Reader, grantee: &Grantee) -> Result<Vec<RoleBinding>, ReadError> {
    records(reader, Space::GranteeRole, &keys::grantee_range(grantee), usize::MAX)
}

/// Returns the roles of all people and groups of a provider.
pub fn bindings_at(
    reader: &dyn Reader,
    provider: &ScopedId,
) -> Result<Vec<RoleBinding>, ReadError> {
    records(reader, Space::GranteeRole, &keys::grantees_range(provider), usize::MAX)
}

/// Returns a principal's sessions, possibly including expired ones.
pub fn sessions_of(
    reader: &dyn Reader,
    owner: Option<&OrgId>,
    principal: &str,
) -> Result<Vec<Session>, ReadError> {
    let range = keys::scoped_range(owner, &Session::id_prefix(principal));
    records(reader, Space::Session, &range, usize::MAX)
}

/// Returns a person's sessions under all names that the person has had, possibly including expired ones.
pub fn sessions_of_person(
    reader: &dyn Reader,
    person: &PersonId,
) -> Result<Vec<Session>, ReadError> {
    let mut sessions = owned_by::<Session>(reader, person.provider.org.as_ref())?;
    sessions.retain(|session| session.person_id().as_ref() == Some(person));
    Ok(sessions)
}

/// Returns the log index at which an organization enabled the two-person rule, or 0 if that was before cluster
/// version 8. Returns `None` if the rule is disabled.
pub fn two_person_rule_index(reader: &dyn Reader, org: &OrgId) -> Result<Option<u64>, ReadError> {
    let value = reader.get(Space::TwoPersonRule, &keys::organization(org))?;
    Ok(value.map(|bytes| bytes.first_chunk().copied().map_or(0, u64::from_be_bytes)))
}

/// Whether dangerous actions require two people in this organization.
pub fn has_two_person_rule(reader: &dyn Reader, org: &OrgId) -> Result<bool, ReadError> {
    reader.has(Space::TwoPersonRule, &keys::organization(org))
}
