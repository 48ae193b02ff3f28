//! API credentials: API tokens and sessions. Only hashes of their secrets are stored.

use minicbor::{Decode, Encode};

use super::{Grant, Identity, Person, PersonId, Stamp};
use crate::hash::sha256;
use crate::ids::{Hash32, ScopedId};

/// Maximum number of API tokens per organization, or for the platform; more are rejected.
pub const API_TOKENS_MAX: usize = 1000;
/// Default idle timeout of sessions, in ms.
pub const SESSION_IDLE_MS: u64 = 30 * 60_000;
/// Maximum session lifetime, in ms.
pub const SESSION_LIFE_MS: u64 = 12 * 3_600_000;
/// Maximum number of sessions per principal. An additional session evicts the least recently used one.
pub const SESSIONS_PER_PRINCIPAL_MAX: usize = 32;

/// A credential for programmatic access, with one role.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApiToken {
    /// The token's ID, which is not secret.
    #[n(0)]
    pub id: ScopedId,
    /// The name in the audit log; unique among the owner's tokens.
    #[n(1)]
    pub name: String,
    /// The token's role and its scope.
    #[n(2)]
    pub grant: Grant,
    /// The networks from which the token is accepted; empty allows all.
    #[n(3)]
    pub networks: Vec<String>,
    /// The current secret and the token's expiration.
    #[n(4)]
    pub secret: TimedHash,
    /// The secret before the last rotation, and the end of the overlap.
    #[n(5)]
    pub previous: Option<TimedHash>,
    /// Unix time of the last recorded use, in ms.
    #[n(6)]
    pub last_used_at: Option<u64>,
    /// The principal that created or rotated the token, and when.
    #[n(7)]
    pub stamp: Stamp,
    /// Who received the current secret by creating or rotating the token. If another token did so, this is that
    /// token's creator, or the token itself if its creator is unknown. `None` before cluster version 8.
    #[n(8)]
    pub creator: Option<Identity>,
}

impl ApiToken {
    /// Returns the name in the audit log. Provider IDs can't contain spaces, so it never collides with a user.
    pub fn principal(&self) -> String {
        match &self.id.org {
            Some(org) => format!("{} (token of {org})", self.name),
            None => format!("{} (platform token)", self.name),
        }
    }

    /// Returns when the secret with this hash expires; `None` if the token has no such secret.
    pub fn end_of(&self, hash: Hash32) -> Option<u64> {
        let mut secrets = std::iter::once(&self.secret).chain(&self.previous);
        secrets.find(|secret| secret.hash == hash).map(|secret| secret.until)
    }
}

/// The hash of a secret or credential, with its expiration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TimedHash {
    /// SHA-256 of the secret or credential.
    #[n(0)]
    pub hash: Hash32,
    /// When the secret or credential expires, in Unix ms.
    #[n(1)]
    pub until: u64,
}

/// A sign-in session, replicated to every node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Session {
    /// The session's ID, which begins with [`Session::id_prefix`].
    #[n(0)]
    pub id: ScopedId,
    /// SHA-256 of the cookie's value.
    #[n(1)]
    pub secret_hash: Hash32,
    /// The holder's name in the audit log.
    #[n(2)]
    pub principal: String,
    /// The credential that the holder presented at sign-in.
    #[n(3)]
    pub holder: Holder,
    /// The address from which the holder signed in.
    #[n(4)]
    pub source: String,
    /// Unix time of the sign-in, in ms.
    #[n(5)]
    pub created_at: u64,
    /// Unix time of the last recorded use, in ms.
    #[n(6)]
    pub last_used_at: u64,
    /// The provider's last confirmation of a person's session. Since cluster version 8.
    #[n(7)]
    pub basis: Option<super::SessionBasis>,
}

impl Session {
    /// Returns the person who signed in; `None` for a session that was opened with a token.
    pub fn person_id(&self) -> Option<PersonId> {
        match &self.holder {
            Holder::Person { person, .. } => Some(person.id()),
            Holder::AdminToken(_) | Holder::ApiToken { .. } => None,
        }
    }

    /// Returns the common prefix of a principal's session IDs, which keeps the sessions in one
    /// range of keys.
    pub fn id_prefix(principal: &str) -> String {
        let mut prefix = sha256([principal.as_bytes()]).to_string();
        prefix.truncate(24);
        prefix
    }

    /// Returns when the session expires regardless of activity, in Unix ms.
    pub fn expires_at(&self) -> u64 {
        let ends_at = self.basis.as_ref().and_then(|basis| basis.ends_at);
        self.created_at.saturating_add(SESSION_LIFE_MS).min(ends_at.unwrap_or(u64::MAX))
    }

    /// Returns when the session expires if it stays idle and the cluster has the default timeout, in Unix ms.
    pub fn idle_until(&self) -> u64 {
        self.last_used_at.saturating_add(SESSION_IDLE_MS).min(self.expires_at())
    }
}

/// The credential that a session was issued for. The session is valid only as long as that credential.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Holder {
    /// The admin token, hashed with the session's secret so that a snapshot can't be used to guess the token.
    #[n(0)]
    AdminToken(#[n(0)] Hash32),
    /// One secret of an API token.
    #[n(1)]
    ApiToken {
        /// The ID of the API token.
        #[n(0)]
        id: ScopedId,
        /// SHA-256 of the secret that was presented.
        #[n(1)]
        secret_hash: Hash32,
    },
    /// A credential from an identity provider.
    #[n(2)]
    Person {
        /// The user that the provider authenticated.
        #[n(0)]
        person: Person,
        /// The provider's ID for the sign-in, which the provider can use to revoke the session.
        #[n(1)]
        provider_session: Option<String>,
    },
}
