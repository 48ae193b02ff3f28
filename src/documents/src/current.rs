//! Decodes a document's current state from its rows, or brings an earlier state up to date.

use std::sync::Arc;

use automerge::Change;
use peat_gateway_materialized::{Document as Materialized, State, changes_of};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::{ChangeRow, Document};
use peat_gateway_state::{Reader, Space, keys, query};

use crate::Error;

/// Materializing is several times faster than Automerge, but a long text takes far more memory. A state beyond this
/// many bytes is left to [`State::load`].
const QUICK_STATE_BYTES_MAX: usize = 16 << 20;

/// A live document in one view of the state.
#[derive(Clone, Copy)]
pub struct StoredDocument<'d> {
    /// The view.
    pub reader: &'d dyn Reader,
    /// The document's organization.
    pub org: &'d OrgId,
    /// The document's formation.
    pub app: &'d AppId,
    /// The document's key.
    pub key: &'d DocumentKey,
    /// The document's head record in the view.
    pub head: &'d Document,
}

/// A document's JSON as the journal has it: without peat-protocol's wrapper, but with peat-node's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// The JSON.
    pub json: Arc<str>,
    /// Whether the JSON is peat-node's wrapper.
    pub is_wrapped: bool,
}

impl Content {
    pub(crate) fn of(state: &State) -> Self {
        Self { json: state.content_text().into(), is_wrapped: state.value_text().is_some() }
    }

    /// Returns the content without either wrapper.
    pub(crate) fn unwrapped(state: &State) -> Self {
        Self { json: state.unwrapped_text().into(), is_wrapped: false }
    }
}

impl StoredDocument<'_> {
    /// Decodes the document's content.
    ///
    /// # Errors
    /// The rows can't be read, or are corrupt.
    pub fn content(&self) -> Result<Content, Error> {
        Ok(Content::of(&self.load()?))
    }

    /// Applies the events after `through` to a state. Returns `None` unless that results in the document's heads.
    pub(crate) fn advance(
        &self,
        mut state: Materialized,
        through: u64,
    ) -> Result<Option<State>, Error> {
        let Self { reader, org, app, key, head } = *self;
        // Loading starts from the checkpoint, so it is then the shorter way.
        if head.checkpoint.is_some_and(|checkpoint| checkpoint.through > through) {
            return Ok(None);
        }
        let mut is_applied = true;
        query::scan_changes(reader, (org, app), key, through + 1, &mut |_, row| {
            let apply = |change: Change| state.apply(&change).is_ok();
            is_applied = changes_of(&row.bytes).is_ok_and(|changes| changes.into_iter().all(apply));
            is_applied
        })?;
        Ok(Some(State::Materialized(state)).filter(|state| is_applied && self.has_heads(state)))
    }

    /// Decodes the document. Most are a single row, so this avoids the range scans of [`query::document_state`].
    pub(crate) fn load(&self) -> Result<State, Error> {
        let Self { reader, org, app, key, head } = *self;
        let (base, through) = match (head.checkpoint, head.base_parts) {
            (Some(checkpoint), _) => {
                (query::document_checkpoint(reader, org, app, key)?, checkpoint.through)
            }
            (None, 0) => (Vec::new(), head.base_sequence),
            (None, 1) => {
                let row =
                    reader.get(Space::DocumentBase, &keys::document_base(org, app, key, 0))?;
                (row.unwrap_or_default(), head.base_sequence)
            }
            (None, _) => (query::document_base(reader, org, app, key)?, head.base_sequence),
        };
        let rows = self.changes_after(through)?;
        let changes = || rows.iter().map(Vec::as_slice);
        let quick = Materialized::load_within(&base, changes(), QUICK_STATE_BYTES_MAX);
        match quick.map(State::Materialized) {
            Ok(state) if self.has_heads(&state) => Ok(state),
            _ => State::load(&base, changes()).map_err(Error::internal),
        }
    }

    /// Returns the stored changes of the events after a document sequence.
    fn changes_after(&self, through: u64) -> Result<Vec<Vec<u8>>, Error> {
        let Self { reader, org, app, key, head } = *self;
        let mut changes = Vec::new();
        if head.changes == 0 {
            return Ok(changes);
        }
        // Looking up a document's only row is cheaper than a seek.
        if through == head.base_sequence && head.document_sequence == through + 1 {
            let row = keys::document_change(&keys::document(org, app, key), through + 1);
            if let Some(row) = query::record::<ChangeRow>(reader, Space::DocumentChange, &row)? {
                return Ok(row.into_changes().map(|change| change.bytes).collect());
            }
        }
        query::scan_changes(reader, (org, app), key, through + 1, &mut |_, change| {
            changes.push(change.bytes);
            true
        })?;
        Ok(changes)
    }

    fn has_heads(&self, state: &State) -> bool {
        state.heads().iter().map(|hash| hash.0).eq(self.head.heads.iter().map(|hash| hash.0))
    }
}
