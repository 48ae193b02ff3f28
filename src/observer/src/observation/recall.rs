//! Reads what a replica doesn't keep in memory from the committed state. (ADR 0049)

use automerge::ChangeHash;
use peat_gateway_state::command::CHECKPOINTS_FROM;
use peat_gateway_state::ids::{DocumentKey, Hash32};
use peat_gateway_state::query;
use peat_gateway_state::space::ReadError;

use super::Observation;
use crate::document::graph::Node;
use crate::document::replica::{Aging, Replica};
use crate::document::stored_history::StoredHistory;
use crate::journal::Journal;

impl<J: Journal> Observation<J> {
    /// Returns when documents are materialized; `None` while a node of an earlier release may have to read them.
    pub(super) fn aging(&self) -> Option<Aging> {
        (self.journal.version() >= CHECKPOINTS_FROM).then_some(self.aging)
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
            || self
                .journal
                .document_head(&self.org, &self.app, document)?
                .is_some_and(|head| head.floor.is_some()))
    }
}
