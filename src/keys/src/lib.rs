//! Sealed secrets: the envelope, the key providers, and the ring that holds them.
//!
//! ```text
//!   secret ──AES-256-GCM(data key)──► ciphertext          bound to: seal domain, org, kind, record, version
//!               data key ──provider──► wrapped data key   bound to the same, and to provider and key id
//!
//!   envelope = header │ wrapped data key │ nonce │ commitment │ ciphertext and tag
//! ```
//!
//! Secrets are sealed before they are proposed: the log, the snapshots and the wire hold envelopes
//! only. Every envelope has a data key of its own. An envelope that was moved to another record, put
//! back from an older version, or taken to another cluster doesn't open.
//!
//! * [`ring`]: all keys of this node; the cluster says which of them seals. `genesis`: opening a root of trust.
//! * [`envelope`]: the bytes, version 2, and the older version 1 that is only read.
//! * [`local`]: the provider with one key-encryption key on every node.
//! * `vault`, `transit`: Vault and OpenBao. `kms`: AWS KMS. Both are asked over the network, so
//!   [`guard`] bounds each wait, and [`cache`] keeps data keys.
//! * [`check`]: verifies that a node has the cluster's key. [`report`]: tells the cluster a node's
//!   keys.
//! * [`prefetch`]: keeps the data keys that a new leader needs at hand.

#[cfg_attr(
    not(any(feature = "vault", feature = "aws-kms")),
    allow(dead_code, reason = "only providers in the network need it")
)]
mod cache;
pub mod check;
pub mod envelope;
mod genesis;
#[cfg_attr(
    not(any(feature = "vault", feature = "aws-kms")),
    allow(dead_code, reason = "only providers in the network need it")
)]
mod guard;
mod key;
#[cfg(feature = "aws-kms")]
mod kms;
pub mod local;
mod plaintext;
pub mod prefetch;
pub mod report;
pub mod ring;
#[cfg(test)]
mod tests;
#[cfg(feature = "vault")]
mod transit;
mod trouble;
#[cfg(feature = "vault")]
mod vault;

use peat_gateway_state::Space;
use thiserror::Error;

#[cfg(feature = "aws-kms")]
pub use kms::KmsKey;
pub use local::{Kek, KekFileError, NotAKek};
pub use ring::{KeySource, Keyring};
#[cfg(feature = "vault")]
pub use transit::TransitKey;
#[cfg(feature = "vault")]
pub use vault::{GivenSecret, Login, Vault, VaultError, VaultSettings};

/// Most bytes of a secret; a larger one is refused.
pub const SECRET_BYTES_MAX: usize = 256 << 10;

/// Identifies the record that a secret is sealed for. An envelope opens only with the same binding.
#[derive(Clone, Copy, Debug)]
pub struct Binding<'a> {
    /// The cluster's seal domain, which a restore keeps.
    pub seal_domain: [u8; 16],
    /// The organisation's id; empty for the cluster's own secrets.
    pub org: &'a str,
    /// The kind of secret that the record holds.
    pub kind: SecretKind,
    /// The record's id within its kind: an app id, a sink id.
    pub record: &'a str,
    /// The record version; an envelope of another version doesn't open.
    pub version: u64,
}

impl Binding<'_> {
    /// Returns the bytes that go into additional data: every part with its length in front.
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64 + self.org.len() + self.record.len());
        for part in [
            self.seal_domain.as_slice(),
            self.org.as_bytes(),
            self.kind.name().as_bytes(),
            self.record.as_bytes(),
            &self.version.to_be_bytes(),
        ] {
            bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
            bytes.extend_from_slice(part);
        }
        bytes
    }
}

/// The kind of a sealed secret, which is part of its binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretKind {
    /// A formation's genesis.
    Genesis,
    /// A sink's credentials (JSON).
    SinkCredentials,
    /// An identity provider's secret. The platform's providers are bound to the empty organisation.
    ProviderSecret,
    /// The known plaintext that shows a wrong key at start.
    KeyCheck,
    /// The Ed25519 key that signs audit checkpoints.
    AuditKey,
    /// The credentials with which an audit chain is forwarded (JSON).
    ForwardingCredentials,
}

impl SecretKind {
    /// The name that is bound into envelopes and shown in errors; never changed.
    pub const fn name(self) -> &'static str {
        match self {
            SecretKind::Genesis => "genesis",
            SecretKind::SinkCredentials => "sink credentials",
            SecretKind::ProviderSecret => "provider secret",
            SecretKind::KeyCheck => "key check",
            SecretKind::AuditKey => "audit key",
            SecretKind::ForwardingCredentials => "forwarding credentials",
        }
    }

    /// The kind of secret that a space holds; `None` for a space that isn't among
    /// [`peat_gateway_state::space::SEALED`].
    pub const fn of(space: Space) -> Option<Self> {
        match space {
            Space::Genesis => Some(SecretKind::Genesis),
            Space::SinkCredentials => Some(SecretKind::SinkCredentials),
            Space::ProviderSecret => Some(SecretKind::ProviderSecret),
            Space::AuditKey => Some(SecretKind::AuditKey),
            Space::ForwardingCredentials => Some(SecretKind::ForwardingCredentials),
            _ => None,
        }
    }
}

/// A secret could not be sealed or opened.
#[derive(Debug, Error)]
pub enum KeyError {
    /// The envelope is damaged, or bound to another record, version or cluster.
    #[error("could not open the sealed {kind} of {record}: {reason}")]
    Refused {
        /// The name of the secret's kind.
        kind: &'static str,
        /// Names the record whose secret could not be opened.
        record: String,
        /// Why the envelope didn't open.
        reason: String,
    },
    /// This node lacks the key that sealed the secret.
    #[error(
        "could not open the sealed {kind} of {record}: it was sealed with {sealed_with}, this node has {have}"
    )]
    WrongKey {
        /// The name of the secret's kind.
        kind: &'static str,
        /// Names the record whose secret could not be opened.
        record: String,
        /// Name of the key in the envelope.
        sealed_with: String,
        /// Names of this node's keys.
        have: String,
    },
    /// The secret is larger than [`SECRET_BYTES_MAX`].
    #[error("could not seal a secret of {bytes} bytes: at most {SECRET_BYTES_MAX} are allowed")]
    TooLarge {
        /// The size of the refused secret.
        bytes: usize,
    },
    /// The key provider doesn't answer; nothing happened.
    #[error("the key provider is not reachable: {0}")]
    Unavailable(String),
}
