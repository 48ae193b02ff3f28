//! Proof of possession of the cluster token, so that both sides of a bootstrap authenticate without sending it.

use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_crypto::internal::cluster_token::{Key, Proof};

/// A key derived from the cluster token. A replacement affects all clones.
#[derive(Clone)]
pub(crate) struct TokenKey(Arc<RwLock<Key>>);

impl TokenKey {
    /// Derives the key. Any token works, even an empty one, provided that all nodes share it.
    pub(crate) fn new(token: &str) -> Self {
        Self(Arc::new(RwLock::new(Key::derive(token))))
    }

    /// Replaces the token. Returns `false` if it is unchanged.
    pub(crate) fn replace(&self, token: &str) -> bool {
        let new = Key::derive(token);
        let mut key = self.0.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *key, new.clone()) != new
    }

    /// Authenticates a request for a node's identity.
    pub(crate) fn identify(&self, challenge: &[u8]) -> Proof {
        self.proof(b"identify", &[challenge])
    }

    /// Authenticates the response to a request for a node's identity.
    pub(crate) fn identified(&self, challenge: &[u8], node_id: u64) -> Proof {
        self.proof(b"identified", &[challenge, &node_id.to_be_bytes()])
    }

    /// Authenticates a request that a node store a cluster ID.
    pub(crate) fn adopt(&self, cluster_id: &[u8], node_id: u64) -> Proof {
        self.proof(b"adopt", &[cluster_id, &node_id.to_be_bytes()])
    }

    /// Authenticates a new node's join request.
    pub(crate) fn join(&self, cluster_id: &[u8], node_id: u64, peer_address: &str) -> Proof {
        self.proof(b"join", &[cluster_id, &node_id.to_be_bytes(), peer_address.as_bytes()])
    }

    fn proof(&self, kind: &[u8], parts: &[&[u8]]) -> Proof {
        self.0.read().unwrap_or_else(PoisonError::into_inner).prove(kind, parts)
    }
}

/// Verifies a proof received from a peer, in constant time.
pub(crate) fn proves(expected: &Proof, given: &[u8]) -> bool {
    expected.matches(given)
}

#[cfg(test)]
mod tests {
    use super::{TokenKey, proves};

    #[test]
    fn proof_is_valid_only_for_the_same_token() {
        let ours = TokenKey::new("secret");
        let theirs = TokenKey::new("Secret");
        let proof = ours.identify(b"challenge");
        assert!(proves(&TokenKey::new("secret").identify(b"challenge"), proof.as_bytes()));
        assert!(!proves(&theirs.identify(b"challenge"), proof.as_bytes()));
        assert!(!proves(&proof, b""));
    }

    #[test]
    fn replacing_the_token_affects_every_clone_and_invalidates_the_old_one() {
        let key = TokenKey::new("old");
        let held = key.clone();
        assert!(key.replace("new"));
        assert!(!key.replace("new"));
        let proof = held.identify(b"challenge");
        assert!(proves(&TokenKey::new("new").identify(b"challenge"), proof.as_bytes()));
        assert!(!proves(&TokenKey::new("old").identify(b"challenge"), proof.as_bytes()));
    }

    #[test]
    fn request_proof_is_not_a_valid_response_proof() {
        let key = TokenKey::new("secret");
        let response = key.identified(b"challenge", 7);
        assert!(!proves(&key.identify(b"challenge"), response.as_bytes()));
        assert!(!proves(&key.identified(b"challenge", 8), response.as_bytes()));
        assert!(!proves(&key.adopt(b"one", 7), key.adopt(b"two", 7).as_bytes()));
    }
}
