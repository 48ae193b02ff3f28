//! Merges a version that a device holds into a replica, or replaces one history with another.

use automerge::{Change, ChangeHash};
use peat_gateway_materialized::{LONG_HISTORY_CHANGES, SavedDocument, State, untrusted as chunks};
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::Hash32;

use super::Replica;
use super::aging::Trimmed;
use super::held::Held;
use crate::document::event;
use crate::document::graph::HistorySuffix;
use crate::document::limits::{ApplyError, EVENT_BYTES_MAX, check_event_size};
use crate::document::version::Version;

/// What can be built from a replica and some of a device's changes.
pub(crate) enum Branch {
    Version(Box<Version>),
    /// Changes that only add to the replica's history.
    Continuation(Vec<Change>),
    /// The version builds on an earlier state, which a materialized replica doesn't have. Holds the argument.
    NeedsHistory(HistorySuffix),
}

impl Replica {
    /// Whether a version has every change of the replica.
    pub(crate) fn is_contained_in(&self, version: &Version) -> bool {
        self.heads().iter().all(|head| version.hashes.contains(head))
    }

    /// Whether a version and the replica have a change in common.
    pub(crate) fn shares_changes(&self, version: &Version) -> bool {
        version.nodes.iter().any(|node| self.holds(&node.hash))
    }

    /// Builds the version with these `heads` from the held changes up to the base of `suffix`, and its changes.
    ///
    /// # Errors
    /// A change is invalid or exceeds a limit.
    pub(crate) fn branch(
        &self,
        heads: &[ChangeHash],
        suffix: HistorySuffix,
    ) -> Result<Branch, ApplyError> {
        let HistorySuffix { base, changes } = suffix;
        let version = match &self.state {
            _ if base.is_empty() => Version::of_changes(changes, self.aging)?,
            State::Automerge(document) => {
                Version::continuing(document.fork_at(&base).map_err(ApplyError::invalid)?, changes)?
            }
            State::Materialized(_) => {
                let has_all = self.heads().iter().all(|head| base.contains(head));
                return Ok(if has_all && is_plain_continuation(heads, &changes) {
                    Branch::Continuation(changes)
                } else {
                    Branch::NeedsHistory(HistorySuffix { base, changes })
                });
            }
        };
        Ok(Branch::Version(Box::new(version)))
    }

    /// Returns the new changes of a saved document that only adds a little to a materialized replica's history.
    /// That takes one scan, and rebuilds no earlier change.
    pub(crate) fn continuation(&self, saved: &[u8]) -> Option<Vec<Change>> {
        let State::Materialized(document) = &self.state else { return None };
        if document.heads().is_empty() {
            return None;
        }
        let received = SavedDocument::read(saved).ok()?;
        let changes = received.changes_after(document.heads()).ok()??;
        let is_small = chunks::total_bytes(&changes) < saved.len();
        (is_small && is_plain_continuation(received.heads(), &changes)).then_some(changes)
    }

    /// Whether [`Replica::replay`] accepts `version`: it either contains this document or is unrelated to
    /// it, and its other changes have never been journaled.
    pub(crate) fn is_all_new(&self, version: &Version) -> bool {
        (self.is_contained_in(version) || !self.shares_changes(version))
            && self.replaced.is_disjoint(&version.hashes)
    }

    /// Records an alternative's changes as known, and returns those that this document lacks.
    pub(crate) fn record_alternative(&mut self, version: &Version) -> Vec<Hash32> {
        // Its changes are either trimmed ones, which must not return to the index, or new ones, which get their own
        // events when they are merged.
        if self.predates_trim(version) {
            return Vec::new();
        }
        let missing: Vec<ChangeHash> =
            version.hashes.iter().filter(|hash| !self.holds(hash)).copied().collect();
        self.replaced.extend(&missing);
        event::sorted(&missing)
    }

    /// Merges a later or concurrent version of the same history and returns its event. `hash` is the event's
    /// change hash.
    ///
    /// # Errors
    /// The version is invalid or too large; the replica must be rebuilt.
    pub(crate) fn merge(&mut self, version: Version, hash: Hash32) -> Result<NewEvent, ApplyError> {
        if self.is_new() {
            return self.replace(version, hash);
        }
        let added = version.missing_changes(|hash| self.holds(hash));
        // If there are many new changes, a snapshot is smaller, because they share its columns.
        let is_extension = chunks::total_bytes(&added) < self.bytes;
        if !is_extension && self.is_contained_in(&version) {
            return self.replace(version, hash);
        }
        if version.is_materialized() && version.nodes.len() > LONG_HISTORY_CHANGES {
            self.materialize()?;
        }
        self.add_all(&added)?;
        match &self.state {
            State::Automerge(document) if !is_extension => {
                self.snapshot_event(hash, document.save())
            }
            _ => self.extension_event(hash, &added),
        }
    }

    /// Applies a [`Branch::Continuation`] as one event.
    ///
    /// # Errors
    /// As [`Replica::merge`].
    pub(crate) fn extend(
        &mut self,
        changes: &[Change],
        hash: Hash32,
    ) -> Result<NewEvent, ApplyError> {
        self.add_all(changes)?;
        self.extension_event(hash, changes)
    }

    /// Replaces the document with `version` and returns a snapshot with the change hash `hash`.
    ///
    /// # Errors
    /// The version is too large; the replica must be rebuilt.
    pub(crate) fn replace(
        &mut self,
        version: Version,
        hash: Hash32,
    ) -> Result<NewEvent, ApplyError> {
        let saved = version.save();
        let Version { state, nodes, hashes, actors, .. } = version;
        self.replaced.extend(self.held.hashes());
        self.replaced.retain(|hash| !hashes.contains(hash));
        self.held = Held::of_nodes(&nodes);
        self.state = state;
        self.actors = actors;
        self.deleted = false;
        self.trimmed = Trimmed::Nothing;
        self.declined_at_changes = 0;
        self.snapshot_event(hash, saved)
    }

    /// Replaces the document with `version` change by change, so that every value has an event.
    /// An unrelated history starts with a snapshot, which resets what consumers have built. `may_repeat` is set if
    /// that snapshot may already have had an event.
    ///
    /// # Errors
    /// As [`Replica::replace`].
    pub(crate) fn replay(
        &mut self,
        version: &Version,
        may_repeat: bool,
    ) -> Result<Vec<NewEvent>, ApplyError> {
        let mut events = Vec::new();
        let mut changes = version.missing_changes(|hash| self.holds(hash));
        if !self.shares_changes(version) && !changes.is_empty() {
            let first = Version::of_changes(
                vec![changes.remove(0)],
                self.aging.filter(|_| version.is_materialized()),
            )?;
            let hash = event::version_hash(&first.heads(), may_repeat);
            events.push(self.replace(first, hash)?);
        }
        let (rest, failure) = self.apply_all(changes);
        events.extend(rest);
        failure.map_or(Ok(events), Err)
    }

    /// Applies new changes in causal order, without patches.
    fn add_all(&mut self, changes: &[Change]) -> Result<(), ApplyError> {
        match &mut self.state {
            State::Automerge(document) => {
                document.apply_changes(changes.iter().cloned()).map_err(ApplyError::invalid)?;
            }
            State::Materialized(document) => {
                changes.iter().try_for_each(|change| document.apply(change))?
            }
        }
        for change in changes {
            self.count(change);
            self.replaced.remove(&change.hash());
        }
        Ok(())
    }

    /// Returns the event of a document that has grown by `added`.
    pub(super) fn extension_event(
        &self,
        hash: Hash32,
        added: &[Change],
    ) -> Result<NewEvent, ApplyError> {
        let event = event::of_extension(&self.state, hash, added, |dep| self.is_indexed(dep));
        check_event_size("document", self.with_time(event))
    }

    /// Returns the event of the whole document, whose changes are all in memory.
    pub(super) fn snapshot_event(
        &mut self,
        hash: Hash32,
        saved: Vec<u8>,
    ) -> Result<NewEvent, ApplyError> {
        if saved.len() > EVENT_BYTES_MAX {
            return Err(ApplyError::EventTooLarge { what: "document", bytes: saved.len() });
        }
        self.bytes = saved.len();
        // Not only the new hashes: retention may have removed others from the index.
        let hashes = self.held.hashes().iter().copied().collect();
        let event = event::of_snapshot(&self.state, hash, hashes, saved);
        check_event_size("document", self.with_time(event))
    }
}

/// Whether changes that build on all of a replica's heads bring in neither another history nor a branch, which
/// would need the rule for unrelated histories or a report of the losing values.
fn is_plain_continuation(heads: &[ChangeHash], changes: &[Change]) -> bool {
    heads.len() == 1
        && !changes.is_empty()
        && changes.iter().all(|change| !change.deps().is_empty())
}
