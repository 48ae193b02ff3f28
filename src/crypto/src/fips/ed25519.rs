//! Ed25519, with the same signatures and the same verdicts as in the standard build.

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

use crate::parameters::ed25519::{SEED_BYTES, SIGNATURE_BYTES, is_valid_key};

pub(crate) struct KeyPair(Ed25519KeyPair);

impl KeyPair {
    pub(crate) fn from_seed(seed: &[u8; SEED_BYTES]) -> Self {
        Self(Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed"))
    }

    pub(crate) fn public_key(&self) -> [u8; 32] {
        self.0.public_key().as_ref().try_into().expect("a public key has 32 bytes")
    }

    pub(crate) fn sign(&self, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
        self.0.sign(message).as_ref().try_into().expect("a signature has 64 bytes")
    }
}

/// The module accepts points of small order, as RFC 8032 allows, so they are rejected before it is asked.
pub(crate) fn verify(
    public_key: &[u8; 32],
    message: &[u8],
    signature: &[u8; SIGNATURE_BYTES],
) -> bool {
    let commitment = signature.first_chunk().expect("a signature starts with a point");
    is_valid_key(public_key)
        && is_valid_key(commitment)
        && UnparsedPublicKey::new(&ED25519, public_key).verify(message, signature).is_ok()
}
