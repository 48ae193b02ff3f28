//! Why documents were deleted, how many are remembered, and operators' requests about them. Since version 9. (ADR 0062)

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::{EventKind, EventRun, Images, JournalEvent, JournalRow, Provenance, RunEvent};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, Hash32};

/// Maximum number of a formation's requests that wait for the leader, and of an organization's unfinished erasures.
pub const DOCUMENT_REQUESTS_MAX: usize = 1000;
/// Starts the actor of a deletion that the gateway made. The reason follows.
const GATEWAY_ACTOR: &str = "peat-gateway:";

/// Why a document was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
#[non_exhaustive]
pub enum DeletionReason {
    /// A device sent a tombstone.
    #[n(0)]
    Tombstone,
    /// It had no update for as long as its policy allows.
    #[n(1)]
    Expired,
    /// No device holds it any more.
    #[n(2)]
    Unheld,
    /// A device set `_deleted: true`.
    #[n(3)]
    SoftDeleted,
    /// Its collection became ignored.
    #[n(4)]
    Ignored,
    /// An operator erased it.
    #[n(5)]
    Erased,
    /// Its formation was deleted.
    #[n(6)]
    FormationDeleted,
}

impl DeletionReason {
    const OF_GATEWAY: [Self; 6] = [
        Self::Expired,
        Self::Unheld,
        Self::SoftDeleted,
        Self::Ignored,
        Self::Erased,
        Self::FormationDeleted,
    ];

    /// Returns the name in events and in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Tombstone => "tombstone",
            Self::Expired => "expired",
            Self::Unheld => "unheld",
            Self::SoftDeleted => "soft_deleted",
            Self::Ignored => "ignored",
            Self::Erased => "erased",
            Self::FormationDeleted => "formation_deleted",
        }
    }

    /// Returns the actor of the event with which the gateway deletes a document for this reason.
    pub fn actor(self) -> String {
        format!("{GATEWAY_ACTOR}{}", self.word())
    }
}

impl JournalEvent {
    /// Returns why the gateway deleted the document; `None` for any other event, including a device's tombstone.
    pub fn deletion_reason(&self) -> Option<DeletionReason> {
        // A device chooses the actor of its tombstone, but that event always names its sender.
        let is_own =
            self.kind == EventKind::Tombstone && self.provenance.as_ref()?.received_from.is_none();
        let word = self.actor.strip_prefix(GATEWAY_ACTOR).filter(|_| is_own)?;
        DeletionReason::OF_GATEWAY.into_iter().find(|reason| reason.word() == word)
    }
}

/// A document's deletion.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Deletion {
    /// Why the document was deleted.
    #[n(0)]
    pub reason: DeletionReason,
    /// The hash of a device's tombstone, and its Unix time in ms by the clock of the deleting device.
    #[n(1)]
    pub tombstone: Option<(Hash32, u64)>,
    /// The version field of the deleted version and its value as JSON text, by which older copies are recognized.
    #[n(2)]
    pub last_version: Option<(String, String)>,
    /// `Some(true)` if the document's history stays. Since version 12.
    #[n(3)]
    pub keeps_history: Option<bool>,
}

impl Deletion {
    /// Describes a deletion by the gateway.
    pub const fn by_gateway(reason: DeletionReason) -> Self {
        Self { reason, tombstone: None, last_version: None, keeps_history: None }
    }

    /// Describes a device's tombstone.
    pub const fn by_tombstone(hash: Hash32, deleted_at: u64) -> Self {
        Self {
            reason: DeletionReason::Tombstone,
            tombstone: Some((hash, deleted_at)),
            last_version: None,
            keeps_history: None,
        }
    }
}

/// What is stored beside the head record of a document that has been deleted or resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DocumentNotes {
    /// The latest deletion, even if the document has been written again since.
    #[n(0)]
    pub deletion: Option<Deletion>,
    /// The heads of the versions that operators have decided against, oldest first.
    #[n(1)]
    pub dismissed: Vec<Vec<Hash32>>,
    /// The heads of a current version, and of the alternatives to it that ended only because their holders were
    /// absent. Nothing has shown those to be older. Since version 10.
    #[n(2)]
    pub unrefuted: Option<(Vec<Hash32>, Vec<Vec<Hash32>>)>,
}

/// A formation's running totals, besides its live documents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DocumentTotals {
    /// The deleted documents that are still remembered.
    #[n(0)]
    pub deleted: u32,
    /// The diverged documents.
    #[n(1)]
    pub diverged: u32,
    /// The journal sequence of the newest deletion that has been forgotten.
    #[n(2)]
    pub forgotten_sequence: u64,
    /// Unix time in ms of that deletion; 0 if there is none.
    #[n(3)]
    pub forgotten_at: u64,
}

impl DocumentTotals {
    /// Returns how many deleted documents a formation with this quota remembers.
    pub fn deleted_max(quota: u32) -> u32 {
        quota.saturating_mul(10).max(10_000)
    }
}

/// An operator's request about one document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum DocumentAction {
    /// Delete it, and remove its content from the journal and the dead letters.
    #[n(0)]
    Erase,
    /// End its divergence in favor of the version with these heads, or of the current one.
    #[n(1)]
    Resolve(#[n(0)] Option<Vec<Hash32>>),
}

/// The requests that the leader hasn't carried out yet. It does so in order with the changes that it observes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DocumentRequests {
    /// Each document's action, with the log index of the request.
    #[n(0)]
    pub pending: BTreeMap<DocumentKey, (DocumentAction, u64)>,
}

/// An erased document whose earlier events may still be in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Erasure {
    /// The document's formation.
    #[n(0)]
    pub app_id: AppId,
    /// The document's key.
    #[n(1)]
    pub document: DocumentKey,
    /// The sequence of the deletion. Later events are new writes, and stay.
    #[n(2)]
    pub sequence: u64,
    /// The journal has no content of the document up to this sequence.
    #[n(3)]
    pub done_through: u64,
}

impl JournalRow {
    /// Removes the content that these erasures cover. Returns whether there was any.
    pub(crate) fn erase(&mut self, erasures: &[Erasure]) -> bool {
        let mut sequence = self.first_sequence;
        let mut is_changed = false;
        for run in &mut self.runs {
            // A run has one kind and one actor, so it lies wholly before or after an erasure's own deletion.
            if erasures.iter().any(|one| {
                sequence < one.sequence && one.document == run.document && one.app_id == run.app_id
            }) {
                is_changed |= blank(run);
            }
            sequence += run.events.len() as u64;
        }
        is_changed
    }
}

/// Turns a run's events into deletions without content. Returns `false` if an earlier erasure has done so.
fn blank(run: &mut EventRun) -> bool {
    let actor = DeletionReason::Erased.actor();
    let provenance = Some(Provenance::default());
    if (run.kind, &run.actor, &run.provenance) == (EventKind::Tombstone, &actor, &provenance) {
        return false;
    }
    for (sequence, event) in (run.document_sequence..).zip(&mut run.events) {
        *event = RunEvent {
            change_hash: sha256([actor.as_bytes(), &sequence.to_be_bytes(), &event.change_hash.0]),
            patches: b"[]".to_vec(),
            wrapping: None,
            images: Some(Images::default()),
            device_time: None,
        };
    }
    run.kind = EventKind::Tombstone;
    run.actor = actor;
    run.provenance = provenance;
    true
}
