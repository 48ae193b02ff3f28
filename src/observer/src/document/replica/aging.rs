//! Keeps the cost of a replica independent of its document's age. (ADR 0029)
//!
//! A replica has a materialized state, and only the newest hashes of a long history. The older hashes that a message
//! mentions are recalled from the committed state first, so the rest of the observer needn't know.
//!
//! A short history moves to Automerge if its state is large, as that of a long text is, or if an earlier state is needed.

use std::collections::HashSet;

use automerge::{Change, ChangeHash};
use peat_gateway_materialized::untrusted::ChunkError;
use peat_gateway_materialized::{Document, State, untrusted as chunks};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::space::ReadError;

use super::{Replica, load_automerge};
use crate::document::aging::Aging;
use crate::document::graph::{self, Node};
use crate::document::limits::ApplyError;
use crate::document::stored::StoredDocument;
use crate::document::stored_history::StoredHistory;
use crate::document::version::Version;

/// Maximum number of replaced hashes that a replica keeps once they are committed. Beyond it, they are recalled.
const REPLACED_KEPT_MAX: usize = 256;

/// Which of the committed changes that aren't part of the document are in [`Replica::replaced`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ReplacedHashes {
    /// Only those replaced since the replica was loaded. Only replies need the others, and latest-only documents,
    /// which are replaced often, get few replies.
    #[default]
    NotLoaded,
    All,
    /// There are too many to load, so they are recalled.
    Recalled,
}

/// What the current message shows about the trimmed part of the history.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Trimmed {
    #[default]
    Nothing,
    /// The message contains all of it.
    Included,
    /// A change that isn't known may be either new or trimmed.
    Unknown,
}

impl Replica {
    /// Prepares for a message, and releases the hashes that the committed state can provide.
    pub(crate) fn begin_message(&mut self, aging: Aging, committed: u64) {
        self.aging = Some(aging);
        self.materialize_if_old();
        if self.is_materialized() && !self.is_short() {
            self.held.shrink(
                aging.window_changes,
                &self.state.heads(),
                committed,
                self.newest_ticket,
            );
        }
        if self.held.is_partial() {
            self.replaced_hashes = ReplacedHashes::Recalled;
        }
        if self.newest_ticket <= committed {
            self.events = HashSet::new();
            if self.replaced.len() > REPLACED_KEPT_MAX {
                self.replaced = HashSet::new();
                self.replaced_hashes = ReplacedHashes::Recalled;
            }
        }
    }

    /// Discards what was recalled for a message.
    pub(crate) fn end_message(&mut self) {
        self.held.recalled = HashSet::new();
    }

    /// Whether the replica has only the current state, and can't build earlier ones.
    pub(crate) fn is_materialized(&self) -> bool {
        matches!(self.state, State::Materialized(_))
    }

    /// Whether the history is short, and all of its hashes are in memory.
    fn is_short(&self) -> bool {
        !self.is_partial()
            && self.aging.is_none_or(|aging| self.held.hashes().len() <= aging.short_changes_max)
    }

    /// Whether [`Replica::restore_history`] is worth trying.
    pub(crate) fn may_restore_history(&self) -> bool {
        self.is_materialized() && self.is_short()
    }

    /// Whether Automerge would take much less memory for the document, now or once it has `changes`.
    pub(crate) fn outgrows_state(&self, changes: &[Change]) -> bool {
        let State::Materialized(document) = &self.state else { return false };
        self.aging.is_none_or(|aging| !aging.admits(changes))
            || !document.is_compact(self.bytes, self.actors)
    }

    /// Moves the document to Automerge, unless `stored` lacks some of its changes or Automerge rejects them.
    pub(crate) fn restore_history(&mut self, stored: &StoredDocument) {
        let loaded = (!Document::is_checkpoint(&stored.base))
            .then(|| chunks::catch_panic(|| load_automerge(stored)));
        if let Some(Ok(document)) = loaded
            && document.get_heads() == self.heads()
        {
            self.state = State::Automerge(Box::new(document));
        }
    }

    /// Whether the document has changes whose hashes must be recalled.
    pub(crate) fn is_partial(&self) -> bool {
        self.held.is_partial()
    }

    /// Whether retention has deleted part of the history, as of the latest [`Replica::recall`].
    pub(crate) fn is_trimmed(&self) -> bool {
        self.trimmed != Trimmed::Nothing
    }

    /// Whether every replaced change is in [`Replica::replaced`].
    pub(crate) fn knows_all_replaced(&self) -> bool {
        self.replaced_hashes == ReplacedHashes::All
    }

    /// Loads the replaced hashes if there are few. `read` returns at most that many of the document's committed
    /// hashes.
    pub(crate) fn load_replaced(
        &mut self,
        read: impl FnOnce(usize) -> Result<Vec<Hash32>, ReadError>,
    ) -> Result<(), ReadError> {
        if self.replaced_hashes != ReplacedHashes::NotLoaded || self.is_partial() {
            return Ok(());
        }
        let limit = self.held.hashes().len() + REPLACED_KEPT_MAX;
        let hashes = read(limit)?;
        if hashes.len() == limit {
            self.replaced_hashes = ReplacedHashes::Recalled;
        } else {
            let hashes = hashes.iter().map(|hash| ChangeHash(hash.0));
            self.replaced.extend(hashes.filter(|hash| !self.held.contains(hash)));
            self.replaced_hashes = ReplacedHashes::All;
        }
        Ok(())
    }

    /// Makes [`Replica::holds`] and [`Replica::knows`] accurate for `mentioned` and `history`, until the next call or
    /// the end of the message. `history` is a device's whole history in causal order, or empty.
    ///
    /// A trimmed change counts as held only if `history` has all trimmed changes. Otherwise, a trimmed change could
    /// have held dependencies without being recognized itself, and be applied a second time.
    pub(crate) fn recall(
        &mut self,
        stored: &StoredHistory<'_>,
        history: &[Node],
        mut mentioned: Vec<ChangeHash>,
    ) -> Result<(), ReadError> {
        self.end_message();
        // Until a replacement is committed, the stored history is another one. The replica isn't partial then.
        let floor = if self.is_partial() { stored.floor_heads() } else { Vec::new() };
        let is_included = |head: &ChangeHash| history.iter().any(|node| node.hash == *head);
        self.trimmed = if floor.is_empty() {
            Trimmed::Nothing
        } else if floor.iter().all(is_included) {
            Trimmed::Included
        } else {
            Trimmed::Unknown
        };
        if self.is_partial() && self.trimmed != Trimmed::Unknown {
            let is_held = |hash: &ChangeHash| self.held.contains(hash) || floor.contains(hash);
            let ancestors = graph::ancestors(history, is_held);
            self.replaced.retain(|hash| !ancestors.contains(hash));
            self.held.recalled = ancestors;
        }
        mentioned.extend(history.iter().map(|node| node.hash));
        let alternatives = self.versions.alternatives.iter().flat_map(|one| &one.heads);
        mentioned.extend(alternatives.map(|head| ChangeHash(head.0)));
        mentioned.retain(|hash| !self.holds(hash) && !self.replaced.contains(hash));
        mentioned.sort_unstable();
        mentioned.dedup();
        let known = stored.known(mentioned.into_iter())?;
        if self.is_partial() {
            let replaced = stored.replaced(&known)?;
            let known = known.into_values().flatten();
            self.held.recalled.extend(known.filter(|hash| !replaced.contains(hash)));
            self.replaced.extend(replaced);
        } else {
            self.replaced.extend(known.into_values().flatten());
        }
        Ok(())
    }

    /// Whether a version, which has been recalled, left this history before the trimmed part ends. It is then either
    /// a stale copy or a branch, which can't be told apart.
    pub(crate) fn predates_trim(&self, version: &Version) -> bool {
        let State::Materialized(document) = &self.state else { return false };
        self.trimmed == Trimmed::Unknown
            && version.roots().any(|root| document.roots().binary_search(&root).is_ok())
    }

    /// Materializes a long history, unless that would take much more memory, as it does for a large text.
    pub(super) fn materialize_if_old(&mut self) {
        let Some(aging) = self.aging else { return };
        let State::Automerge(document) = &self.state else { return };
        let changes = self.held.hashes().len();
        if changes > aging.short_changes_max.max(2 * self.declined_at_changes) {
            match Document::of(document) {
                Ok(state) if state.is_compact(self.bytes, self.actors) => {
                    self.state = State::Materialized(state)
                }
                _ => self.declined_at_changes = changes,
            }
        }
    }

    /// Materializes the document, whatever memory that takes.
    pub(super) fn materialize(&mut self) -> Result<(), ApplyError> {
        if let State::Automerge(document) = &self.state {
            self.state = State::Materialized(Document::of(document).map_err(ChunkError::from)?);
        }
        Ok(())
    }
}
