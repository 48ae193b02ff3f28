//! The admin tokens from the configuration, which provide break-glass access.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_crypto::{constant_time, mac, sha256};
use peat_gateway_state::ids::Hash32;

/// The set of admin tokens, stored only as hashes. Clones share the set, so a replacement affects all of them.
#[derive(Clone)]
pub struct Tokens(Arc<RwLock<Vec<[u8; 32]>>>);

impl Tokens {
    /// Builds the set from the configured tokens. Empty tokens are ignored.
    pub fn new<'a>(tokens: impl IntoIterator<Item = &'a str>) -> Self {
        Self(Arc::new(RwLock::new(hashes(tokens))))
    }

    /// Replaces all tokens. Returns `false` if the set is unchanged.
    pub fn replace<'a>(&self, tokens: impl IntoIterator<Item = &'a str>) -> bool {
        let new = hashes(tokens);
        let mut kept = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let changed = *kept != new;
        *kept = new;
        changed
    }

    /// Returns whether the presented token is in the set. Compares against every token in constant time.
    pub fn contains(&self, presented: &str) -> bool {
        let digest = sha256::digest(presented.as_bytes());
        let kept = self.0.read().unwrap_or_else(PoisonError::into_inner);
        constant_time::contains(&kept, &digest)
    }

    /// Signs a session's text with one token, so that replacing the token invalidates the session.
    pub(super) fn sign(token: &str, text: &str) -> Hash32 {
        signature(&sha256::digest(token.as_bytes()), text)
    }

    /// Returns whether one of the current tokens produced this signature.
    pub(super) fn verify_signature(&self, text: &str, signed: &[u8]) -> bool {
        let kept = self.0.read().unwrap_or_else(PoisonError::into_inner);
        kept.iter().any(|token| constant_time::equal(&signature(token, text).0, signed))
    }

    fn len(&self) -> usize {
        self.0.read().unwrap_or_else(PoisonError::into_inner).len()
    }
}

fn hashes<'a>(tokens: impl IntoIterator<Item = &'a str>) -> Vec<[u8; 32]> {
    let kept = tokens.into_iter().filter(|token| !token.is_empty());
    kept.map(|token| sha256::digest(token.as_bytes())).collect()
}

impl fmt::Debug for Tokens {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Tokens({} redacted)", self.len())
    }
}

fn signature(token_hash: &[u8; 32], text: &str) -> Hash32 {
    Hash32(mac::sign(token_hash, &[text.as_bytes()]))
}
