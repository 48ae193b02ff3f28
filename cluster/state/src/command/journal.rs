//! Commands that write documents and the journal.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::codec;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use crate::record::{Deletion, Divergence, EventKind, Images, ReportedTime, Wrapping};

/// Maximum size in bytes of one part of an event or saved form that is too large for one command.
pub const PART_BYTES_MAX: usize = 900 << 10;
/// Maximum size in bytes of an event staged in parts: a 16 MiB change plus the same amount of patches.
pub const STAGED_BYTES_MAX: usize = 36 << 20;

/// Maximum number of parts in one staged event or saved form.
pub const STAGED_PARTS_MAX: u32 = 64;

/// Journals a batch of observed events: one log entry, one journal row.
///
/// Duplicate events (detected by change hash, or by event ID for snapshots and tombstones) are skipped, so
/// a mesh node that resyncs after a failover adds nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AppendChanges {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization whose journal gets the events.
    #[n(1)]
    pub org_id: OrgId,
    /// In the order in which they were observed; a document may occur more than once.
    #[n(2)]
    pub batches: Vec<DocumentBatch>,
    /// How the rows are written.
    #[n(3)]
    pub rows: RowForm,
}

/// How a command's events are laid out in rows. Part of the command, because all nodes must write
/// identical rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RowForm {
    /// Consecutive events of one document share a row, and their common fields are stored once.
    #[n(0)]
    Shared,
}

/// Events of one document, in document order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DocumentBatch {
    /// The formation that contains the document.
    #[n(0)]
    pub app_id: AppId,
    /// The document that all events of the batch belong to.
    #[n(1)]
    pub document: DocumentKey,
    /// The events in the document's order; never empty.
    #[n(2)]
    pub events: Vec<SequencedEvent>,
    /// The mesh node that sent the events. Requires version 7.
    #[n(3)]
    pub sender: Option<PublicKey>,
}

/// An inline event, or a reference to its staged parts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[expect(clippy::large_enum_variant, reason = "nearly every event is inline")]
pub enum SequencedEvent {
    /// The event itself.
    #[n(0)]
    Inline(#[n(0)] NewEvent),
    /// A previously staged event. Its CBOR encoding is the concatenation of the parts.
    ///
    /// The command deletes its parts. After an unknown outcome, the leader stages the parts again
    /// before retrying.
    #[n(1)]
    Staged {
        /// The ID under which the parts were staged.
        #[n(0)]
        id: Hash32,
        /// The number of parts.
        #[n(1)]
        parts: u32,
    },
}

/// An event that the leader observed. `apply` assigns the ID and the sequences.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewEvent {
    /// Automerge change hash; SHA-256 of sorted heads (snapshot) or of the payload (tombstone).
    #[n(0)]
    pub change_hash: Hash32,
    /// Automerge actor in hex; the deleting node for a tombstone; empty for a snapshot.
    #[n(1)]
    pub actor: String,
    /// What changed, as JSON text. Since version 9, a tombstone has its [`NewEvent::deletion`] here instead.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub patches: Vec<u8>,
    /// The data to store.
    #[n(3)]
    pub body: EventBody,
    /// See [`crate::record::JournalEvent::wrapping`]. Requires version 8.
    #[n(4)]
    pub wrapping: Option<Wrapping>,
    /// Becomes [`crate::record::Document::too_deep`]. Requires version 8.
    #[n(5)]
    pub too_deep: Option<bool>,
    /// See [`crate::record::JournalEvent::images`]. Requires version 8.
    #[n(6)]
    pub images: Option<Images>,
    /// Becomes [`crate::record::JournalEvent::device_time`]. Requires version 12.
    #[n(7)]
    pub reported_time: Option<ReportedTime>,
}

impl NewEvent {
    /// Returns the event of a deletion. `deleted_by` is the device that made a tombstone. Requires version 9.
    pub fn of_deletion(
        change_hash: Hash32,
        deletion: &Deletion,
        deleted_by: Option<String>,
    ) -> Self {
        Self {
            change_hash,
            actor: deleted_by.unwrap_or_else(|| deletion.reason.actor()),
            patches: codec::encode(deletion),
            body: EventBody::Tombstone,
            wrapping: None,
            too_deep: None,
            images: None,
            reported_time: None,
        }
    }

    /// Returns the details of an event that [`NewEvent::of_deletion`] made.
    pub fn deletion(&self) -> Option<Deletion> {
        (self.body == EventBody::Tombstone).then(|| codec::decode_exact(&self.patches).ok())?
    }

    /// Returns the kind that goes into the event's ID.
    pub fn kind(&self) -> EventKind {
        match self.body {
            EventBody::Change { .. } => EventKind::Change,
            EventBody::Snapshot { .. }
            | EventBody::Extension { .. }
            | EventBody::Versions { .. } => EventKind::Snapshot,
            EventBody::Tombstone => EventKind::Tombstone,
        }
    }
}

/// The effect of an event on the stored document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EventBody {
    /// One change. Rejected unless all of `deps` are committed or appear earlier in the same batch.
    #[n(0)]
    Change {
        /// The hashes of the changes that this change depends on.
        #[n(0)]
        deps: Vec<Hash32>,
        /// The change as a raw Automerge chunk.
        #[cbor(n(1), with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// The whole current document, after the observer has merged or replaced it.
    #[n(1)]
    Snapshot {
        /// The document's heads, sorted.
        #[n(0)]
        heads: Vec<Hash32>,
        /// Hashes of changes in the snapshot that the index may not have.
        #[n(1)]
        hashes: Vec<Hash32>,
        /// The document's saved form; replaces base and changes.
        #[cbor(n(2), with = "minicbor::bytes")]
        saved: Vec<u8>,
    },
    /// Deletes the document: removes its base and changes unless [`Deletion::keeps_history`] is set, keeps the index,
    /// and ignores later changes.
    #[n(2)]
    Tombstone,
    /// Like [`EventBody::Snapshot`], for a state that contains all committed changes. Only the new changes
    /// are stored, so the cost of an update does not grow with the document's history.
    ///
    /// The new changes are stored as a single entry in the document's change list. The command is rejected
    /// if one of `deps` isn't committed, or if the document has a change that the extension lacks. Requires
    /// cluster version 5.
    #[n(3)]
    Extension {
        /// The document's heads, sorted.
        #[n(0)]
        heads: Vec<Hash32>,
        /// The dependencies of the new changes, excluding the new changes themselves.
        #[n(1)]
        deps: Vec<Hash32>,
        /// Hashes of all new changes.
        #[n(2)]
        hashes: Vec<Hash32>,
        /// The new changes, as concatenated Automerge chunks.
        #[cbor(n(3), with = "minicbor::bytes")]
        changes: Vec<u8>,
    },
    /// Records which device holds which version, without changing the content. Sinks receive it as a
    /// snapshot of the current content. Requires cluster version 8. Since version 9, a deleted document can be
    /// diverged too, and sinks then receive a tombstone.
    #[n(4)]
    Versions {
        /// Hashes of a new alternative's changes, so that they are treated as known.
        #[n(0)]
        hashes: Vec<Hash32>,
        /// Replaces the document's record. Without alternatives, it clears the diverged mark.
        #[n(1)]
        divergence: Divergence,
        /// The versions as JSON text, for sinks.
        #[n(2)]
        summary: String,
    },
}

/// Stores one part of a payload that is too large for one command. Parts that are never used are deleted
/// when the next epoch is claimed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagePart {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document that the staged bytes belong to.
    #[n(3)]
    pub document: DocumentKey,
    /// SHA-256 of the concatenated parts; verified when they are used.
    #[n(4)]
    pub id: Hash32,
    /// This part's zero-based number.
    #[n(5)]
    pub part: u32,
    /// The part's bytes, at most [`PART_BYTES_MAX`].
    #[cbor(n(6), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// Replaces a document's base and the covered changes with one saved form. Emits no event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CompactDocument {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document whose changes are replaced by the saved form.
    #[n(3)]
    pub document: DocumentKey,
    /// The last document sequence that the saved form covers; later changes are kept.
    #[n(4)]
    pub through: u64,
    /// The saved form: inline, or staged parts.
    #[n(5)]
    pub saved: SavedForm,
}

/// A saved form in a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SavedForm {
    /// The saved document itself, small enough for one command.
    #[n(0)]
    Inline(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// A reference to the staged parts of a larger saved document.
    #[n(1)]
    Staged {
        /// The ID under which the parts were staged.
        #[n(0)]
        id: Hash32,
        /// The number of parts.
        #[n(1)]
        parts: u32,
    },
}
