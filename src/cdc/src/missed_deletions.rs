//! Finds the deletions that a catch-up from snapshots would miss, because their documents have left no head record.

use std::collections::VecDeque;

use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{DeletionReason, EventKind, Provenance, Sink};
use peat_gateway_state::{ReadError, Reader};

use super::journal::{READ_BYTES_MAX, READ_EVENTS_MAX};

/// A window over those deletions: first the ones that trims have kept, then the ones in the journal.
#[derive(Default)]
pub(crate) struct MissedDeletions {
    found: VecDeque<JournaledEvent>,
    /// `found` is complete up to this sequence.
    through: u64,
}

impl MissedDeletions {
    /// Moves the window to start after a sequence, and returns its end.
    pub(crate) fn advance(
        &mut self,
        view: &dyn Reader,
        sink: &Sink,
        after: u64,
    ) -> Result<u64, ReadError> {
        self.found.retain(|one| one.sequence > after);
        if after < self.through {
            return Ok(self.through);
        }
        let org = &sink.org_id;
        let mut events = query::missed_deletions(view, org, after, READ_EVENTS_MAX)?;
        if events.is_empty() {
            // A sink never had what was deleted before it existed, so a new one reads almost nothing.
            let start = query::sequence_at(view, org, sink.created_at)?.saturating_sub(1);
            events = query::journal_events(
                view,
                org,
                after.max(start),
                READ_EVENTS_MAX,
                READ_BYTES_MAX,
            )?;
        }
        self.through = events.last().map_or(u64::MAX, |last| last.sequence);
        for mut stored in events {
            if is_missed(view, sink, &stored)? {
                stored.event.images = None;
                stored.event.provenance = stored.event.provenance.map(|_| Provenance::default());
                self.found.push_back(stored);
            }
        }
        Ok(self.through)
    }

    /// Returns the deletions from the window's start up to a sequence.
    pub(crate) fn up_to(&self, sequence: u64) -> impl Iterator<Item = JournaledEvent> {
        self.found.iter().take_while(move |one| one.sequence <= sequence).cloned()
    }
}

fn is_missed(view: &dyn Reader, sink: &Sink, stored: &JournaledEvent) -> Result<bool, ReadError> {
    let event = &stored.event;
    let is_wanted = event.kind == EventKind::Tombstone
        && event.observed_at >= sink.created_at
        && sink.filter.matches(&event.app_id, &event.document, event.kind);
    // A head record under a deleted formation's ID is its successor's.
    Ok(is_wanted
        && (event.deletion_reason() == Some(DeletionReason::FormationDeleted)
            || query::document(view, &sink.org_id, &event.app_id, &event.document)?.is_none()))
}
