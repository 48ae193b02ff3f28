//! Stable identities. Display names can change and can be shared, so they never decide who a caller is.

use minicbor::{Decode, Encode};

use crate::audit_text::QualifiedName;
use crate::ids::ScopedId;

/// The prefix of a grantee name that refers to a user by subject instead of by name.
pub const SUBJECT_PREFIX: &str = "sub:";

/// A person: an identity provider and its stable ID for the user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct PersonId {
    /// The provider that authenticates the user.
    #[n(0)]
    pub provider: ScopedId,
    /// The provider's stable ID for the user.
    #[n(1)]
    pub subject: String,
}

// This text is stored in audit entries and keys, so changing it requires a new cluster version.
impl std::fmt::Display for PersonId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let provider = &self.provider.to_string();
        write!(f, "{SUBJECT_PREFIX}{}", QualifiedName { name: &self.subject, provider })
    }
}

/// The stable identity of an authenticated caller. Since cluster version 8.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Identity {
    /// A caller that the nodes' configuration admits, such as the holder of the admin token. Such callers differ
    /// only in their principal.
    #[n(0)]
    Admin,
    /// A user of an identity provider.
    #[n(1)]
    Person(#[n(0)] PersonId),
    /// The API token with this ID.
    #[n(2)]
    Token(#[n(0)] ScopedId),
}

impl Identity {
    /// Returns the person, if the identity is one.
    pub fn person(&self) -> Option<&PersonId> {
        match self {
            Self::Person(person) => Some(person),
            Self::Admin | Self::Token(_) => None,
        }
    }
}

/// A caller who changed a platform provider, role binding or API token, and so may control its users.
///
/// Platform records aren't subject to any organization's two-person rule. Sponsors keep a platform administrator
/// from approving a request through an account of their own making.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Sponsor {
    /// The caller who made the change. For an API token, this is the token's creator.
    #[n(0)]
    pub identity: Identity,
    /// The log index of the change.
    #[n(1)]
    pub index: u64,
    /// Whether the change granted a role, rather than changing a provider.
    #[n(2)]
    pub granted_role: bool,
}

/// The requester or the approver of an action, with what is needed to tell whether they are two people.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Party {
    /// The party's identity.
    #[n(0)]
    pub identity: Identity,
    /// See [`crate::command::Origin::aliases`].
    #[n(1)]
    pub aliases: Vec<String>,
    /// The callers who gave the party its access after the two-person rule was enabled.
    #[n(2)]
    pub sponsors: Vec<Sponsor>,
    /// The log index at which the party acted.
    #[n(3)]
    pub index: u64,
}
