//! Envelope encryption of secrets: the envelope format, the key providers, and the keyring.
//!
//! ```text
//!   secret ──AES-256-GCM(data key)──► ciphertext          bound to: seal domain, org, kind, record, version
//!               data key ──provider──► wrapped data key   bound to the same, and to provider and key ID
//!
//!   envelope = header │ wrapped data key │ nonce │ commitment │ ciphertext and tag
//! ```
//!
//! Secrets are encrypted before they are proposed, so the log, snapshots and peer traffic contain only
//! envelopes. Every envelope has its own data key. Decryption fails if an envelope was moved to another
//! record, rolled back to an older version, or copied to another cluster.
//!
//! * [`ring`]: all of this node's keys. The cluster decides which one is active for encryption.
//! * `genesis`: decrypts a formation's root of trust.
//! * [`envelope`]: the binary format, version 2, and the read-only legacy version 1.
//! * [`local`]: the provider that uses the same key-encryption key on every node.
//! * `vault`, `transit`: Vault and OpenBao. `kms`: AWS KMS. These providers are remote, so [`guard`] applies a
//!   timeout to each request and [`cache`] caches data keys.
//! * [`stream`]: encrypts backups.
//! * [`check`]: verifies that a node has the cluster's key.

#[cfg(feature = "aws-kms")]
mod aws_http;
#[cfg(feature = "aws-kms")]
mod aws_identity;
#[cfg_attr(
    not(any(feature = "vault", feature = "aws-kms")),
    allow(dead_code, reason = "only remote providers need it")
)]
mod cache;
pub mod check;
pub mod envelope;
mod genesis;
#[cfg_attr(
    not(any(feature = "vault", feature = "aws-kms")),
    allow(dead_code, reason = "only remote providers need it")
)]
mod guard;
mod key;
#[cfg(feature = "aws-kms")]
mod kms;
pub mod local;
mod plaintext;
mod provider_error;
pub mod ring;
pub mod stream;
#[cfg(test)]
mod tests;
#[cfg(feature = "vault")]
mod transit;
#[cfg(feature = "vault")]
mod vault;

use peat_gateway_state::Space;
use thiserror::Error;

#[cfg(feature = "aws-kms")]
pub use aws_identity::{AwsIdentity, NoAwsCredentials};
pub use cache::DATA_KEYS_MAX;
#[cfg(feature = "aws-kms")]
pub use kms::{KmsKey, aws_config};
pub use local::{Kek, KekFileError, NotAKek};
pub use ring::{KeySource, Keyring};
#[cfg(feature = "vault")]
pub use transit::TransitKey;
#[cfg(feature = "vault")]
pub use vault::{GivenSecret, Login, Vault, VaultError, VaultSettings};

/// Maximum size of a secret, in bytes.
pub const SECRET_BYTES_MAX: usize = 640 << 10;

/// Identifies the record that a secret is encrypted for. An envelope decrypts only with the same binding.
#[derive(Clone, Copy, Debug)]
pub struct Binding<'a> {
    /// The cluster's seal domain, which is preserved across a restore.
    pub seal_domain: [u8; 16],
    /// The organization ID; empty for the cluster's own secrets.
    pub org: &'a str,
    /// The kind of secret that the record holds.
    pub kind: SecretKind,
    /// The record's ID within its kind, such as an app ID or a sink ID.
    pub record: &'a str,
    /// The record version. An envelope for another version fails to decrypt.
    pub version: u64,
}

impl Binding<'_> {
    /// Encodes the binding as additional authenticated data, with each part prefixed by its length.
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

/// The kind of an encrypted secret, which is part of its binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretKind {
    /// A formation's genesis.
    Genesis,
    /// A sink's credentials (JSON).
    SinkCredentials,
    /// An identity provider's secret. Platform-level providers are bound to an empty organization ID.
    ProviderSecret,
    /// The known plaintext used to detect a wrong key at startup.
    KeyCheck,
    /// The Ed25519 key that signs audit checkpoints.
    AuditKey,
    /// The credentials for forwarding an audit chain (JSON).
    ForwardingCredentials,
    /// The gateway's private key on the port that formations share.
    SharedPortKey,
    /// A session's refresh token and ID token, or its certificates (JSON).
    SessionSecret,
}

impl SecretKind {
    /// Returns the name that is bound into envelopes and shown in errors. These names must never change.
    pub const fn name(self) -> &'static str {
        match self {
            SecretKind::Genesis => "genesis",
            SecretKind::SinkCredentials => "sink credentials",
            SecretKind::ProviderSecret => "provider secret",
            SecretKind::KeyCheck => "key check",
            SecretKind::AuditKey => "audit key",
            SecretKind::ForwardingCredentials => "forwarding credentials",
            SecretKind::SharedPortKey => "shared port key",
            SecretKind::SessionSecret => "session secret",
        }
    }

    /// Returns the kind of secret stored in a key space, or `None` if the space isn't in
    /// [`peat_gateway_state::space::SEALED`].
    pub const fn of(space: Space) -> Option<Self> {
        match space {
            Space::Genesis => Some(SecretKind::Genesis),
            Space::SinkCredentials => Some(SecretKind::SinkCredentials),
            Space::ProviderSecret => Some(SecretKind::ProviderSecret),
            Space::SharedPortKey => Some(SecretKind::SharedPortKey),
            Space::SessionSecret => Some(SecretKind::SessionSecret),
            Space::AuditKey => Some(SecretKind::AuditKey),
            Space::ForwardingCredentials => Some(SecretKind::ForwardingCredentials),
            _ => None,
        }
    }
}

/// A secret could not be encrypted or decrypted.
#[derive(Debug, Error)]
pub enum KeyError {
    /// The envelope is corrupt, or is bound to another record, version or cluster.
    #[error("could not decrypt the {kind} of {record}: {reason}")]
    Rejected {
        /// The name of the secret's kind.
        kind: &'static str,
        /// The record whose secret could not be decrypted.
        record: String,
        /// Why decryption failed.
        reason: String,
    },
    /// This node doesn't have the key that encrypted the secret.
    #[error(
        "could not decrypt the {kind} of {record}: it was encrypted with {sealed_with}, but this node has {have}"
    )]
    WrongKey {
        /// The name of the secret's kind.
        kind: &'static str,
        /// The record whose secret could not be decrypted.
        record: String,
        /// Name of the key in the envelope.
        sealed_with: String,
        /// Names of this node's keys.
        have: String,
    },
    /// The secret is larger than [`SECRET_BYTES_MAX`].
    #[error("could not encrypt a secret of {bytes} bytes: the limit is {SECRET_BYTES_MAX} bytes")]
    TooLarge {
        /// The size of the rejected secret.
        bytes: usize,
    },
    /// The key provider is unavailable. The operation had no effect.
    #[error("the key provider is not reachable: {0}")]
    Unavailable(String),
}
