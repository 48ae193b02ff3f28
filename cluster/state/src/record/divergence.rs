//! The versions of a document on which devices disagree (ADR 0040).

use minicbor::{Decode, Encode};

use crate::ids::{Hash32, PublicKey};

/// Maximum number of alternatives per document. A new one evicts the oldest.
pub const ALTERNATIVES_MAX: usize = 16;
/// Maximum number of recorded holders per version. Further holders are not listed.
pub const HOLDERS_MAX: usize = 32;
/// Maximum size of the stored content of an alternative. Larger content is only in the journal.
pub const ALTERNATIVE_BYTES_MAX: usize = 64 << 10;

/// Which device holds which version of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Divergence {
    /// The devices that hold the current version: the one that the gateway stores and shows.
    #[n(0)]
    pub holders: Vec<PublicKey>,
    /// The other versions, oldest first. Never empty in a [`super::Document`].
    #[n(1)]
    pub alternatives: Vec<Alternative>,
}

/// A version that some devices hold instead of the current one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Alternative {
    /// The version's Automerge heads, sorted.
    #[n(0)]
    pub heads: Vec<Hash32>,
    /// The devices that last reported this version; never empty.
    #[n(1)]
    pub holders: Vec<PublicKey>,
    /// The content as JSON text; `None` above [`ALTERNATIVE_BYTES_MAX`].
    #[n(2)]
    pub content: Option<String>,
}
