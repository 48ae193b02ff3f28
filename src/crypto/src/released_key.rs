//! Ed25519 with `ed25519-dalek`'s key type, which released functions of `peat-gateway-mesh` take and return.
//!
//! Other crates treat that type as a container for the seed, and use it only through these functions. New code uses
//! `ed25519::KeyPair`.

use ed25519_dalek::Signer;
pub use ed25519_dalek::SigningKey;

use crate::ed25519::SIGNATURE_BYTES;

/// Returns the public key.
pub fn public_key(key: &SigningKey) -> [u8; 32] {
    key.verifying_key().to_bytes()
}

/// Signs a message. The signature is deterministic.
pub fn sign(key: &SigningKey, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
    key.sign(message).to_bytes()
}
