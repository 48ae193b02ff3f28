//! The permanent record of an erasure (ADR 0062). Since cluster version 10.

use minicbor::{Decode, Encode};

use crate::ids::Hash32;

/// Maximum number of versions in an [`ErasedDocument`]. Beyond it, a copy of the oldest is reported instead of ignored.
const ERASED_VERSIONS_MAX: usize = 16;

/// Says that a document was erased, and has none of its content. It outlives the formation and the organization, because
/// devices may offer their copies to a successor with the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ErasedDocument {
    /// Unix time in ms of the latest erasure. Each erasure of a document has a later one.
    #[n(0)]
    pub erased_at: u64,
    /// The log index at which this cluster applied it.
    #[n(1)]
    pub index: u64,
    /// The heads of the erased versions. The one that was current is last.
    #[n(2)]
    pub versions: Vec<Vec<Hash32>>,
    /// The version field of that version, as in [`super::Deletion::last_version`].
    #[n(3)]
    pub last_version: Option<(String, String)>,
    /// Whether an operator has chosen a withheld version since. Versions that nothing orders are then no longer withheld.
    #[n(4)]
    pub is_accepted: bool,
    /// Where the latest erasure is in this cluster's journal. Since version 11.
    #[n(5)]
    pub trace: Option<ErasureTrace>,
}

/// The positions in the journal from which each sink's record shows whether an erasure reaches it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ErasureTrace {
    /// Unix time in ms at which this cluster applied the erasure.
    #[n(0)]
    pub at: u64,
    /// The sequence of the deletion. No event from here on has the erased content.
    #[n(1)]
    pub sequence: u64,
    /// The deletion's document sequence; `None` if none was journaled, because the formation is gone.
    #[n(2)]
    pub document_sequence: Option<u64>,
    /// The sequence of the document's last event before the erasure, if it is known.
    #[n(3)]
    pub last_event: Option<u64>,
    /// If set, that was the key's only event since this Unix time in ms.
    #[n(4)]
    pub sole_event_since: Option<u64>,
}

impl ErasedDocument {
    /// Adds versions, which become the last ones.
    pub(crate) fn add_versions(&mut self, versions: impl IntoIterator<Item = Vec<Hash32>>) {
        for heads in versions.into_iter().filter(|heads| !heads.is_empty()) {
            self.versions.retain(|known| *known != heads);
            self.versions.push(heads);
        }
        self.versions.drain(..self.versions.len().saturating_sub(ERASED_VERSIONS_MAX));
    }
}

/// What the proposer of an erasure has found out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ErasureTerms {
    /// Whether the erasure is accepted even if the document or its formation doesn't exist.
    #[n(0)]
    pub allows_unknown: bool,
    /// See [`ErasedDocument::last_version`].
    #[n(1)]
    pub last_version: Option<(String, String)>,
}
