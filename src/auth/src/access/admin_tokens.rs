//! The admin tokens from the configuration, which provide break-glass access.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use hmac::{Hmac, KeyInit, Mac};
use peat_gateway_state::ids::Hash32;
use sha2::{Digest, Sha256};
use subtle::{Choice, ConstantTimeEq};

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
        let digest: [u8; 32] = Sha256::digest(presented.as_bytes()).into();
        let kept = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let found = kept.iter().fold(Choice::from(0), |found, token| found | token.ct_eq(&digest));
        found.into()
    }

    /// Signs a session's text with one token, so that replacing the token invalidates the session.
    pub(super) fn sign(token: &str, text: &str) -> Hash32 {
        signature(&Sha256::digest(token.as_bytes()).into(), text)
    }

    /// Returns whether one of the current tokens produced this signature.
    pub(super) fn verify_signature(&self, text: &str, signed: &[u8]) -> bool {
        let kept = self.0.read().unwrap_or_else(PoisonError::into_inner);
        kept.iter().any(|token| signature(token, text).0.as_slice().ct_eq(signed).into())
    }

    fn len(&self) -> usize {
        self.0.read().unwrap_or_else(PoisonError::into_inner).len()
    }
}

fn hashes<'a>(tokens: impl IntoIterator<Item = &'a str>) -> Vec<[u8; 32]> {
    let kept = tokens.into_iter().filter(|token| !token.is_empty());
    kept.map(|token| Sha256::digest(token.as_bytes()).into()).collect()
}

impl fmt::Debug for Tokens {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Tokens({} redacted)", self.len())
    }
}

fn signature(token_hash: &[u8; 32], text: &str) -> Hash32 {
    let mac = Hmac::<Sha256>::new_from_slice(token_hash).expect("HMAC accepts keys of any length");
    Hash32(mac.chain_update(text).finalize().into_bytes().into())
}
