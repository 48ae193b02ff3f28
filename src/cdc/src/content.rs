//! Catch-up from current document content, for a sink that needs events the journal no longer has. (ADR 0033)
//!
//! ```text
//!   journal     1:a  2:b  3:a  4:c  5:b │ 6:a …       sequence:document
//!   by content            3:a  4:c  5:b │ 6:a …       each document once, at its latest event's sequence
//! ```
//!
//! To cursors, lanes and destinations, this looks like a journal with gaps. A new leader can therefore resume
//! from the cursor, using a newer view.

use std::collections::BTreeMap;

use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::Sink;
use peat_gateway_state::{ReadError, Reader};

use super::erasures::{Erased, due_erasures};
use super::journal::{READ_BYTES_MAX, READ_EVENTS_MAX};
use super::missed_deletions::MissedDeletions;
pub use super::snapshot::state;
use super::snapshot::{self, Snapshots};

/// Maximum number of documents listed per scan. If there are more, the head records are scanned again.
const SCAN_DOCUMENTS_MAX: usize = 100_000;

/// Iterates over an organization's documents for one sink, at a fixed log index.
pub(crate) struct Contents {
    view: Box<dyn Reader + Send>,
    sink: Sink,
    /// The journal's last sequence in the view, after which the sink resumes.
    pub(crate) through: u64,
    listed: BTreeMap<u64, (AppId, DocumentKey)>,
    /// The erasures that the sink has to send, even if their documents have changed or are gone. Read with `listed`.
    erasures: BTreeMap<u64, Erased>,
    /// Whether `listed` has had the last document.
    is_listed: bool,
    deletions: MissedDeletions,
}

impl Contents {
    /// Starts reading from a view. Old rows can't be deleted until the value is dropped.
    pub(crate) fn new(view: Box<dyn Reader + Send>, sink: Sink) -> Result<Self, ReadError> {
        let through = query::journal_bounds(view.as_ref(), &sink.org_id)?.last;
        Ok(Self {
            view,
            sink,
            through,
            listed: BTreeMap::new(),
            erasures: BTreeMap::new(),
            is_listed: false,
            deletions: MissedDeletions::default(),
        })
    }

    /// Returns the sink's next documents after sequence `after`, and the last sequence that the read covered.
    pub(crate) fn read(&mut self, after: u64) -> Result<(Vec<JournaledEvent>, u64), ReadError> {
        let view = self.view.as_ref();
        let Sink { org_id, filter, created_at, .. } = &self.sink;
        self.listed = self.listed.split_off(&(after + 1));
        if self.listed.is_empty() && !self.is_listed {
            self.listed = query::documents_changed_after(view, org_id, after, SCAN_DOCUMENTS_MAX)?;
            let is_partial = self.listed.len() >= SCAN_DOCUMENTS_MAX;
            self.is_listed = !is_partial;
            let last = self.listed.keys().next_back().filter(|_| is_partial).copied();
            self.erasures = due_erasures(view, &self.sink)?;
            self.erasures.retain(|at, _| after < *at && *at <= last.unwrap_or(self.through));
            for (sequence, Erased { app, key, .. }) in &self.erasures {
                self.listed.insert(*sequence, (app.clone(), key.clone()));
            }
        }
        let snapshots = Snapshots::in_any_order(view, org_id)?;
        let mut events = Vec::new();
        let mut bytes = 0;
        let end = self.deletions.advance(view, &self.sink, after)?.min(self.through);
        let mut covered = end;
        for (sequence, (app, key)) in self.listed.range(..=end).take(READ_EVENTS_MAX) {
            covered = *sequence;
            if let Some(erased) = self.erasures.get(sequence) {
                events.push(snapshot::erasure(view, org_id, app, key, &erased.trace)?);
                continue;
            }
            let wanted = query::document(view, org_id, app, key)?.filter(|head| {
                let was_never_seen = head.deleted && head.last_modified < *created_at;
                filter.matches(app, key, snapshot::kind(head)) && !was_never_seen
            });
            if let Some(head) = wanted {
                let event = snapshots.of(app, key, &head)?;
                bytes += event.event.patches.len();
                events.push(event);
            }
            if bytes >= READ_BYTES_MAX {
                break;
            }
        }
        events.extend(self.deletions.up_to(covered));
        events.sort_by_key(|event| event.sequence);
        events.dedup_by_key(|event| event.sequence);
        Ok((events, covered))
    }
}
