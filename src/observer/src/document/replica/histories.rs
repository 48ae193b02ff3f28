//! Compares a replica with a version that a device holds, and replaces one history with another.

use automerge::{Automerge, Change, ChangeHash};
use peat_gateway_mesh::json;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::Hash32;

use super::{ApplyError, Replica, contents};
use crate::document::event;

impl Replica {
    /// Wraps a version that a device sent.
    pub(crate) fn of(document: Automerge) -> Self {
        let (held, actors) = contents(&document);
        Self { document, held, actors, ..Self::default() }
    }

    /// Builds the version that consists of the held changes up to `base`, and `changes` in causal order.
    ///
    /// # Errors
    /// A change is invalid or exceeds a limit.
    pub(crate) fn branch(
        &self,
        base: &[ChangeHash],
        changes: Vec<Change>,
    ) -> Result<Self, ApplyError> {
        let start = match base {
            [] => Automerge::new(),
            _ => self.document.fork_at(base).map_err(|e| ApplyError::Invalid(e.to_string()))?,
        };
        let mut version = Self::of(start);
        version.apply_all(changes).1.map_or(Ok(version), Err)
    }

    /// Returns the document's heads, sorted.
    pub(crate) fn heads(&self) -> Vec<ChangeHash> {
        self.document.get_heads()
    }

    /// Returns the first change of each history in the document.
    pub(crate) fn roots(&self) -> Vec<ChangeHash> {
        let changes = self.document.get_changes_meta(&[]);
        changes.iter().filter(|change| change.deps.is_empty()).map(|change| change.hash).collect()
    }

    /// Returns the content as it is delivered to sinks.
    pub(crate) fn content_text(&self) -> String {
        json::content_text(&self.document)
    }

    /// Whether the document has never had content or a tombstone.
    pub(crate) fn is_new(&self) -> bool {
        self.held.is_empty() && !self.deleted
    }

    /// Whether some device holds a different version.
    pub(crate) fn is_diverged(&self) -> bool {
        !self.versions.alternatives.is_empty()
    }

    /// Whether this document has every change of `other`.
    pub(crate) fn contains(&self, other: &Self) -> bool {
        other.heads().iter().all(|head| self.holds(head))
    }

    /// Whether the two documents have a change in common.
    pub(crate) fn shares_changes(&self, other: &Self) -> bool {
        !self.held.is_disjoint(&other.held)
    }

    /// Whether [`Replica::replay`] accepts `version`: it either contains this document or is unrelated to
    /// it, and its other changes have never been journaled.
    pub(crate) fn is_all_new(&self, version: &Self) -> bool {
        (version.contains(self) || !version.shares_changes(self))
            && self.replaced.is_disjoint(&version.held)
    }

    /// Records an alternative's changes as known, and returns those that this document lacks.
    pub(crate) fn record_alternative(&mut self, version: &Self) -> Vec<Hash32> {
        let missing: Vec<ChangeHash> = version.held.difference(&self.held).copied().collect();
        self.replaced.extend(&missing);
        event::sorted(&missing)
    }

    /// Replaces the document with `version` and returns a snapshot. `is_known` is set if the version may
    /// already have had an event.
    ///
    /// # Errors
    /// The version is too large; the replica must be rebuilt.
    pub(crate) fn replace(
        &mut self,
        version: Self,
        is_known: bool,
    ) -> Result<NewEvent, ApplyError> {
        let Self { document, held, actors, .. } = version;
        let new = held.difference(&self.held).copied().collect();
        self.replaced.extend(self.held.drain());
        self.replaced.retain(|hash| !held.contains(hash));
        (self.document, self.held, self.actors, self.deleted) = (document, held, actors, false);
        let hash =
            if is_known { event::unique_hash() } else { event::snapshot_hash(&self.heads()) };
        self.snapshot_event(hash, new)
    }

    /// Replaces the document with `version` change by change, so that every value has an event.
    /// An unrelated history starts with a snapshot, which resets what consumers have built.
    ///
    /// # Errors
    /// As [`Replica::replace`].
    pub(crate) fn replay(&mut self, version: &Self) -> Result<Vec<NewEvent>, ApplyError> {
        let mut events = Vec::new();
        let mut changes = version.document.get_changes(&[]);
        if !version.shares_changes(self) && !changes.is_empty() {
            let first = self.branch(&[], vec![changes.remove(0)])?;
            events.push(self.replace(first, false)?);
        }
        let (rest, failure) = self.apply_all(changes);
        events.extend(rest);
        failure.map_or(Ok(events), Err)
    }
}
