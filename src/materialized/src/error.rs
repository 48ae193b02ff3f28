//! The errors of this crate.

use thiserror::Error;

/// Why a change could not be applied, or has no patches.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum ApplyError {
    /// The change is malformed or doesn't fit the document. The document is unchanged.
    #[error("failed to apply a change: {0}")]
    Invalid(&'static str),
    /// The change was applied, but its patches exceed the caller's limit. Deliver the whole content instead,
    /// or rebuild the document.
    #[error("failed to encode a change: its patches exceed the limit of {0} bytes")]
    PatchesTooLarge(usize),
}

/// Why a checkpoint or a saved document could not be read.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum DecodeError {
    /// The bytes are corrupt.
    #[error("failed to decode a document: {0}")]
    Malformed(&'static str),
    /// Decoding would take too much memory or time.
    #[error("the document exceeds a decoding limit: {0}")]
    TooLarge(&'static str),
    /// The bytes may be valid, but only `Automerge::load` can read them.
    #[error("failed to read a saved document without loading it: {0}")]
    Unsupported(&'static str),
    /// A newer release wrote the checkpoint.
    #[error("failed to decode a checkpoint: format version {0} is unknown; upgrade this node")]
    UnknownVersion(u8),
}
