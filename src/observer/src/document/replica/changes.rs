//! Applies changes to a replica one at a time, each with its own event.

use automerge::{Change, PatchLog};
use peat_gateway_materialized::State;
use peat_gateway_materialized::untrusted::{ChunkError, check_patches_size};
use peat_gateway_state::command::{NewEvent, STAGED_BYTES_MAX};

use super::Replica;
use crate::document::event;
use crate::document::images::{self, MESSAGE_IMAGE_BYTES_MAX};
use crate::document::limits::{ApplyError, EVENT_BYTES_MAX, check_clocks, check_event_size};

/// Maximum total size of the patches of one message's changes. The remaining changes are skipped.
const MESSAGE_PATCHES_BYTES_MAX: usize = 128 << 20;

impl Replica {
    /// Applies changes and returns their events. The changes must be in causal order, with no missing
    /// ancestors.
    ///
    /// A change that is already held produces no event. On error, the events of the preceding changes are
    /// returned as well.
    pub(crate) fn apply_all(
        &mut self,
        mut changes: Vec<Change>,
    ) -> (Vec<NewEvent>, Option<ApplyError>) {
        let mut events = Vec::new();
        let mut patches_bytes = 0;
        let mut image_bytes = 0;
        let mut is_history_restored = false;
        let mut failure = None;
        changes.retain(|change| !self.holds(&change.hash()));
        if self.held.hashes().is_empty() && !changes.is_empty() && self.outgrows_state(&changes) {
            self.state = State::Automerge(Box::default());
        }
        for change in &changes {
            match self.apply_one(change, patches_bytes) {
                Ok(Some(mut event)) => {
                    if self.images.is_on() && image_bytes < MESSAGE_IMAGE_BYTES_MAX {
                        image_bytes += event.images.insert(images::after(&self.state)).bytes();
                    }
                    patches_bytes += event.patches.len();
                    events.push(event);
                }
                Ok(None) => is_history_restored = true,
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
        if is_history_restored {
            // A new change depends on a history that a snapshot had replaced, which restores that history.
            // The restored changes are already known, so only a snapshot can deliver the merged document to
            // the state and the sinks. The snapshot covers the new changes too.
            changes.retain(|change| self.holds(&change.hash()));
            let snapshot = match &self.state {
                State::Automerge(document) => {
                    self.snapshot_event(event::unique_hash(), document.save())
                }
                State::Materialized(_) => self.extension_event(event::unique_hash(), &changes),
            };
            match snapshot {
                Ok(snapshot) => events = vec![snapshot],
                Err(error) => {
                    // If these changes were journaled without their ancestors, they would be permanently
                    // missing from the document.
                    events.clear();
                    failure = Some(error);
                }
            }
        }
        (events, failure)
    }

    /// Applies a change and returns its event, or `None` if it belongs to a replaced history.
    ///
    /// `patches_bytes` is the size of the patches of the message's earlier changes.
    fn apply_one(
        &mut self,
        change: &Change,
        patches_bytes: usize,
    ) -> Result<Option<NewEvent>, ApplyError> {
        let bytes = change.raw_bytes().len();
        if bytes > EVENT_BYTES_MAX {
            return Err(ApplyError::TooLarge(bytes));
        }
        if patches_bytes > MESSAGE_PATCHES_BYTES_MAX {
            return Err(ChunkError::TooLarge("more patches than allowed per message").into());
        }
        self.make_room(change)?;
        let before = event::Storage::of(&self.state);
        let patches = match &mut self.state {
            State::Automerge(document) => {
                check_patches_size(document, change)?;
                let mut log = PatchLog::active();
                document
                    .apply_changes_log_patches([change.clone()], &mut log)
                    .map_err(ApplyError::invalid)?;
                let patches = document.make_patches(&mut log);
                Ok(peat_gateway_mesh::patches::of_change(document, change, &patches))
            }
            State::Materialized(document) => {
                let patches = document.apply_with_patches(change, STAGED_BYTES_MAX);
                if let Err(error @ peat_gateway_materialized::ApplyError::Invalid(_)) = patches {
                    return Err(error.into());
                }
                patches
            }
        };
        self.count(change);
        if self.replaced.remove(&change.hash()) {
            return Ok(None);
        }
        let event =
            event::of_change(before, &self.state, change, patches?, |dep| self.is_indexed(dep));
        check_event_size("change", self.with_time(event)).map(Some)
    }

    /// Materializes the document if it is due, or if Automerge couldn't hold it with `change`.
    fn make_room(&mut self, change: &Change) -> Result<(), ApplyError> {
        self.materialize_if_old();
        let actors = self.actors + usize::from(change.seq() == 1);
        match (&self.state, check_clocks(self.held.hashes().len() + 1, actors)) {
            (State::Automerge(_), Err(_)) if self.aging.is_some() => self.materialize(),
            (State::Automerge(_), checked) => checked,
            (State::Materialized(_), _) => Ok(()),
        }
    }

    /// Adds a change that has been applied to the history.
    pub(super) fn count(&mut self, change: &Change) {
        self.held.push(change.hash(), change.deps());
        self.actors += usize::from(change.seq() == 1);
        self.bytes += change.raw_bytes().len();
    }
}
