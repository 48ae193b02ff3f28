//! The sizes of Ed25519, and the public keys that both builds accept.

use ed25519_dalek::VerifyingKey;

/// Length of a private key, in bytes.
pub const SEED_BYTES: usize = 32;
/// Length of a signature, in bytes.
pub const SIGNATURE_BYTES: usize = 64;

/// Whether a signature can be verified with the key: it is a point on the curve, and not of small order.
///
/// The FIPS module has no such check. It involves no secret, and can only reject what the module would accept.
pub fn is_valid_key(public_key: &[u8; 32]) -> bool {
    VerifyingKey::from_bytes(public_key).is_ok_and(|key| !key.is_weak())
}
