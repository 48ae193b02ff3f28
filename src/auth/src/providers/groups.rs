//! Turns a verified identity into the person whose roles apply.

use std::collections::BTreeSet;

use peat_gateway_identity::{Finding, Identity, withheld};
use peat_gateway_state::Reader;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::query;
use peat_gateway_state::record::{
    GROUPS_MAX, Grantee, Person, Provider, Provisioning, is_plain_name,
};

use super::definition::groups_claim;
use super::{StoredProvider, VerifiedIdentity};
use crate::Error;

/// Warns about each group that has a role but arrives as a path, which is Keycloak's default.
pub(super) fn check_paths(state: &dyn Reader, provider: &ScopedId) -> Result<Vec<Finding>, Error> {
    let accounts = query::accounts(state, provider)?;
    let claimed: BTreeSet<&String> = accounts.iter().flat_map(|one| &one.person.groups).collect();
    let grantees = query::bindings_at(state, provider)?.into_iter().map(|one| one.grantee);
    let bound: BTreeSet<String> = grantees.filter(|one| one.is_group).map(|one| one.name).collect();
    let finding = |name: &String| {
        let is_path = |one: &&&String| one.rsplit_once('/').is_some_and(|(_, last)| last == name);
        let path = claimed.iter().filter(|one| !bound.contains(**one)).find(is_path)?;
        Some(Finding::warning(format!(
            "the group {name:?} has a role, but the provider sends it as {path:?}; turn off \"Full group path\" in \
             its mapper, or grant the role to {path:?}"
        )))
    };
    Ok(bound.iter().filter(|name| !claimed.contains(name)).filter_map(finding).collect())
}

impl VerifiedIdentity {
    /// Returns the person. Of more than [`GROUPS_MAX`] groups, only those that have roles are kept.
    ///
    /// # Errors
    /// `proof_refused` if the provider withheld the groups, and the person may therefore be missing roles.
    pub(crate) fn into_person(self, state: &dyn Reader) -> Result<Person, Error> {
        let Identity { subject, name, mut groups, claims, .. } = self.identity;
        let provider = self.provider;
        // No role can be bound to such a name.
        groups.retain(|group| is_plain_name(group));
        if groups.len() > GROUPS_MAX {
            groups.sort_unstable();
            groups.dedup();
            let mut with_roles = Vec::new();
            for group in groups {
                let grantee = Grantee::group(provider.clone(), &group);
                if !query::bindings_of(state, &grantee)?.is_empty() {
                    with_roles.push(group);
                }
            }
            groups = with_roles;
        }
        let person = Person { provider, subject, name, groups, method: self.method.to_owned() };
        if !withheld::any(&claims) {
            return Ok(person);
        }
        let stored = query::scoped::<Provider>(state, &person.provider)?;
        let stored = stored.map(StoredProvider::read).transpose()?;
        let claim = stored.as_ref().and_then(|stored| groups_claim(&stored.definition.protocol));
        if let Some(claim) = claim.filter(|claim| withheld::contains(&claims, claim))
            && !matches!(query::provisioning(state, &person)?, Provisioning::Active(_))
            && query::bindings_at(state, &person.provider)?.iter().any(|one| one.grantee.is_group)
        {
            return Err(Error::credential_rejected(format!(
                "your roles can't be determined, because the identity provider withheld your groups (`{claim}`); {}, \
                 or provision groups with SCIM",
                withheld::REMEDY
            )));
        }
        Ok(person)
    }
}
