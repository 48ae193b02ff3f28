//! Encrypted secrets, which only a node with the key provider's key can decrypt.

use minicbor::{Decode, Encode};

/// An envelope-encrypted secret. `apply` never decrypts it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SealedSecret {
    /// The envelope, as the gateway's `keys` module wrote it.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub envelope: Vec<u8>,
    /// The record version that the envelope is bound to, so that a replayed older envelope fails to decrypt.
    #[n(1)]
    pub record_version: u64,
}
