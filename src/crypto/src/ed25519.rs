//! Ed25519 (RFC 8032).

use zeroize::Zeroizing;

use crate::library::ed25519 as library;
pub use crate::parameters::ed25519::{SEED_BYTES, SIGNATURE_BYTES, is_valid_key};

/// A private key and its public key. It is zeroized when it is dropped.
pub struct KeyPair {
    seed: Zeroizing<[u8; SEED_BYTES]>,
    loaded: library::KeyPair,
}

impl Clone for KeyPair {
    fn clone(&self) -> Self {
        Self::from_seed(&self.seed)
    }
}

impl KeyPair {
    /// Loads a private key. Any bytes are one.
    pub fn from_seed(seed: &[u8; SEED_BYTES]) -> Self {
        Self { seed: Zeroizing::new(*seed), loaded: library::KeyPair::from_seed(seed) }
    }

    /// Returns the private key.
    pub fn seed(&self) -> &[u8; SEED_BYTES] {
        &self.seed
    }

    /// Returns the public key.
    pub fn public_key(&self) -> [u8; 32] {
        self.loaded.public_key()
    }

    /// Signs a message. The signature is deterministic.
    pub fn sign(&self, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
        self.loaded.sign(message)
    }
}

/// Whether the owner of the key signed the message.
///
/// This is stricter than RFC 8032. It rejects keys and signatures of small order, because with such a key one
/// signature is valid for many messages.
pub fn verify(public_key: &[u8; 32], message: &[u8], signature: &[u8; SIGNATURE_BYTES]) -> bool {
    library::verify(public_key, message, signature)
}
