//! Keyed BLAKE3, with which nodes prove to each other that they have the cluster token.
//!
//! Nodes of different releases verify each other's proofs, so another algorithm needs a new form of the messages.

use crate::constant_time;

/// Domain separation context for the derived key. Must never change.
const KEY_CONTEXT: &str = "peat-gateway 2026-11 cluster token";

/// A key that is derived from the cluster token.
#[derive(Clone)]
pub struct Key([u8; 32]);

impl Key {
    /// Derives the key. Any token works, even an empty one.
    pub fn derive(token: &str) -> Self {
        Self(blake3::derive_key(KEY_CONTEXT, token.as_bytes()))
    }

    /// Authenticates a message of one kind. The boundaries between its parts are authenticated too.
    pub fn prove(&self, kind: &[u8], parts: &[&[u8]]) -> Proof {
        let mut hasher = blake3::Hasher::new_keyed(&self.0);
        for part in std::iter::once(&kind).chain(parts) {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Proof(hasher.finalize().into())
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        constant_time::equal(&self.0, &other.0)
    }
}

/// The proof for one message.
pub struct Proof([u8; 32]);

impl Proof {
    /// Returns the bytes to send.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether a peer sent this proof. Runs in constant time.
    pub fn matches(&self, received: &[u8]) -> bool {
        constant_time::equal(&self.0, received)
    }
}
