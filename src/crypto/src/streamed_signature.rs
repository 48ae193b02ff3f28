//! Verifies an X.509 signature over a message that is too large to hold in memory.
//!
//! The algorithms and key sizes are the same as in TLS.

use std::ops::RangeInclusive;

use crate::library::streamed_signature::Verifier;
use crate::signature::{Hash, RsaPadding};

pub(crate) const RSA_BITS: RangeInclusive<u32> = 2048..=8192;

/// A signature scheme that signs a hash of the message.
#[derive(Clone, Copy, Debug)]
pub enum Scheme {
    /// RSA with a key of 2,048 to 8,192 bits.
    Rsa(RsaPadding),
    /// ECDSA, with the signature in DER.
    Ecdsa,
}

/// The `subjectPublicKey` of a certificate.
#[derive(Clone, Copy, Debug)]
pub enum PublicKey<'a> {
    /// An RSA key in PKCS #1 form.
    Rsa(&'a [u8]),
    /// A point on P-256 in SEC 1 form.
    P256(&'a [u8]),
    /// A point on P-384 in SEC 1 form.
    P384(&'a [u8]),
}

/// A signed message that arrives in parts.
pub struct StreamedMessage(Verifier);

impl StreamedMessage {
    /// Starts with an empty message, which the owner of one of the keys should have signed.
    pub fn new(scheme: Scheme, hash: Hash, keys: &[PublicKey<'_>]) -> Self {
        Self(Verifier::new(scheme, hash, keys))
    }

    /// Appends to the message.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the position of the first key that verifies the signature. One that doesn't suit the scheme never does.
    pub fn signer(self, signature: &[u8]) -> Option<usize> {
        self.0.signer(signature)
    }
}
