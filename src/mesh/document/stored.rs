//! A document as the committed state holds it.

/// A document as it is committed.
#[derive(Clone, Debug, Default)]
pub(in crate::mesh) struct StoredDocument {
    /// The saved form; empty where there is none.
    pub base: Vec<u8>,
    /// Raw changes after the base, in document order; one event's may be several chunks.
    pub changes: Vec<Vec<u8>>,
    /// Whether a tombstone is its newest event.
    pub deleted: bool,
    /// Position of its newest event.
    pub document_sequence: u64,
    /// Unix time in ms of its newest event, by the leader's clock.
    pub last_modified: u64,
    /// Bytes of the base and of the changes after it.
    pub bytes: u64,
}
