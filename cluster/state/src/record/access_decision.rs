//! What keeps a restore from returning a role, or a person who has left (ADR 0007). Since cluster version 12.

use minicbor::{Decode, Encode};

use crate::ids::{OrgId, ScopedId};

/// The latest decision about an access that has ended at least once. It is both a row and an entry of the recovery log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessDecision {
    /// What was decided about.
    #[n(0)]
    pub subject: AccessSubject,
    /// The Unix time of the decision in ms, raised above that of every earlier one about the subject. So a later grant
    /// wins even if its cluster's clock is behind.
    #[n(1)]
    pub order: u64,
    /// Whether the access has ended. Otherwise it was granted again, which only outdates the earlier records.
    #[n(2)]
    pub is_ended: bool,
}

/// An access that can end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum AccessSubject {
    /// The role binding with this ID.
    #[n(0)]
    Role(#[n(0)] ScopedId),
    /// A provider's SCIM user, by the ID that the gateway has assigned.
    #[n(1)]
    User(#[n(0)] ScopedId, #[n(1)] String),
    /// The sessions and tokens of a provider's person, by subject.
    #[n(2)]
    Person(#[n(0)] ScopedId, #[n(1)] String),
}

impl AccessSubject {
    /// Returns the organization that owns it; `None` for the platform.
    pub fn owner(&self) -> Option<&OrgId> {
        let (Self::Role(id) | Self::User(id, _) | Self::Person(id, _)) = self;
        id.org.as_ref()
    }
}
