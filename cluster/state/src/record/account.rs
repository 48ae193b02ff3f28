//! What the gateway knows about whether a person still has access at their identity provider (ADR 0054).

use minicbor::{Decode, Encode};

use super::Person;
use crate::ids::Hash32;

/// A provider's most recent statement about a person. The person's API tokens depend on it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Account {
    /// The person, with the name and groups that the provider last confirmed.
    #[n(0)]
    pub person: Person,
    /// Unix time of that confirmation, in ms.
    #[n(1)]
    pub confirmed_at: u64,
    /// Unix time in ms at which the person's access was last called into question; 0 if it never was.
    #[n(2)]
    pub suspended_at: u64,
    /// Unix time in ms of the last offboarding; 0 if there was none. Earlier access tokens are rejected.
    #[n(3)]
    pub offboarded_at: u64,
    /// The SCIM user that the person was last matched with, so that a new name doesn't evade a deactivation.
    #[n(4)]
    pub scim_user: Option<String>,
}

impl Account {
    /// Whether the person's API tokens are suspended until the provider confirms the person again.
    pub fn is_suspended(&self) -> bool {
        self.confirmed_at <= self.suspended_at
    }
}

/// When and under which settings the provider last confirmed a session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SessionBasis {
    /// Unix time of the confirmation, in ms.
    #[n(0)]
    pub validated_at: u64,
    /// The provider's revision at that time. While it is current, so is `trust`.
    #[n(1)]
    pub provider_revision: u64,
    /// A hash of the provider's settings that decide whom it admits.
    #[n(2)]
    pub trust: Hash32,
    /// Whether the session has a refresh token or a certificate with which it can be confirmed again.
    #[n(3)]
    pub can_revalidate: bool,
    /// Whether a request is waiting for the session to be revalidated.
    #[n(4)]
    pub is_requested: bool,
    /// Unix time in ms at which the session expires, if that is before its maximum lifetime.
    #[n(5)]
    pub ends_at: Option<u64>,
}

/// What an offboarding revoked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Offboarded {
    /// Number of sessions.
    #[n(0)]
    pub sessions: u32,
    /// Number of API tokens.
    #[n(1)]
    pub api_tokens: u32,
    /// Number of unused approvals that the person had requested or granted.
    #[n(2)]
    pub approvals: u32,
    /// Number of usable enrollment tokens that the person had created. Since version 12.
    #[n(3)]
    pub enrollment_tokens: Option<u32>,
    /// Number of roles that were bound to the person rather than to a group. Since version 12.
    #[n(4)]
    pub role_bindings: Option<u32>,
}
