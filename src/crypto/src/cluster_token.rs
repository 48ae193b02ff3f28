//! The proofs with which nodes show each other that they have the cluster token.
//!
//! Nodes of different releases verify each other's proofs, so their form may never change.

use std::iter;

use zeroize::Zeroizing;

use crate::{constant_time, kdf, mac};

/// Separates the derived keys from any other use of the token.
const KEY_CONTEXT: &str = "peat-gateway 2026-11 cluster token";

/// The cluster token.
#[derive(Clone)]
pub struct Token(Zeroizing<Vec<u8>>);

impl Token {
    /// Any token works, even an empty one.
    pub fn new(token: &str) -> Self {
        Self(Zeroizing::new(token.as_bytes().to_vec()))
    }

    /// Authenticates a message of one kind with HMAC-SHA256. The boundaries between its parts are authenticated too.
    pub fn prove(&self, kind: &[u8], parts: &[&[u8]]) -> Proof {
        let mut message = Vec::new();
        for part in iter::once(&kind).chain(parts) {
            message.extend_from_slice(&(part.len() as u64).to_be_bytes());
            message.extend_from_slice(part);
        }
        let key = kdf::derive::<32>(KEY_CONTEXT.as_bytes(), &self.0, &[b"hmac"]);
        Proof(mac::sign(key.as_slice(), &[&message]))
    }
}

impl PartialEq for Token {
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
