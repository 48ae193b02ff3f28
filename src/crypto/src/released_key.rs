//! Ed25519 with `ed25519-dalek`'s key type, which released functions of `peat-gateway-mesh` take and return.
//!
//! Other crates treat that type as a container for the seed, and use it only through these functions. New code uses
//! `ed25519::KeyPair`.

pub use ed25519_dalek::SigningKey;

use crate::ed25519::SIGNATURE_BYTES;
use crate::library::ed25519 as library;

/// Returns the public key.
pub fn public_key(key: &SigningKey) -> [u8; 32] {
    library::released_public_key(key)
}

/// Signs a message. The signature is deterministic.
pub fn sign(key: &SigningKey, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
    library::sign_with_released_key(key, message)
}
