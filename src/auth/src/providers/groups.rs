//! Turns a verified identity into the person whose roles apply.

use peat_gateway_identity::{Identity, withheld};
use peat_gateway_state::Reader;
use peat_gateway_state::query;
use peat_gateway_state::record::{
    GROUPS_MAX, Grantee, Person, Provider, Provisioning, is_plain_name,
};

use super::{Protocol, StoredProvider, VerifiedIdentity, credential_rejected};
use crate::Error;

impl Protocol {
    /// Returns the name of the claim or attribute that lists a user's groups.
    pub(super) fn groups_claim(&self) -> Option<&str> {
        match self {
            Self::Oidc(settings) => Some(settings.groups_claim()),
            Self::Saml(settings) => Some(&settings.groups_attribute),
            Self::Certificate(_) => None,
        }
    }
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
        let claim = stored.as_ref().and_then(|stored| stored.definition.protocol.groups_claim());
        if let Some(claim) = claim.filter(|claim| withheld::contains(&claims, claim))
            && !matches!(query::provisioning(state, &person)?, Provisioning::Active(_))
            && query::bindings_at(state, &person.provider)?.iter().any(|one| one.grantee.is_group)
        {
            return Err(credential_rejected(format!(
                "your roles can't be determined, because the identity provider withheld your groups (`{claim}`); {}, \
                 or provision groups with SCIM",
                withheld::REMEDY
            )));
        }
        Ok(person)
    }
}
