//! Reads a formation's committed documents, including what a replica doesn't keep in memory. (ADR 0029)

use std::time::Duration;

use automerge::{Change, ChangeHash};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::query::erased_document;
use peat_gateway_state::record::{DeletionReason, Document, ErasedDocument, EventKind, event_id};
use peat_gateway_state::space::ReadError;

use crate::document::aging::Aging;
use crate::document::event;
use crate::document::graph::Node;
use crate::document::replica::Replica;
use crate::document::stored_history::StoredHistory;
use crate::document::version::Version;
use crate::journal::Journal;

/// One formation's view of the committed state.
pub(crate) struct Store<J> {
    pub(crate) org: OrgId,
    pub(crate) app: AppId,
    pub(crate) journal: J,
    pub(crate) aging: Aging,
    /// The latest result of [`Journal::needs_images`].
    needs_images: Option<(u64, bool)>,
}

impl<J: Journal> Store<J> {
    pub(super) fn new(org: OrgId, app: AppId, journal: J) -> Self {
        Self { org, app, journal, aging: Aging::default(), needs_images: None }
    }

    /// Whether any sink of the organization needs document images.
    pub(super) fn needs_images(&mut self) -> Result<bool, ReadError> {
        let known = self.needs_images.map(|(counter, _)| counter);
        self.needs_images = self.journal.needs_images(&self.org, known)?.or(self.needs_images);
        Ok(self.needs_images.is_some_and(|(_, is_needed)| is_needed))
    }

    /// Visits the head records of all documents.
    pub(super) fn scan(
        &self,
        mut visit: impl FnMut(DocumentKey, Document),
    ) -> Result<(), ReadError> {
        self.journal.scan_documents(&self.org, &self.app, &mut |key, head| {
            visit(key, head);
            true
        })
    }

    pub(super) fn head(&self, document: &DocumentKey) -> Result<Option<Document>, ReadError> {
        self.journal.document_head(&self.org, &self.app, document)
    }

    /// Whether these heads say nothing new about a document that isn't diverged: they are its current ones, or those
    /// with which it expired or was erased.
    pub(super) fn is_current(
        &self,
        document: &DocumentKey,
        heads: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        let head = self
            .head(document)?
            .filter(|head| head.divergence.is_none() && head.heads == event::sorted(heads));
        let Some(head) = head.filter(|_| !heads.is_empty()) else { return Ok(false) };
        if !head.deleted {
            return Ok(true);
        }
        Ok(self.deletion_reason(document)?.is_some_and(|reason| {
            !matches!(
                reason,
                DeletionReason::Tombstone | DeletionReason::Ignored | DeletionReason::Unheld
            )
        }))
    }

    /// Whether the latest version that a document had, even if it is deleted, has these heads.
    pub(super) fn is_last(
        &self,
        document: &DocumentKey,
        heads: &[Hash32],
    ) -> Result<bool, ReadError> {
        Ok(self.head(document)?.is_some_and(|head| head.heads == heads))
    }

    /// Whether a version builds on the latest one that a document had, even if it is deleted.
    pub(super) fn is_continued_by(
        &self,
        document: &DocumentKey,
        version: &Version,
    ) -> Result<bool, ReadError> {
        let has = |head: &Hash32| version.nodes().iter().any(|node| node.hash.0 == head.0);
        Ok(self.head(document)?.is_some_and(|head| head.heads.iter().all(has)))
    }

    /// Returns the reason of a document's latest deletion.
    pub(super) fn deletion_reason(
        &self,
        document: &DocumentKey,
    ) -> Result<Option<DeletionReason>, ReadError> {
        let notes = query::document_notes(&*self.journal.view(), (&self.org, &self.app), document)?;
        Ok(notes.deletion.map(|deletion| deletion.reason))
    }

    pub(super) fn erasure(
        &self,
        document: &DocumentKey,
    ) -> Result<Option<ErasedDocument>, ReadError> {
        erased_document(&*self.journal.view(), &self.org, &self.app, document)
    }

    /// Whether an operator has decided against the version with these heads.
    pub(super) fn is_dismissed(
        &self,
        document: &DocumentKey,
        heads: &[Hash32],
    ) -> Result<bool, ReadError> {
        let notes = query::document_notes(&*self.journal.view(), (&self.org, &self.app), document)?;
        Ok(notes.dismissed.iter().any(|dismissed| dismissed == heads))
    }

    /// Whether these heads were an alternative to the current version until their holders had been absent for too long.
    pub(super) fn is_unrefuted(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        heads: &[Hash32],
    ) -> Result<bool, ReadError> {
        let notes = query::document_notes(&*self.journal.view(), (&self.org, &self.app), document)?;
        let Some((current, versions)) = &notes.unrefuted else { return Ok(false) };
        // A deletion that isn't committed yet, such as an erasure, is about to end the alternatives.
        let is_current = if replica.is_deleted() {
            notes.deletion.as_ref().is_none_or(|stored| Some(stored) == replica.deletion())
                && self.head(document)?.is_some_and(|head| head.deleted && head.heads == *current)
        } else {
            *current == event::sorted(&replica.heads())
        };
        let is_listed = |all: &[Vec<Hash32>]| all.iter().any(|one| one == heads);
        Ok(is_current && is_listed(versions) && !is_listed(&notes.dismissed))
    }

    /// Whether a deletion at this Unix time in ms is no later than one that has been forgotten. A device that still
    /// resends its tombstone would otherwise push a newer deletion out, whose tombstone it resends too.
    pub(super) fn may_have_forgotten(&self, deleted_at: u64) -> Result<bool, ReadError> {
        let forgotten_at =
            query::document_totals(&*self.journal.view(), &self.org, &self.app)?.forgotten_at;
        Ok(forgotten_at > 0 && deleted_at <= forgotten_at)
    }

    pub(super) fn is_revoked(&self, device: &PublicKey) -> Result<bool, ReadError> {
        Ok(query::revocation(&*self.journal.view(), &self.org, &self.app, device)?.is_some())
    }

    /// Returns how long ago a document was deleted; zero if it isn't.
    pub(super) fn deleted_for(
        &self,
        document: &DocumentKey,
        now_ms: u64,
    ) -> Result<Duration, ReadError> {
        let head = self.head(document)?.filter(|head| head.deleted);
        Ok(Duration::from_millis(head.map_or(0, |head| now_ms.saturating_sub(head.last_modified))))
    }

    /// Returns the ID of a tombstone's event, unless that is committed.
    pub(super) fn new_tombstone(
        &self,
        document: &DocumentKey,
        hash: Hash32,
    ) -> Result<Option<Hash32>, ReadError> {
        let id = event_id(&self.org, &self.app, document, EventKind::Tombstone, &hash);
        Ok((!query::has_event(&*self.journal.view(), (&self.org, &self.app), document, &id)?)
            .then_some(id))
    }

    /// Loads the replaced hashes into a replica that lacks them, if there are few.
    pub(super) fn load_replaced_hashes(
        &self,
        document: &DocumentKey,
        replica: &mut Replica,
    ) -> Result<(), ReadError> {
        replica.load_replaced(|limit| {
            let view = self.journal.view();
            query::first_change_hashes(&*view, (&self.org, &self.app), document, limit)
        })
    }

    /// Moves a replica with a short history to Automerge, if all of its changes are committed.
    pub(super) fn restore_history(
        &self,
        document: &DocumentKey,
        replica: &mut Replica,
    ) -> Result<(), ReadError> {
        if replica.may_restore_history()
            && self
                .head(document)?
                .is_some_and(|head| head.heads == event::sorted(&replica.heads()))
            && let Some(stored) = self.journal.stored_document(&self.org, &self.app, document)?
        {
            replica.restore_history(&stored);
        }
        Ok(())
    }

    /// Moves a replica to Automerge if its state is, or with `changes` may become, much larger than its history.
    pub(super) fn make_room(
        &self,
        document: &DocumentKey,
        replica: &mut Replica,
        changes: &[Change],
    ) -> Result<(), ReadError> {
        if replica.outgrows_state(changes) {
            self.restore_history(document, replica)
        } else {
            Ok(())
        }
    }

    /// See [`Replica::recall`].
    pub(super) fn recall(
        &self,
        document: &DocumentKey,
        replica: &mut Replica,
        history: &[Node],
        mentioned: Vec<ChangeHash>,
    ) -> Result<(), ReadError> {
        let view = self.journal.view();
        let stored = StoredHistory::open(&*view, (&self.org, &self.app), document)?;
        replica.recall(&stored, history, mentioned)
    }

    /// See [`StoredHistory::earlier_heads`].
    pub(super) fn earlier_heads(
        &self,
        document: &DocumentKey,
    ) -> Result<Vec<Vec<ChangeHash>>, ReadError> {
        let view = self.journal.view();
        StoredHistory::open(&*view, (&self.org, &self.app), document)?.earlier_heads()
    }

    /// Whether all these changes are committed or pending, in any version of the document.
    pub(super) fn knows(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        hashes: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        let mut unknown = hashes.iter().filter(|hash| !replica.knows(hash)).peekable();
        if unknown.peek().is_none() || replica.knows_all_replaced() {
            return Ok(unknown.next().is_none());
        }
        let view = self.journal.view();
        for hash in unknown {
            if !query::has_change(&*view, &self.org, &self.app, document, &Hash32(hash.0))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a version with these heads may already have had an event: it is known, or may have been forgotten.
    pub(super) fn may_repeat(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        heads: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        // The floor is read last, because it is set before any hash is forgotten.
        Ok(self.knows(document, replica, heads)?
            || self.head(document)?.is_some_and(|head| head.floor.is_some()))
    }
}
