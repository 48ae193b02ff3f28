//! Commands that keep a person's access in step with the identity provider. Since cluster version 8.

use minicbor::{Decode, Encode};

use crate::ids::{Hash32, OrgId, ScopedId};
use crate::record::{EntryContent, EntryKind, Person, SealedSecret, SessionBasis};

/// A revalidation, an offboarding, or a change of a SCIM directory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeLifecycle {
    /// Requests that the leader revalidate this session now. Not audited.
    #[n(0)]
    RequestRevalidation(#[n(0)] ScopedId),
    /// Records the result of a session's revalidation. Not audited.
    #[n(1)]
    RecordRevalidation {
        /// The session's ID.
        #[n(0)]
        id: ScopedId,
        /// The person as the provider confirmed them, and the new basis; `None` if the result is unknown.
        #[n(1)]
        confirmed: Option<(Person, SessionBasis)>,
        /// The session's new secret, if the provider rotated the refresh token.
        #[n(2)]
        secret: Option<SealedSecret>,
    },
    /// Revokes this session, and suspends its holder's API tokens until the provider confirms them again.
    #[n(2)]
    Suspend(#[n(0)] ScopedId),
    /// Records that a provider confirmed a person outside of a session. Not audited.
    #[n(3)]
    Confirm {
        /// The confirmed person.
        #[n(0)]
        person: Person,
        /// Unix time of the confirmation, in ms.
        #[n(1)]
        at: u64,
    },
    /// Revokes a person's sessions, API tokens and approvals. Rejected with: `not_found`.
    #[n(4)]
    Offboard {
        /// The provider that the person signs in with.
        #[n(0)]
        provider: ScopedId,
        /// The person's name, or `sub:` followed by the subject.
        #[n(1)]
        name: String,
    },
    /// Creates a provider's directory, or replaces its token.
    #[n(5)]
    EnableScim {
        /// The provider that provisions.
        #[n(0)]
        provider: ScopedId,
        /// SHA-256 of the new token.
        #[n(1)]
        secret_hash: Hash32,
        /// The token's lifetime, starting now.
        #[n(2)]
        valid_for_ms: u64,
    },
    /// Deletes this provider's directory with its token, users and groups.
    #[n(6)]
    DisableScim(#[n(0)] ScopedId),
    /// Creates or replaces a user or group.
    #[n(7)]
    PutEntry(#[n(0)] PutEntry),
    /// Deletes a group, or deletes and offboards a user.
    #[n(8)]
    DeleteEntry {
        /// The provider that provisions.
        #[n(0)]
        provider: ScopedId,
        /// The entry's type.
        #[n(1)]
        kind: EntryKind,
        /// The entry's ID.
        #[n(2)]
        id: String,
    },
}

/// Creates or replaces a user or group. Deactivating a user offboards the people that the user matches.
///
/// Rejected with: `not_found`, `already_exists`, `precondition_failed`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PutEntry {
    /// The provider that provisions.
    #[n(0)]
    pub provider: ScopedId,
    /// The entry's type.
    #[n(1)]
    pub kind: EntryKind,
    /// The entry's ID.
    #[n(2)]
    pub id: String,
    /// The revision that the content was derived from; `None` creates the entry.
    #[n(3)]
    pub replaces_revision: Option<u64>,
    /// The new attributes.
    #[n(4)]
    pub content: EntryContent,
    /// The IDs of the users that join the group. Unknown and deleted users are skipped.
    #[n(5)]
    pub added: Vec<String>,
    /// The IDs of the users that leave the group.
    #[n(6)]
    pub removed: Vec<String>,
}

/// Changes how far a provider's directory is trusted. Since cluster version 9. Rejected with: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangeDirectory {
    /// The provider that provisions.
    #[n(0)]
    pub provider: ScopedId,
    /// The change to make.
    #[n(1)]
    pub change: DirectoryChange,
}

impl ChangeDirectory {
    /// Creates the command.
    pub fn new(provider: ScopedId, change: DirectoryChange) -> Self {
        Self { provider, change }
    }
}

/// A change to a [`crate::record::DirectoryTrust`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum DirectoryChange {
    /// Records that the provider has sent a request. Not audited.
    #[n(0)]
    Contact,
    /// Replaces the settings.
    #[n(1)]
    Configure {
        /// See [`crate::record::DirectoryTrust::trust_ms`].
        #[n(0)]
        trust_ms: u64,
        /// See [`crate::record::DirectoryTrust::exempt`].
        #[n(1)]
        exempt: Vec<String>,
    },
}

impl ChangeLifecycle {
    /// Returns the organization that is changed; `None` for the platform.
    pub fn owner(&self) -> Option<&OrgId> {
        match self {
            Self::RequestRevalidation(id)
            | Self::RecordRevalidation { id, .. }
            | Self::Suspend(id)
            | Self::Confirm { person: Person { provider: id, .. }, .. }
            | Self::Offboard { provider: id, .. }
            | Self::EnableScim { provider: id, .. }
            | Self::DisableScim(id)
            | Self::PutEntry(PutEntry { provider: id, .. })
            | Self::DeleteEntry { provider: id, .. } => id.org.as_ref(),
        }
    }
}
