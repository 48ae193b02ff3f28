//! Identity providers, and the people that they vouch for.

use minicbor::{Decode, Encode};

use super::{Grantee, Stamp};
use crate::ids::ScopedId;

/// Most identity providers of one organisation, or of the platform; a further one is refused.
pub const PROVIDERS_MAX: usize = 16;
/// Most bytes of a provider's settings, which may hold certificates and SAML metadata.
pub const PROVIDER_SETTINGS_BYTES_MAX: usize = 512 << 10;
/// Most groups of one person; a person with more is refused.
pub const GROUPS_MAX: usize = 256;

/// A service that vouches for people and machines. Its secret is sealed in a row of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Provider {
    /// The provider's id, with the organisation that owns the provider.
    #[n(0)]
    pub name: ScopedId,
    /// Whether the provider's word counts now.
    #[n(1)]
    pub enabled: bool,
    /// The kind and its settings as JSON, which `apply` doesn't read.
    #[n(2)]
    pub settings: String,
    /// The record version of the newest sealed secret; 0 before the first.
    #[n(3)]
    pub secret_version: u64,
    /// Unix time of the creation, in ms.
    #[n(4)]
    pub created_at: u64,
    /// The principal that changed the provider last, and when.
    #[n(5)]
    pub stamp: Stamp,
}

/// A person whose proof was verified with a provider's keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Person {
    /// The provider that vouches for the person.
    #[n(0)]
    pub provider: ScopedId,
    /// The provider's lasting id of the person.
    #[n(1)]
    pub subject: String,
    /// The name that roles are bound to.
    #[n(2)]
    pub name: String,
    /// The provider's groups that the person was in at sign-in.
    #[n(3)]
    pub groups: Vec<String>,
    /// How the person signed in: `oidc`, `saml` or `certificate`.
    #[n(4)]
    pub method: String,
}

impl Person {
    /// Returns the name in the audit log. It ends with the provider, so no provider can speak in another's name.
    pub fn principal(&self) -> String {
        Grantee::person(self.provider.clone(), &self.name).to_string()
    }

    /// Returns all names under which the person may have been given roles.
    pub fn grantees(&self) -> impl Iterator<Item = Grantee> {
        let groups = self.groups.iter().map(|group| Grantee::group(self.provider.clone(), group));
        std::iter::once(Grantee::person(self.provider.clone(), &self.name)).chain(groups)
    }
}
