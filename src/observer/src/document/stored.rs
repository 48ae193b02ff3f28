//! A document as the committed state holds it.

use peat_gateway_state::record::Divergence;

/// A document as it is committed.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredDocument {
    /// The saved form; empty where there is none.
    pub base: Vec<u8>,
    /// Raw changes after the base, in document order; one event's may be several chunks.
    pub changes: Vec<Vec<u8>>,
    /// Whether a tombstone is its newest event.
    pub deleted: bool,
    /// Position of its newest event.
    pub document_sequence: u64,
    /// The recorded holders of the current version, and the alternatives if the document is diverged.
    pub versions: Divergence,
    /// Bytes of the base and of the changes after it.
    pub bytes: u64,
}
