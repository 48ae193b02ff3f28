//! What callers show to the API: API tokens and sessions. Only hashes of their secrets are stored.

use minicbor::{Decode, Encode};

use super::{Grant, Person, Stamp};
use crate::hash::sha256;
use crate::ids::{Hash32, ScopedId};

/// Most API tokens of one organisation, or of the platform; a further one is refused.
pub const API_TOKENS_MAX: usize = 1000;
/// How long a session lasts without use, in ms.
pub const SESSION_IDLE_MS: u64 = 30 * 60_000;
/// How long a session lasts at most, in ms.
pub const SESSION_LIFE_MS: u64 = 12 * 3_600_000;
/// Most sessions of one principal; a further one ends the session that was used longest ago.
pub const SESSIONS_PER_PRINCIPAL_MAX: usize = 32;

/// A program's credential, with one role.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApiToken {
    /// The token's id, which is no secret.
    #[n(0)]
    pub id: ScopedId,
    /// The name in the audit log; unique among the owner's tokens.
    #[n(1)]
    pub name: String,
    /// The token's role, and where the role counts.
    #[n(2)]
    pub grant: Grant,
    /// The networks from which the token is taken; empty for all.
    #[n(3)]
    pub networks: Vec<String>,
    /// The newest secret, and the token's end.
    #[n(4)]
    pub secret: TimedHash,
    /// The secret before the last rotation, and the end of the overlap.
    #[n(5)]
    pub previous: Option<TimedHash>,
    /// Unix time of the last noted use, in ms.
    #[n(6)]
    pub last_used_at: Option<u64>,
    /// The principal that made or rotated the token, and when.
    #[n(7)]
    pub stamp: Stamp,
}

impl ApiToken {
    /// Returns the name in the audit log. No provider's id has a space, so no person has this name.
    pub fn principal(&self) -> String {
        match &self.id.org {
            Some(org) => format!("{} (token of {org})", self.name),
            None => format!("{} (platform token)", self.name),
        }
    }

    /// Returns the end of the secret with this hash; `None` where the token has no such secret.
    pub fn end_of(&self, hash: Hash32) -> Option<u64> {
        let mut secrets = std::iter::once(&self.secret).chain(&self.previous);
        secrets.find(|secret| secret.hash == hash).map(|secret| secret.until)
    }
}

/// The hash of a secret or a proof that counts for a limited time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TimedHash {
    /// SHA-256 of the secret or proof.
    #[n(0)]
    pub hash: Hash32,
    /// Unix time in ms from which on the secret or proof is refused.
    #[n(1)]
    pub until: u64,
}

/// A sign-in that every node knows.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Session {
    /// The session's id, which begins with [`Session::id_prefix`].
    #[n(0)]
    pub id: ScopedId,
    /// SHA-256 of the cookie's value.
    #[n(1)]
    pub secret_hash: Hash32,
    /// The holder's name in the audit log.
    #[n(2)]
    pub principal: String,
    /// What the holder showed at sign-in.
    #[n(3)]
    pub holder: Holder,
    /// The address from which the holder signed in.
    #[n(4)]
    pub source: String,
    /// Unix time of the sign-in, in ms.
    #[n(5)]
    pub created_at: u64,
    /// Unix time of the last noted use, in ms.
    #[n(6)]
    pub last_used_at: u64,
}

impl Session {
    /// Returns the common prefix of a principal's session ids, which keeps the sessions in one
    /// range of keys.
    pub fn id_prefix(principal: &str) -> String {
        let mut prefix = sha256([principal.as_bytes()]).to_string();
        prefix.truncate(24);
        prefix
    }

    /// Returns when the session ends however much it is used, in Unix ms.
    pub fn expires_at(&self) -> u64 {
        self.created_at.saturating_add(SESSION_LIFE_MS)
    }

    /// Returns when the session ends unless it is used before, in Unix ms.
    pub fn idle_until(&self) -> u64 {
        self.last_used_at.saturating_add(SESSION_IDLE_MS).min(self.expires_at())
    }
}

/// What a session was given for. The session ends with that credential.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Holder {
    /// The administrator's token, hashed with the session's secret so that a snapshot helps nobody guess the token.
    #[n(0)]
    AdminToken(#[n(0)] Hash32),
    /// One secret of an API token.
    #[n(1)]
    ApiToken {
        /// The id of the API token.
        #[n(0)]
        id: ScopedId,
        /// SHA-256 of the secret that was shown.
        #[n(1)]
        secret_hash: Hash32,
    },
    /// A provider's proof.
    #[n(2)]
    Person {
        /// Whom the provider vouched for.
        #[n(0)]
        person: Person,
        /// The provider's own id of the sign-in, by which the provider may end the session.
        #[n(1)]
        provider_session: Option<String>,
    },
}
