//! Which keys seal secrets, and how far re-wrapping under another key is.

use minicbor::{Decode, Encode};

use crate::ids::NodeId;

/// The sealing keys in a node's configuration, as the node last reported them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeKeys {
    /// The gateway node that has these keys.
    #[n(0)]
    pub node: NodeId,
    /// The keys' names, such as `local:83f1c0…`; the first is the key that the node's configuration
    /// would seal with.
    #[n(1)]
    pub keys: Vec<String>,
    /// Unix time in ms.
    #[n(2)]
    pub reported_at: u64,
}

/// Re-wrapping of everything that is sealed, under one key. The newest one only is kept.
///
/// Re-wrapping goes in passes over [`crate::space::SEALED`]. Re-wrapping ends with a pass that
/// found nothing to do, and that began when no write under the old key could arrive any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyRewrap {
    /// Log index of the command that began the re-wrapping; serves as its id.
    #[n(0)]
    pub index: u64,
    /// The name of the key.
    #[n(1)]
    pub key: String,
    /// Unix time in ms.
    #[n(2)]
    pub began_at: u64,
    /// Most secrets that are looked at in a second.
    #[n(3)]
    pub rows_per_second: u32,
    /// The number of sealed secrets when the re-wrapping began.
    #[n(4)]
    pub total: u64,
    /// The pass, from 1.
    #[n(5)]
    pub pass: u32,
    /// When this pass began.
    #[n(6)]
    pub pass_began_at: u64,
    /// The last secret that this pass has looked at: its space's byte and its key. Empty at the beginning.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub after: Vec<u8>,
    /// Secrets that this pass has looked at.
    #[n(8)]
    pub looked_at: u64,
    /// Secrets that this pass found under another key.
    #[n(9)]
    pub found: u64,
    /// Secrets that were re-wrapped, in all passes.
    #[n(10)]
    pub rewrapped: u64,
    /// The number of secrets that this pass could not re-wrap and left unchanged.
    #[n(11)]
    pub failed: u64,
    /// Why the first of the failed secrets can't be re-wrapped.
    #[n(12)]
    pub failure: Option<String>,
    /// Unix time in ms at which the last pass ended; `None` until then.
    #[n(13)]
    pub finished_at: Option<u64>,
}
