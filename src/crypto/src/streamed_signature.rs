//! Verifies an X.509 signature over a message that is too large to hold in memory.
//!
//! The algorithms and key sizes are the same as in TLS.

use crate::library::streamed_signature::Verifier;
pub use crate::parameters::streamed_signature::{PublicKey, Scheme};
use crate::signature::Hash;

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
