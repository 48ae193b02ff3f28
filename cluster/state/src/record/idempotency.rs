//! Results stored for clients that retry.

use minicbor::{Decode, Encode};

use crate::ids::Hash32;

/// The result returned to a retry with the same key. Never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IdempotencyRecord {
    /// SHA-256 of the request; another request under the same key is a conflict.
    #[n(0)]
    pub request_digest: Hash32,
    /// The encoded [`crate::Outcome`]. Since cluster version 8, a rejection has an empty `detail`, followed by
    /// its message; see [`crate::rejection::StoredRejection`].
    #[cbor(n(1), with = "minicbor::bytes")]
    pub outcome: Vec<u8>,
    /// The log index at which the request was first applied.
    #[n(2)]
    pub index: u64,
    /// When the record expires, in Unix ms.
    #[n(3)]
    pub expires_at: u64,
}
