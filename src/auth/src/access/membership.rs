//! Decides which source determines a person's groups (ADR 0054). Nothing else in the gateway does.
//!
//! | The provider's directory | Groups that it lists or has listed | Other groups |
//! |---|---|---|
//! | doesn't exist, has no users yet, or exempts the person | the claims | the claims |
//! | has the person as an active user | the directory | the claims |
//! | the same, but has stopped updating | only if both agree | the claims |
//! | has removed the person, or doesn't match them | no access | no access |

use peat_gateway_state::record::{Directory, DirectoryIndex, Person, Provisioning, RoleBinding};
use peat_gateway_state::{Reader, query};

use crate::Error;

/// What a provider's directory means for one person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Membership {
    /// The provider's claims decide alone.
    Claimed,
    /// The person is the active user with this ID.
    Provisioned {
        user: String,
        /// Whether the directory would have reported a change by now.
        is_current: bool,
    },
    /// The person's user is deactivated or deleted.
    Removed,
    /// No single user matches the person, so the directory couldn't report that they have left.
    Unmatched,
}

impl Membership {
    /// Looks a person up at a time (Unix ms).
    pub(crate) fn of(state: &dyn Reader, person: &Person, now: u64) -> Result<Self, Error> {
        let Some(directory) = query::scoped::<Directory>(state, &person.provider)? else {
            return Ok(Self::Claimed);
        };
        let trust = query::directory_trust(state, &person.provider)?;
        Ok(match query::provisioning(state, person)? {
            Provisioning::Blocked(_) => Self::Removed,
            Provisioning::Active(user) => {
                let end = trust.map_or(directory.secret.until, |trust| trust.end(&directory));
                Self::Provisioned { user, is_current: now < end }
            }
            Provisioning::Unmanaged => match trust {
                Some(trust)
                    if directory.users + directory.deleted_users > 0
                        && !trust.exempt.contains(&person.subject) =>
                {
                    Self::Unmatched
                }
                _ => Self::Claimed,
            },
        })
    }

    /// Whether the directory would report it if the person left.
    pub(crate) fn is_current(&self) -> bool {
        matches!(self, Self::Provisioned { is_current: true, .. })
    }

    /// Returns why the person has no access at all, as the predicate of a sentence.
    pub(crate) fn denial(&self) -> Option<&'static str> {
        match self {
            Self::Removed => Some("is deactivated or deleted in SCIM"),
            Self::Unmatched => Some("matches no SCIM user"),
            Self::Claimed | Self::Provisioned { .. } => None,
        }
    }

    /// Returns the bindings of the person and of the person's groups.
    pub(crate) fn bindings(
        &self,
        state: &dyn Reader,
        person: &Person,
    ) -> Result<Vec<RoleBinding>, Error> {
        let groups = match self {
            Self::Claimed => person.groups.clone(),
            Self::Provisioned { user, is_current } => groups(state, person, user, *is_current)?,
            Self::Removed | Self::Unmatched => return Ok(Vec::new()),
        };
        let mut found = Vec::new();
        for grantee in (Person { groups, ..person.clone() }).grantees() {
            found.extend(query::bindings_of(state, &grantee)?);
        }
        Ok(found)
    }
}

fn groups(
    state: &dyn Reader,
    person: &Person,
    user: &str,
    is_current: bool,
) -> Result<Vec<String>, Error> {
    let provider = &person.provider;
    let mut groups = Vec::new();
    for group in query::indexed_entries(state, provider, DirectoryIndex::Groups, user)? {
        let names: Vec<_> =
            std::iter::once(group.content.name).chain(group.content.external_id).collect();
        if is_current || names.iter().any(|name| person.groups.contains(name)) {
            groups.extend(names);
        }
    }
    for group in &person.groups {
        if !query::governs_group(state, provider, group)? {
            groups.push(group.clone());
        }
    }
    groups.sort_unstable();
    groups.dedup();
    Ok(groups)
}
