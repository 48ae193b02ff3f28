//! Stored documents: bytes and an index, never a live Automerge document.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::{ClockReading, DeviceTime, Divergence, DocumentCheckpoint, Floor, TimeOrder};
use crate::ids::{DocumentKey, Hash32, PublicKey};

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
    /// Number of parts in the base; 0 if there is no base.
    #[n(4)]
    pub base_parts: u32,
    /// Whether the latest event is a tombstone. A deleted document ignores later changes. Since cluster
    /// version 5, a snapshot re-creates it.
    #[n(5)]
    pub deleted: bool,
    /// Unix time in ms of the newest event.
    #[n(6)]
    pub last_modified: u64,
    /// Document sequence up to which the base covers the changes.
    #[n(7)]
    pub base_sequence: u64,
    /// The latest event's sequence in the organization's journal. Sinks catch up by content in this order.
    /// Set on every document since cluster version 6.
    #[n(8)]
    pub sequence: Option<u64>,
    /// A device that holds the current version, usually the one that sent it. Since cluster version 8.
    #[n(9)]
    pub holder: Option<PublicKey>,
    /// Set while devices hold versions that the gateway can't order. Since cluster version 8.
    #[n(10)]
    pub divergence: Option<Divergence>,
    /// `Some(true)` while the document is nested deeper than its JSON shows. Since version 8.
    #[n(11)]
    pub too_deep: Option<bool>,
    /// Set if loading starts from a checkpoint instead of the base. Since version 8.
    #[n(12)]
    pub checkpoint: Option<DocumentCheckpoint>,
    /// Set once retention has been applied to the document. Since version 8.
    #[n(13)]
    pub floor: Option<Floor>,
    /// Set while change rows of a replaced or deleted history remain, because they were too many for one
    /// command: an estimate of their size. They are at or below `base_sequence`. Since version 8.
    #[n(14)]
    pub replaced_bytes: Option<u64>,
    /// The newest event's [`super::JournalEvent::device_time`]. Since version 12.
    #[n(15)]
    pub device_time: Option<DeviceTime>,
    /// Set once a version has had a plausible time. Since version 12.
    #[n(16)]
    pub time_order: Option<TimeOrder>,
}

impl Document {
    /// Returns what the current version's time field held.
    pub fn clock_reading(&self) -> Option<ClockReading> {
        self.device_time.as_ref().map(|time| time.reading)
    }

    /// Whether the document has a stored history: it is live, or its deletion has kept that.
    pub fn has_history(&self) -> bool {
        !self.deleted || self.bytes > 0
    }

    /// Whether the start of the current history has been trimmed, so that the base is a checkpoint.
    pub fn is_trimmed(&self) -> bool {
        self.floor.as_ref().is_some_and(|floor| !floor.heads.is_empty())
    }

    /// Returns the hashes that are never forgotten: the heads of the document, its floor and its
    /// alternatives.
    pub fn pinned_hashes(&self) -> BTreeSet<Hash32> {
        let alternatives = self.divergence.iter().flat_map(|divergence| &divergence.alternatives);
        let floor = self.floor.iter().flat_map(|floor| &floor.heads);
        let others = alternatives.flat_map(|alternative| &alternative.heads);
        self.heads.iter().chain(floor).chain(others).copied().collect()
    }
}

/// The data that one event added after the base: one or more Automerge changes.
///
/// Read the bytes with `Automerge::load_incremental`, never as a single change, because a
/// [`crate::command::EventBody::Extension`] stores several chunks. `Automerge::load` reads the
/// concatenation of a document's base and all its changes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredChange {
    /// The event's change hash: that of a single change, or of the document's heads.
    #[n(0)]
    pub hash: Hash32,
    /// Concatenated Automerge chunks.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// A row of consecutive changes after the base, keyed by the sequence of the first.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRow {
    /// Hash of the first change.
    #[n(0)]
    pub hash: Hash32,
    /// The change as a raw Automerge chunk.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
    /// The row's remaining changes, in order; `None` instead of an empty list.
    #[n(2)]
    pub following: Option<Vec<StoredChange>>,
}

impl ChangeRow {
    /// Builds a row from these changes; `None` if there are none.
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

/// When and from where a change reached the gateway. Mesh nodes write their changes with a random actor and
/// without a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Arrival {
    /// Unix time in ms.
    #[n(0)]
    pub at: u64,
    /// The mesh node that sent the change: its writer, or a node that relayed the change.
    #[n(1)]
    pub sender: PublicKey,
    /// What the time field held after the change's event. Since version 12.
    #[n(2)]
    pub clock_reading: Option<ClockReading>,
}

/// A document in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DocumentSummary {
    /// The document's key.
    pub doc_id: DocumentKey,
    /// Unix time in ms of its newest event.
    pub last_modified: u64,
    /// Whether the document is deleted.
    pub deleted: bool,
}
