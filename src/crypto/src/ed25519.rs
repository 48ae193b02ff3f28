//! Ed25519 (RFC 8032).

use crate::library::ed25519 as library;
pub use crate::parameters::ed25519::{SEED_BYTES, SIGNATURE_BYTES, is_valid_key};

/// A private key and its public key. It is zeroized when it is dropped.
pub struct KeyPair(library::KeyPair);

impl KeyPair {
    /// Loads a private key. Any bytes are one.
    pub fn from_seed(seed: &[u8; SEED_BYTES]) -> Self {
        Self(library::KeyPair::from_seed(seed))
    }

    /// Returns the public key.
    pub fn public_key(&self) -> [u8; 32] {
        self.0.public_key()
    }

    /// Signs a message. The signature is deterministic.
    pub fn sign(&self, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
        self.0.sign(message)
    }
}

/// Whether the owner of the key signed the message.
///
/// This is stricter than RFC 8032. It rejects keys and signatures of small order, because with such a key one
/// signature is valid for many messages.
pub fn verify(public_key: &[u8; 32], message: &[u8], signature: &[u8; SIGNATURE_BYTES]) -> bool {
    library::verify(public_key, message, signature)
}
