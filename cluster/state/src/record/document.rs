//! Documents as the cluster holds them: bytes and an index, never a live Automerge document.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::{DocumentKey, Hash32};

/// A document's head record. Its bytes are a base (saved form, in parts) and changes after it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Document {
    /// Automerge heads of everything committed, sorted.
    #[n(0)]
    pub heads: Vec<Hash32>,
    /// Position of the newest event of this document; 0 before the first.
    #[n(1)]
    pub document_sequence: u64,
    /// Changes stored after the base.
    #[n(2)]
    pub changes: u64,
    /// Bytes of the base and of the changes after it.
    #[n(3)]
    pub bytes: u64,
    /// Parts of the base; 0 where there is none.
    #[n(4)]
    pub base_parts: u32,
    /// Whether a tombstone is the newest event. A deleted document refuses later changes; from cluster version 5 on a
    /// snapshot brings it back.
    #[n(5)]
    pub deleted: bool,
    /// Unix time in ms of the newest event.
    #[n(6)]
    pub last_modified: u64,
    /// Document sequence up to which the base covers the changes.
    #[n(7)]
    pub base_sequence: u64,
    /// The newest event's place in the organisation's journal: sinks catch up by content in this order. Every document has
    /// one from cluster version 6 on.
    #[n(8)]
    pub sequence: Option<u64>,
}

/// What one event has added after the base: an Automerge change, or several.
///
/// Read it with `Automerge::load_incremental`, never as a single change: a [`crate::command::EventBody::Extension`]
/// leaves several chunks. All that a document has, base first, is what `Automerge::load` reads.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredChange {
    /// The event's change hash: that of a single change, or of the document's heads.
    #[n(0)]
    pub hash: Hash32,
    /// Automerge chunks, one after the other.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// Changes after the base that follow one another: one row, named by the sequence of the first.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRow {
    /// Hash of the first.
    #[n(0)]
    pub hash: Hash32,
    /// Its raw bytes.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
    /// Those after it; never empty.
    #[n(2)]
    pub following: Option<Vec<StoredChange>>,
}

impl ChangeRow {
    /// Returns the row of these changes, `None` of none.
    pub fn of(changes: Vec<StoredChange>) -> Option<Self> {
        let mut changes = changes.into_iter();
        let StoredChange { hash, bytes } = changes.next()?;
        let following = (changes.len() > 0).then(|| changes.collect());
        Some(Self { hash, bytes, following })
    }

    /// Returns its changes in order.
    pub fn into_changes(self) -> impl Iterator<Item = StoredChange> {
        let Self { hash, bytes, following } = self;
        std::iter::once(StoredChange { hash, bytes }).chain(following.into_iter().flatten())
    }
}

/// A document in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DocumentSummary {
    /// The document's key.
    pub doc_id: DocumentKey,
    /// Unix time in ms of its newest event.
    pub last_modified: u64,
    /// Whether it is deleted.
    pub deleted: bool,
}
