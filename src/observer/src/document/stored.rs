//! A document as stored in the committed state.

use automerge::Change;
use peat_gateway_materialized::{Document, SavedDocument, changes_of};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::query::erased_document;
use peat_gateway_state::record::{Deletion, DeletionReason, Divergence};
use peat_gateway_state::space::{ReadError, Reader};

use super::graph::causal_order;

/// Maximum size of a [`StoredDocument::short_history`].
const SHORT_HISTORY_BYTES_MAX: usize = 256 << 10;

/// A committed document.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredDocument {
    /// The checkpoint, or else the saved form; empty if there is neither.
    pub base: Vec<u8>,
    /// Raw changes after the base, in document order. One event's changes may span several chunks.
    pub changes: Vec<Vec<u8>>,
    /// Whether a tombstone is its newest event.
    pub deleted: bool,
    /// The details of a deleted document's deletion.
    pub deletion: Option<Deletion>,
    /// Whether it has ever been erased.
    pub is_erased: bool,
    /// The recorded holders of the current version, and the alternatives if the document is diverged.
    pub versions: Divergence,
    /// Size of the stored history, in bytes.
    pub bytes: u64,
}

impl StoredDocument {
    /// Reads what is needed to load a document's current state; `None` if nothing has been committed for it.
    pub(crate) fn read(
        view: &dyn Reader,
        org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Option<Self>, ReadError> {
        // The record of an erasure outlives the document's other rows, and even its formation.
        let is_erased = erased_document(view, org, app, document)?.is_some();
        let erasure = is_erased.then(|| Deletion::by_gateway(DeletionReason::Erased));
        let Some(mut content) = query::document_state(view, org, app, document)? else {
            return Ok(is_erased.then(|| Self {
                deleted: true,
                deletion: erasure,
                is_erased,
                ..Self::default()
            }));
        };
        let mut head = content.document;
        if head.deleted {
            // A history that the deletion has kept is only for readers.
            content.base.clear();
            content.changes.clear();
            head.bytes = 0;
        }
        let mut holder = head.holder;
        // A document from before cluster version 8 has the sender in its change index.
        if holder.is_none()
            && !head.deleted
            && let Some(newest) = head.heads.first()
        {
            holder =
                query::arrival(view, (org, app), document, newest)?.map(|arrival| arrival.sender);
        }
        let notes =
            head.deleted.then(|| query::document_notes(view, (org, app), document)).transpose()?;
        let agreed = || Divergence { holders: Vec::from_iter(holder), alternatives: Vec::new() };
        Ok(Some(Self {
            base: content.base,
            changes: content.changes.into_iter().map(|change| change.bytes).collect(),
            deleted: head.deleted,
            deletion: notes.and_then(|notes| notes.deletion.or(erasure)),
            is_erased,
            versions: head.divergence.unwrap_or_else(agreed),
            bytes: head.bytes,
        }))
    }

    /// Returns the whole history in causal order, if it is small, has no checkpoint, and has at most `changes_max`
    /// changes.
    pub(crate) fn short_history(&self, changes_max: usize) -> Option<Vec<Change>> {
        let rows = || std::iter::once(&self.base).chain(&self.changes);
        let in_base = || SavedDocument::read(&self.base).map_or(0, |saved| saved.change_count());
        if Document::is_checkpoint(&self.base)
            || rows().map(Vec::len).sum::<usize>() > SHORT_HISTORY_BYTES_MAX
            || in_base() + self.changes.len() > changes_max
        {
            return None;
        }
        let changes = changes_of(&rows().flatten().copied().collect::<Vec<u8>>()).ok()?;
        (changes.len() <= changes_max).then(|| causal_order(changes, |_| false).ready)
    }
}
