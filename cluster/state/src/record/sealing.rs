//! Encryption keys for secrets, and the progress of rewrapping under a new key.

use minicbor::{Decode, Encode};

use crate::ids::NodeId;

/// The encryption keys in a node's configuration, as the node last reported them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeKeys {
    /// The gateway node that has these keys.
    #[n(0)]
    pub node: NodeId,
    /// The key names, such as `local:83f1c0…`. The first is the key that the node is configured to encrypt
    /// with.
    #[n(1)]
    pub keys: Vec<String>,
    /// Unix time in ms.
    #[n(2)]
    pub reported_at: u64,
}

/// A rewrap of all encrypted secrets under one key. Only the latest rewrap is stored.
///
/// A rewrap makes repeated passes over [`crate::space::SEALED`]. It finishes after a pass that found
/// nothing to do and that started when writes under the old key could no longer arrive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyRewrap {
    /// Log index of the command that began the rewrap; serves as its ID.
    #[n(0)]
    pub index: u64,
    /// The name of the key.
    #[n(1)]
    pub key: String,
    /// Unix time in ms.
    #[n(2)]
    pub began_at: u64,
    /// Maximum number of secrets to scan per second.
    #[n(3)]
    pub rows_per_second: u32,
    /// The number of encrypted secrets when the rewrap began.
    #[n(4)]
    pub total: u64,
    /// The current pass, starting at 1.
    #[n(5)]
    pub pass: u32,
    /// When this pass began.
    #[n(6)]
    pub pass_began_at: u64,
    /// The last secret scanned in this pass: its key space byte followed by its key. Initially empty.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub after: Vec<u8>,
    /// Number of secrets scanned in this pass.
    #[n(8)]
    pub looked_at: u64,
    /// Secrets that this pass found under another key.
    #[n(9)]
    pub found: u64,
    /// Secrets that were rewrapped, in all passes.
    #[n(10)]
    pub rewrapped: u64,
    /// The number of secrets that this pass could not rewrap and left unchanged.
    #[n(11)]
    pub failed: u64,
    /// The error for the first secret that could not be rewrapped.
    #[n(12)]
    pub failure: Option<String>,
    /// Unix time in ms at which the last pass ended; `None` until then.
    #[n(13)]
    pub finished_at: Option<u64>,
}
