//! Commands that write documents and the journal.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use crate::record::{Divergence, EventKind, Wrapping};

/// Most bytes of one part of an event or saved form that is too large for one command.
pub const PART_BYTES_MAX: usize = 900 << 10;
/// Most bytes of an event that is staged in parts: a change of 16 MiB and as much of patches.
pub const STAGED_BYTES_MAX: usize = 36 << 20;

/// Most parts of one staged event or saved form.
pub const STAGED_PARTS_MAX: u32 = 64;

/// Journals a batch of observed events: one log entry, one journal row.
///
/// Events that are known already (by change hash, or by event id for snapshots and tombstones) are
/// skipped: a mesh node that syncs again after a failover adds nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AppendChanges {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation whose journal gets the events.
    #[n(1)]
    pub org_id: OrgId,
    /// In the order in which they were observed; a document may occur more than once.
    #[n(2)]
    pub batches: Vec<DocumentBatch>,
    /// How the rows are written.
    #[n(3)]
    pub rows: RowForm,
}

/// How the events of a command become rows. The command says it, because all nodes must write the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RowForm {
    /// Consecutive events of one document share a row, and their common fields are stored once.
    #[n(0)]
    Shared,
}

/// Events of one document, in its order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DocumentBatch {
    /// The formation in whose mesh the document lives.
    #[n(0)]
    pub app_id: AppId,
    /// The document that all events of the batch belong to.
    #[n(1)]
    pub document: DocumentKey,
    /// The events in the document's order; never empty.
    #[n(2)]
    pub events: Vec<SequencedEvent>,
    /// The mesh node that sent the events. Needs version 7.
    #[n(3)]
    pub sender: Option<PublicKey>,
}

/// An event, or where its parts are.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SequencedEvent {
    /// The event itself.
    #[n(0)]
    Inline(#[n(0)] NewEvent),
    /// An event that was staged before; its CBOR bytes are the parts in order.
    ///
    /// The command deletes its parts. After an unknown outcome, the leader stages the parts again
    /// before retrying.
    #[n(1)]
    Staged {
        /// The id under which the parts were staged.
        #[n(0)]
        id: Hash32,
        /// How many there are.
        #[n(1)]
        parts: u32,
    },
}

/// An event that the leader observed. `apply` assigns the id and the sequences.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewEvent {
    /// Automerge change hash; SHA-256 of sorted heads (snapshot) or of the payload (tombstone).
    #[n(0)]
    pub change_hash: Hash32,
    /// Automerge actor in hex; the deleting node for a tombstone; empty for a snapshot.
    #[n(1)]
    pub actor: String,
    /// What changed, as JSON text.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub patches: Vec<u8>,
    /// What is stored.
    #[n(3)]
    pub body: EventBody,
    /// See [`crate::record::JournalEvent::wrapping`]. Needs version 8.
    #[n(4)]
    pub wrapping: Option<Wrapping>,
    /// Becomes [`crate::record::Document::too_deep`]. Needs version 8.
    #[n(5)]
    pub too_deep: Option<bool>,
}

impl NewEvent {
    /// Returns the kind that goes into the event's id.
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

/// What an event leaves in the document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EventBody {
    /// One change. All of `deps` must be committed or earlier in the same batch, else the command is refused.
    #[n(0)]
    Change {
        /// The hashes of the changes that this change builds on.
        #[n(0)]
        deps: Vec<Hash32>,
        /// The change as a raw Automerge chunk.
        #[cbor(n(1), with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// The whole document as it is now (after the merge or replacement that the observer decided).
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
    /// The document is deleted: base and changes go, the index stays, later changes are refused.
    #[n(2)]
    Tombstone,
    /// Like [`EventBody::Snapshot`], for a state that contains all committed changes: only the new
    /// changes are stored, so that a long history doesn't make an update dearer.
    ///
    /// The new changes together take one place among the document's changes. The command is refused
    /// where one of `deps` isn't committed, or where the document has a change that the extension
    /// lacks. Needs cluster version 5.
    #[n(3)]
    Extension {
        /// The document's heads, sorted.
        #[n(0)]
        heads: Vec<Hash32>,
        /// What the new changes build on, themselves excepted.
        #[n(1)]
        deps: Vec<Hash32>,
        /// Hashes of all new changes.
        #[n(2)]
        hashes: Vec<Hash32>,
        /// The new changes: Automerge chunks, one after the other.
        #[cbor(n(3), with = "minicbor::bytes")]
        changes: Vec<u8>,
    },
    /// Records which device holds which version, and leaves the content as it is. To sinks it is a
    /// snapshot of the current content. Needs cluster version 8.
    #[n(4)]
    Versions {
        /// Hashes of a new alternative's changes, so that they count as known.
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

/// Stores one part of something too large for one command. Parts of an id that is never used are
/// dropped when the next epoch is claimed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagePart {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation in whose mesh the document lives.
    #[n(2)]
    pub app_id: AppId,
    /// The document that the staged bytes belong to.
    #[n(3)]
    pub document: DocumentKey,
    /// SHA-256 of all parts together; checked when they are used.
    #[n(4)]
    pub id: Hash32,
    /// This part's number, from 0.
    #[n(5)]
    pub part: u32,
    /// The part's bytes, at most [`PART_BYTES_MAX`].
    #[cbor(n(6), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// Replaces a document's base and the changes that it covers by one saved form. No event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CompactDocument {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation in whose mesh the document lives.
    #[n(2)]
    pub app_id: AppId,
    /// The document whose changes are replaced by the saved form.
    #[n(3)]
    pub document: DocumentKey,
    /// The document sequence up to which the saved form covers everything; later changes stay.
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
    /// Names the parts in which a larger saved document was staged.
    #[n(1)]
    Staged {
        /// The id under which the parts were staged.
        #[n(0)]
        id: Hash32,
        /// How many there are.
        #[n(1)]
        parts: u32,
    },
}
