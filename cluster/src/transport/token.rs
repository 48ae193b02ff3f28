//! Proof of possession of the cluster token, so that both sides of a bootstrap authenticate without sending it.

use std::sync::{Arc, PoisonError, RwLock};

use peat_gateway_crypto::cluster_token::{Proof, Token};
use tonic::metadata::{MetadataMap, MetadataValue};

const HMAC_PROOF: &str = "peat-token-proof-bin";

/// What a proof is for.
#[derive(Clone, Copy)]
pub(crate) enum Claim<'a> {
    /// A request for a node's identity.
    Identify { challenge: &'a [u8] },
    /// The response to a request for a node's identity.
    Identified { challenge: &'a [u8], node_id: u64 },
    /// A request that a node store a cluster ID.
    Adopt { cluster_id: &'a [u8], node_id: u64 },
    /// A new node's join request.
    Join { cluster_id: &'a [u8], node_id: u64, peer_address: &'a str },
}

/// The cluster token. A replacement affects all clones.
#[derive(Clone)]
pub(crate) struct TokenKey {
    token: Arc<RwLock<Token>>,
}

impl TokenKey {
    /// Any token works, even an empty one, provided that all nodes share it.
    pub(crate) fn new(token: &str) -> Self {
        Self { token: Arc::new(RwLock::new(Token::new(token))) }
    }

    /// Replaces the token. Returns `false` if it is unchanged.
    pub(crate) fn replace(&self, token: &str) -> bool {
        let new = Token::new(token);
        let mut token = self.token.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *token, new.clone()) != new
    }

    /// Proves a claim. Returns the metadata to send.
    pub(crate) fn prove(&self, claim: Claim<'_>) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        metadata.insert_bin(HMAC_PROOF, MetadataValue::from_bytes(self.proof(claim).as_bytes()));
        metadata
    }

    /// Verifies what a peer has sent for a claim, in constant time.
    pub(crate) fn verify(&self, claim: Claim<'_>, metadata: &MetadataMap) -> bool {
        let sent = metadata.get_bin(HMAC_PROOF).and_then(|value| value.to_bytes().ok());
        sent.is_some_and(|sent| self.proof(claim).matches(&sent))
    }

    fn proof(&self, claim: Claim<'_>) -> Proof {
        let token = self.token.read().unwrap_or_else(PoisonError::into_inner);
        match claim {
            Claim::Identify { challenge } => token.prove(b"identify", &[challenge]),
            Claim::Identified { challenge, node_id } => {
                token.prove(b"identified", &[challenge, &node_id.to_be_bytes()])
            }
            Claim::Adopt { cluster_id, node_id } => {
                token.prove(b"adopt", &[cluster_id, &node_id.to_be_bytes()])
            }
            Claim::Join { cluster_id, node_id, peer_address } => {
                let parts = [cluster_id, &node_id.to_be_bytes(), peer_address.as_bytes()];
                token.prove(b"join", &parts)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLAIM: Claim<'_> = Claim::Identify { challenge: b"challenge" };

    fn convinces(
        sender: &TokenKey,
        sent: Claim<'_>,
        receiver: &TokenKey,
        claim: Claim<'_>,
    ) -> bool {
        receiver.verify(claim, &sender.prove(sent))
    }

    #[test]
    fn nodes_accept_each_other_exactly_if_they_have_the_same_token() {
        let sender = TokenKey::new("secret");
        assert!(convinces(&sender, CLAIM, &TokenKey::new("secret"), CLAIM));
        assert!(!convinces(&sender, CLAIM, &TokenKey::new("Secret"), CLAIM));
        assert!(!sender.verify(CLAIM, &MetadataMap::new()));
    }

    #[test]
    fn replacing_the_token_affects_every_clone_and_invalidates_the_old_one() {
        let key = TokenKey::new("old");
        let held = key.clone();
        assert!(key.replace("new"));
        assert!(!key.replace("new"));
        assert!(convinces(&held, CLAIM, &TokenKey::new("new"), CLAIM));
        assert!(!convinces(&held, CLAIM, &TokenKey::new("old"), CLAIM));
    }

    #[test]
    fn a_proof_is_valid_only_for_its_claim() {
        let key = TokenKey::new("secret");
        let claims = [
            CLAIM,
            Claim::Identified { challenge: b"challenge", node_id: 7 },
            Claim::Identified { challenge: b"challenge", node_id: 8 },
            Claim::Adopt { cluster_id: b"challenge", node_id: 7 },
            Claim::Adopt { cluster_id: b"another", node_id: 7 },
            Claim::Join { cluster_id: b"challenge", node_id: 7, peer_address: "" },
            Claim::Join { cluster_id: b"challenge", node_id: 7, peer_address: "a:1" },
        ];
        for (one, sent) in claims.into_iter().enumerate() {
            for (other, claim) in claims.into_iter().enumerate() {
                assert_eq!(convinces(&key, sent, &key, claim), one == other, "{one} as {other}");
            }
        }
    }
}
