//! A document as stored in the committed state.

use peat_gateway_state::record::Divergence;

/// A committed document.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredDocument {
    /// The saved form, or empty if there is none.
    pub base: Vec<u8>,
    /// Raw changes after the base, in document order. One event's changes may span several chunks.
    pub changes: Vec<Vec<u8>>,
    /// Whether a tombstone is its newest event.
    pub deleted: bool,
    /// Position of its newest event.
    pub document_sequence: u64,
    /// The recorded holders of the current version, and the alternatives if the document is diverged.
    pub versions: Divergence,
    /// Total size of the base and the changes after it, in bytes.
    pub bytes: u64,
}
