//! Commands for checkpoints and history retention (ADR 0029). All of them require cluster version 8.

use minicbor::{Decode, Encode};

use super::journal::SavedForm;
use super::leader::Fence;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::record::{HistoryRetention, HistoryUsage};

/// Maximum number of stored events or index rows that one of these commands deletes.
pub const HISTORY_ROWS_MAX: usize = 4096;

/// Replaces an organization's retention setting, and returns the organization.
///
/// Rejected with: `not_found`, `precondition_failed`, `invalid_settings`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetHistoryRetention {
    /// The organization to change.
    #[n(0)]
    pub org_id: OrgId,
    /// The organization's revision that the client saw (`If-Match`).
    #[n(1)]
    pub expected_revision: Option<u64>,
    /// The new setting. `None`, or a setting without limits, keeps everything.
    #[n(2)]
    pub retention: Option<HistoryRetention>,
}

/// Stores the leader's measurement of an organization's documents.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportHistoryUsage {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that was measured.
    #[n(1)]
    pub org_id: OrgId,
    /// The measurement.
    #[n(2)]
    pub usage: HistoryUsage,
}

/// Replaces a document's checkpoint. Deletes no history and emits no event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CheckpointDocument {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document whose state is cached.
    #[n(3)]
    pub document: DocumentKey,
    /// The last document sequence that the checkpoint covers.
    #[n(4)]
    pub through: u64,
    /// The document's heads at `through`. They must be known, in case the formation was re-created.
    #[n(5)]
    pub heads: Vec<Hash32>,
    /// The checkpoint.
    #[n(6)]
    pub saved: SavedForm,
}

/// Raises a document's floor. Rejected unless the organization has a retention setting.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrimHistory {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document to trim.
    #[n(3)]
    pub document: DocumentKey,
    /// The new floor. The leader keeps it [`crate::record::EVENTS_KEPT`] events below the newest one.
    #[n(4)]
    pub floor: u64,
    /// Replaces the base and the changes up to the floor. Without it, the floor must not be above the base,
    /// and only allows the hashes of replaced or deleted histories to be forgotten.
    #[n(5)]
    pub base: Option<TrimmedBase>,
}

/// A document's state at its new floor.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrimmedBase {
    /// The [`crate::record::Document::base_sequence`] that the leader read. The command is rejected if the
    /// base has been replaced since.
    #[n(0)]
    pub replaces: u64,
    /// The heads of the state; never empty.
    #[n(1)]
    pub heads: Vec<Hash32>,
    /// The state, as a checkpoint.
    #[n(2)]
    pub saved: SavedForm,
    /// Set exactly if the floor is below `replaces`: the old base's changes above the floor, as concatenated
    /// chunks. They are stored as one event at `replaces`.
    #[n(3)]
    pub remainder: Option<SavedForm>,
}

/// Deletes rows of a document's change index. Rejected unless the organization has a retention setting.
///
/// Skips the current heads, the floor's heads, the alternatives' heads, and rows above `through`. The leader
/// must choose the hashes from a view that already has a floor of `through`, and leave out those that the
/// stored document contains. A change that is restored afterward has a newer row, and is skipped.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForgetChanges {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document whose changes are forgotten.
    #[n(3)]
    pub document: DocumentKey,
    /// The floor in the leader's view.
    #[n(4)]
    pub through: u64,
    /// At most [`HISTORY_ROWS_MAX`] hashes.
    #[n(5)]
    pub hashes: Vec<Hash32>,
}

/// Deletes the next rows of [`crate::record::Document::replaced_bytes`]. Doesn't depend on retention.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PurgeReplacedChanges {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that contains the document.
    #[n(2)]
    pub app_id: AppId,
    /// The document that was replaced or deleted.
    #[n(3)]
    pub document: DocumentKey,
}
