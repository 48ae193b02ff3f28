//! Requests that change access to the API. The proposer has authorised each request, and hashed or
//! sealed its secrets.

use minicbor::{Decode, Encode};

use crate::ids::{Hash32, OrgId, ScopedId};
use crate::record::{Grant, Grantee, GuardedAct, Holder, SealedSecret, TimedHash};

/// A change of providers, roles, API tokens, sessions or approvals. Each is refused with `not_found` where the record
/// that it names doesn't exist.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeAccess {
    /// Adds or changes an identity provider.
    #[n(0)]
    PutProvider(#[n(0)] PutProvider),
    /// Deletes a provider with the roles and sessions of its people.
    #[n(1)]
    DeleteProvider {
        /// The provider to delete.
        #[n(0)]
        name: ScopedId,
        /// The revision that the client saw (`If-Match`).
        #[n(1)]
        expected_revision: Option<u64>,
    },
    /// Gives a role. Refused: `already_exists`, `invalid_grant`, `quota_exceeded`.
    #[n(2)]
    GrantRole {
        /// The person or group that gets the role.
        #[n(0)]
        grantee: Grantee,
        /// The role, and where the role counts.
        #[n(1)]
        grant: Grant,
    },
    /// Deletes the role binding with this id.
    #[n(3)]
    WithdrawRole(#[n(0)] ScopedId),
    /// Makes an API token.
    #[n(4)]
    CreateApiToken(#[n(0)] CreateApiToken),
    /// Gives an API token a new secret.
    #[n(5)]
    RotateApiToken(#[n(0)] RotateApiToken),
    /// Deletes the API token with this id.
    #[n(6)]
    DeleteApiToken(#[n(0)] ScopedId),
    /// Notes that this API token is in use. Has no audit entry.
    #[n(7)]
    NoteTokenUse(#[n(0)] ScopedId),
    /// Signs the actor in.
    #[n(8)]
    OpenSession(#[n(0)] OpenSession),
    /// Keeps this session from ending for want of use. Has no audit entry.
    #[n(9)]
    NoteSessionUse(#[n(0)] ScopedId),
    /// Ends the session with this id.
    #[n(10)]
    EndSession(#[n(0)] ScopedId),
    /// Ends all of the actor's sessions, which this organisation or the platform owns.
    #[n(11)]
    EndOwnSessions(#[n(0)] Option<OrgId>),
    /// Ends sessions at a provider's word.
    #[n(12)]
    EndProviderSessions(#[n(0)] EndProviderSessions),
    /// Switches the two-person rule on or off. Refused: `approval_required`.
    #[n(13)]
    SetTwoPersonRule {
        /// The organisation that chooses.
        #[n(0)]
        org_id: OrgId,
        /// Whether dangerous acts take two people from now on.
        #[n(1)]
        enabled: bool,
    },
    /// Asks for a second person's consent. Refused: `invalid_reason`, `quota_exceeded`.
    #[n(14)]
    RequestApproval {
        /// The new approval's id, with its organisation.
        #[n(0)]
        id: ScopedId,
        /// What the actor wants to do.
        #[n(1)]
        act: GuardedAct,
        /// Why, in the actor's words.
        #[n(2)]
        reason: String,
    },
    /// Consents to the request with this id. Refused: `own_request`.
    #[n(15)]
    Approve(#[n(0)] ScopedId),
    /// Withdraws or denies the request with this id.
    #[n(16)]
    DeleteApproval(#[n(0)] ScopedId),
}

impl ChangeAccess {
    /// Returns the organisation that is changed; `None` for the platform.
    pub fn owner(&self) -> Option<&OrgId> {
        match self {
            Self::PutProvider(PutProvider { name: id, .. })
            | Self::DeleteProvider { name: id, .. }
            | Self::WithdrawRole(id)
            | Self::RotateApiToken(RotateApiToken { id, .. })
            | Self::DeleteApiToken(id)
            | Self::NoteTokenUse(id)
            | Self::OpenSession(OpenSession { id, .. })
            | Self::NoteSessionUse(id)
            | Self::EndSession(id)
            | Self::EndProviderSessions(EndProviderSessions { provider: id, .. })
            | Self::RequestApproval { id, .. }
            | Self::Approve(id)
            | Self::DeleteApproval(id) => id.org.as_ref(),
            Self::GrantRole { grant, .. } | Self::CreateApiToken(CreateApiToken { grant, .. }) => {
                grant.org_id.as_ref()
            }
            Self::EndOwnSessions(org) => org.as_ref(),
            Self::SetTwoPersonRule { org_id, .. } => Some(org_id),
        }
    }
}

impl From<ChangeAccess> for super::Command {
    fn from(change: ChangeAccess) -> Self {
        Self::ChangeAccess(Box::new(change))
    }
}

/// Adds or changes an identity provider. Switching a provider off ends its people's sessions.
///
/// Refused: `already_exists`, `precondition_failed`, `record_version_conflict`, `invalid_settings`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PutProvider {
    /// The provider's id, with the organisation that owns the provider.
    #[n(0)]
    pub name: ScopedId,
    /// The revision that the settings were derived from; `None` adds a provider.
    #[n(1)]
    pub replaces_revision: Option<u64>,
    /// Whether the provider's word counts from now on.
    #[n(2)]
    pub enabled: bool,
    /// The kind and all its settings, as JSON.
    #[n(3)]
    pub settings: String,
    /// A new secret, bound to the provider's next secret version; `None` keeps the present one.
    #[n(4)]
    pub secret: Option<SealedSecret>,
    /// Whether the sessions of the provider's people end, because the new settings no longer vouch for them.
    #[n(5)]
    pub ends_sessions: bool,
}

/// Makes an API token. Refused: `already_exists`, `invalid_grant`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateApiToken {
    /// The token's id, unique within the grant's organisation.
    #[n(0)]
    pub id: String,
    /// The name in the audit log.
    #[n(1)]
    pub name: String,
    /// The token's role, and where the role counts.
    #[n(2)]
    pub grant: Grant,
    /// The networks from which the token is taken; empty for all.
    #[n(3)]
    pub networks: Vec<String>,
    /// SHA-256 of the secret.
    #[n(4)]
    pub secret_hash: Hash32,
    /// How long the token lasts from now.
    #[n(5)]
    pub valid_for_ms: u64,
}

/// Gives an API token a new secret. Refused: `precondition_failed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RotateApiToken {
    /// The token to rotate.
    #[n(0)]
    pub id: ScopedId,
    /// The revision that the client saw (`If-Match`).
    #[n(1)]
    pub expected_revision: Option<u64>,
    /// SHA-256 of the new secret.
    #[n(2)]
    pub secret_hash: Hash32,
    /// How long the new secret lasts from now.
    #[n(3)]
    pub valid_for_ms: u64,
    /// How long the present secret still works, though never beyond its own end.
    #[n(4)]
    pub overlap_ms: u64,
}

/// Begins a session of the actor. Refused: `proof_used`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenSession {
    /// The session's id, which begins with [`crate::record::Session::id_prefix`].
    #[n(0)]
    pub id: ScopedId,
    /// SHA-256 of the cookie's value.
    #[n(1)]
    pub secret_hash: Hash32,
    /// What the actor showed.
    #[n(2)]
    pub holder: Holder,
    /// A proof that opens one session only.
    #[n(3)]
    pub proof: Option<TimedHash>,
}

/// Ends the sessions of a provider's people that match all given fields.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EndProviderSessions {
    /// The provider at which the people signed in.
    #[n(0)]
    pub provider: ScopedId,
    /// The provider's lasting id of one person.
    #[n(1)]
    pub subject: Option<String>,
    /// The provider's own id of one sign-in.
    #[n(2)]
    pub provider_session: Option<String>,
    /// The provider's logout token, which must not end later sessions when it is sent again.
    #[n(3)]
    pub proof: Option<TimedHash>,
}
