//! Proof of possession of the cluster token, so that both sides of a bootstrap authenticate without sending it.
//!
//! ```text
//!                                             HMAC, in the metadata     BLAKE3, in the message
//!   builds before cluster version 11          ignored                   sent and required
//!   standard build                            sent and preferred        sent and accepted
//!   FIPS build in a cluster below version 11  sent and preferred        sent and accepted
//!   FIPS build otherwise                      sent and required         never computed
//! ```

use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use peat_gateway_crypto::cluster_token::{Form, Proof, Token};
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
    allows_blake3: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl TokenKey {
    /// Any token works, even an empty one, provided that all nodes share it.
    pub(crate) fn new(
        token: &str,
        allows_blake3: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let token = Arc::new(RwLock::new(Token::new(token)));
        Self { token, allows_blake3: Arc::new(allows_blake3) }
    }

    /// Replaces the token. Returns `false` if it is unchanged.
    pub(crate) fn replace(&self, token: &str) -> bool {
        let new = Token::new(token);
        let mut token = self.token.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *token, new.clone()) != new
    }

    /// Whether this node can authenticate to builds from before cluster version 11.
    pub(crate) fn allows_blake3(&self) -> bool {
        (self.allows_blake3)()
    }

    /// Proves a claim. Returns the metadata to send, and the message's field `token_proof`.
    pub(crate) fn prove(&self, claim: Claim<'_>) -> (MetadataMap, Bytes) {
        let mut metadata = MetadataMap::new();
        let hmac = self.proof(Form::Hmac, claim);
        metadata.insert_bin(HMAC_PROOF, MetadataValue::from_bytes(hmac.as_bytes()));
        let blake3 = self.allows_blake3().then(|| self.proof(Form::Blake3, claim));
        let field = blake3.map(|proof| Bytes::copy_from_slice(proof.as_bytes()));
        (metadata, field.unwrap_or_default())
    }

    /// Verifies what a peer has sent for a claim, in constant time.
    pub(crate) fn verify(&self, claim: Claim<'_>, metadata: &MetadataMap, field: &[u8]) -> bool {
        match metadata.get_bin(HMAC_PROOF).map(MetadataValue::to_bytes) {
            Some(hmac) => hmac.is_ok_and(|hmac| self.proof(Form::Hmac, claim).matches(&hmac)),
            None => self.allows_blake3() && self.proof(Form::Blake3, claim).matches(field),
        }
    }

    fn proof(&self, form: Form, claim: Claim<'_>) -> Proof {
        let token = self.token.read().unwrap_or_else(PoisonError::into_inner);
        match claim {
            Claim::Identify { challenge } => token.prove(form, b"identify", &[challenge]),
            Claim::Identified { challenge, node_id } => {
                token.prove(form, b"identified", &[challenge, &node_id.to_be_bytes()])
            }
            Claim::Adopt { cluster_id, node_id } => {
                token.prove(form, b"adopt", &[cluster_id, &node_id.to_be_bytes()])
            }
            Claim::Join { cluster_id, node_id, peer_address } => {
                let parts = [cluster_id, &node_id.to_be_bytes(), peer_address.as_bytes()];
                token.prove(form, b"join", &parts)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLAIM: Claim<'_> = Claim::Identify { challenge: b"challenge" };

    fn standard(token: &str) -> TokenKey {
        TokenKey::new(token, || true)
    }

    fn fips(token: &str) -> TokenKey {
        TokenKey::new(token, || false)
    }

    fn convinces(
        sender: &TokenKey,
        sent: Claim<'_>,
        receiver: &TokenKey,
        claim: Claim<'_>,
    ) -> bool {
        let (metadata, field) = sender.prove(sent);
        receiver.verify(claim, &metadata, &field)
    }

    #[test]
    fn both_builds_accept_each_other_exactly_if_they_have_the_same_token() {
        for sender in [standard("secret"), fips("secret")] {
            for receiver in [standard, fips] {
                assert!(convinces(&sender, CLAIM, &receiver("secret"), CLAIM));
                assert!(!convinces(&sender, CLAIM, &receiver("Secret"), CLAIM));
            }
            assert!(!sender.verify(CLAIM, &MetadataMap::new(), b""));
        }
    }

    #[test]
    fn the_released_form_is_sent_and_accepted_only_while_it_is_allowed() {
        let released = "25cc6bdbe6dc98135e5a8f6ba0b0c9ff59c2d9624111b11a78ea14cb7a244543";
        let released = hex::decode(released).unwrap();
        assert_eq!(standard("secret").prove(CLAIM).1, released);
        assert!(standard("secret").verify(CLAIM, &MetadataMap::new(), &released));
        assert!(!standard("Secret").verify(CLAIM, &MetadataMap::new(), &released));
        assert!(fips("secret").prove(CLAIM).1.is_empty());
        assert!(!fips("secret").verify(CLAIM, &MetadataMap::new(), &released));
    }

    #[test]
    fn replacing_the_token_affects_every_clone_and_invalidates_the_old_one() {
        let key = standard("old");
        let held = key.clone();
        assert!(key.replace("new"));
        assert!(!key.replace("new"));
        assert!(convinces(&held, CLAIM, &standard("new"), CLAIM));
        assert!(!convinces(&held, CLAIM, &standard("old"), CLAIM));
    }

    #[test]
    fn a_proof_is_valid_only_for_its_claim() {
        let key = standard("secret");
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
