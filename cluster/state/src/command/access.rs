//! Commands that change API access. The proposer has already authorized each request and hashed or
//! encrypted its secrets.

use minicbor::{Decode, Encode};

use super::ChangeLifecycle;
use crate::ids::{Hash32, OrgId, ScopedId};
use crate::record::{Grant, Grantee, GuardedAction, Holder, SealedSecret, SessionBasis, TimedHash};

/// A change to providers, roles, API tokens, sessions or approvals. Each is rejected with `not_found` if the
/// record that it refers to doesn't exist.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeAccess {
    /// Adds or changes an identity provider.
    #[n(0)]
    PutProvider(#[n(0)] PutProvider),
    /// Deletes a provider, along with its users' roles and sessions.
    #[n(1)]
    DeleteProvider {
        /// The provider to delete.
        #[n(0)]
        name: ScopedId,
        /// The revision that the client saw (`If-Match`).
        #[n(1)]
        expected_revision: Option<u64>,
    },
    /// Grants a role. Rejected with: `already_exists`, `invalid_grant`, `quota_exceeded`.
    #[n(2)]
    GrantRole {
        /// The person or group that gets the role.
        #[n(0)]
        grantee: Grantee,
        /// The role and its scope.
        #[n(1)]
        grant: Grant,
    },
    /// Deletes the role binding with this ID.
    #[n(3)]
    WithdrawRole(#[n(0)] ScopedId),
    /// Creates an API token.
    #[n(4)]
    CreateApiToken(#[n(0)] CreateApiToken),
    /// Rotates an API token's secret.
    #[n(5)]
    RotateApiToken(#[n(0)] RotateApiToken),
    /// Deletes the API token with this ID.
    #[n(6)]
    DeleteApiToken(#[n(0)] ScopedId),
    /// Records a use of this API token. Not audited.
    #[n(7)]
    NoteTokenUse(#[n(0)] ScopedId),
    /// Signs the actor in.
    #[n(8)]
    OpenSession(#[n(0)] OpenSession),
    /// Resets this session's idle timeout. Not audited.
    #[n(9)]
    NoteSessionUse(#[n(0)] ScopedId),
    /// Revokes the session with this ID.
    #[n(10)]
    EndSession(#[n(0)] ScopedId),
    /// Revokes all of the actor's sessions that belong to this organization or to the platform.
    #[n(11)]
    EndOwnSessions(#[n(0)] Option<OrgId>),
    /// Revokes sessions at a provider's request.
    #[n(12)]
    EndProviderSessions(#[n(0)] EndProviderSessions),
    /// Enables or disables the two-person rule. Rejected with: `approval_required`.
    #[n(13)]
    SetTwoPersonRule {
        /// The organization that the setting applies to.
        #[n(0)]
        org_id: OrgId,
        /// Whether dangerous actions require two people.
        #[n(1)]
        enabled: bool,
    },
    /// Requests a second person's approval. Rejected with: `invalid_reason`, `quota_exceeded`.
    #[n(14)]
    RequestApproval {
        /// The new approval's ID, with its organization.
        #[n(0)]
        id: ScopedId,
        /// The action to approve.
        #[n(1)]
        act: GuardedAction,
        /// The actor's justification.
        #[n(2)]
        reason: String,
    },
    /// Approves the request with this ID. Rejected with: `own_request`.
    #[n(15)]
    Approve(#[n(0)] ScopedId),
    /// Withdraws or denies the request with this ID.
    #[n(16)]
    DeleteApproval(#[n(0)] ScopedId),
    /// Revalidates, offboards or provisions people. Since cluster version 8.
    #[n(30)]
    Lifecycle(#[n(0)] ChangeLifecycle),
    /// Stores what was fetched from a provider's servers, without changing the provider's revision.
    /// Rejected with: `precondition_failed`, `invalid_settings`.
    #[n(25)]
    StoreFetched {
        /// The provider that was contacted.
        #[n(0)]
        name: ScopedId,
        /// The revision of the settings that were used.
        #[n(1)]
        revision: u64,
        /// The new value of [`crate::record::Provider::fetched`].
        #[n(2)]
        fetched: String,
        /// A description of the content, for the audit log.
        #[n(3)]
        summary: String,
    },
}

impl ChangeAccess {
    /// Whether the change writes accounts, directories or the basis of a session.
    pub(super) fn is_lifecycle(&self) -> bool {
        match self {
            Self::OpenSession(c) => c.basis.is_some() || c.secret.is_some(),
            other => matches!(other, Self::Lifecycle(_)),
        }
    }

    /// Returns the organization that is changed; `None` for the platform.
    pub fn owner(&self) -> Option<&OrgId> {
        match self {
            Self::PutProvider(PutProvider { name: id, .. })
            | Self::DeleteProvider { name: id, .. }
            | Self::StoreFetched { name: id, .. }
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
            Self::Lifecycle(change) => change.owner(),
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

impl From<ChangeLifecycle> for super::Command {
    fn from(change: ChangeLifecycle) -> Self {
        ChangeAccess::Lifecycle(change).into()
    }
}

/// Adds or updates an identity provider. Disabling a provider revokes its users' sessions.
///
/// Rejected with: `already_exists`, `precondition_failed`, `record_version_conflict`, `invalid_settings`,
/// `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PutProvider {
    /// The provider's ID, with the organization that owns the provider.
    #[n(0)]
    pub name: ScopedId,
    /// The revision that the settings were derived from; `None` adds a provider.
    #[n(1)]
    pub replaces_revision: Option<u64>,
    /// Whether the provider is trusted to authenticate users.
    #[n(2)]
    pub enabled: bool,
    /// The kind and all its settings, as JSON.
    #[n(3)]
    pub settings: String,
    /// A new secret, bound to the provider's next secret version; `None` keeps the current one.
    #[n(4)]
    pub secret: Option<SealedSecret>,
    /// Whether to revoke the sessions of the provider's users because the new settings invalidate them.
    /// This also suspends the API tokens that the users created.
    #[n(5)]
    pub ends_sessions: bool,
}

/// Creates an API token. Rejected with: `already_exists`, `invalid_grant`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateApiToken {
    /// The token's ID, unique within the grant's organization.
    #[n(0)]
    pub id: String,
    /// The name in the audit log.
    #[n(1)]
    pub name: String,
    /// The token's role and its scope.
    #[n(2)]
    pub grant: Grant,
    /// The networks from which the token is accepted; empty allows all.
    #[n(3)]
    pub networks: Vec<String>,
    /// SHA-256 of the secret.
    #[n(4)]
    pub secret_hash: Hash32,
    /// The token's lifetime, starting now.
    #[n(5)]
    pub valid_for_ms: u64,
}

/// Rotates an API token's secret. Rejected with: `precondition_failed`.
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
    /// The new secret's lifetime, starting now.
    #[n(3)]
    pub valid_for_ms: u64,
    /// How long the current secret remains valid, capped at its original expiration.
    #[n(4)]
    pub overlap_ms: u64,
}

/// Creates a session for the actor. Rejected with: `proof_used`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenSession {
    /// The session's ID, which begins with [`crate::record::Session::id_prefix`].
    #[n(0)]
    pub id: ScopedId,
    /// SHA-256 of the cookie's value.
    #[n(1)]
    pub secret_hash: Hash32,
    /// The credential that the actor presented.
    #[n(2)]
    pub holder: Holder,
    /// A single-use credential, which can create only one session.
    #[n(3)]
    pub proof: Option<TimedHash>,
    /// The provider's confirmation of a person. Since cluster version 8.
    #[n(4)]
    pub basis: Option<SessionBasis>,
    /// The encrypted tokens or certificates for revalidation and logout. Since cluster version 8.
    #[n(5)]
    pub secret: Option<SealedSecret>,
}

/// Revokes the sessions of a provider's users that match all specified fields.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EndProviderSessions {
    /// The provider that the users signed in with.
    #[n(0)]
    pub provider: ScopedId,
    /// The provider's stable ID for a user.
    #[n(1)]
    pub subject: Option<String>,
    /// The provider's ID for a sign-in session.
    #[n(2)]
    pub provider_session: Option<String>,
    /// The provider's logout token, which must not revoke later sessions if it is replayed.
    #[n(3)]
    pub proof: Option<TimedHash>,
}
