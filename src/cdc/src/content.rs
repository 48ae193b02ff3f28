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

use peat_gateway_materialized::State;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use peat_gateway_state::query::{self, DocumentContent, JournaledEvent};
use peat_gateway_state::record::{
    DeletionReason, Document, EventKind, JournalEvent, Provenance, Sink, event_id,
};
use peat_gateway_state::{ReadError, Reader, Space};
use sha2::{Digest, Sha256};

use super::journal::{READ_BYTES_MAX, READ_EVENTS_MAX};
use super::unwrap;
use super::versions::summary;

/// Maximum number of documents listed per scan. If there are more, the head records are scanned again.
const SCAN_DOCUMENTS_MAX: usize = 100_000;

/// Iterates over an organization's documents for one sink, at a fixed log index.
pub(crate) struct Contents {
    view: Box<dyn Reader + Send>,
    sink: Sink,
    /// The journal's last sequence in the view, after which the sink resumes.
    pub(crate) through: u64,
    listed: BTreeMap<u64, (AppId, DocumentKey)>,
}

impl Contents {
    /// Starts reading from a view. Old rows can't be deleted until the value is dropped.
    pub(crate) fn new(view: Box<dyn Reader + Send>, sink: Sink) -> Result<Self, ReadError> {
        let through = query::journal_bounds(view.as_ref(), &sink.org_id)?.last;
        Ok(Self { view, sink, through, listed: BTreeMap::new() })
    }

    /// Returns the sink's next documents after sequence `after`, and the last sequence that the read covered.
    pub(crate) fn read(&mut self, after: u64) -> Result<(Vec<JournaledEvent>, u64), ReadError> {
        let view = self.view.as_ref();
        let Sink { org_id, filter, created_at, .. } = &self.sink;
        self.listed = self.listed.split_off(&(after + 1));
        if self.listed.is_empty() {
            self.listed = query::documents_changed_after(view, org_id, after, SCAN_DOCUMENTS_MAX)?;
        }
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut covered = self.through;
        for (sequence, (app, key)) in self.listed.iter().take(READ_EVENTS_MAX) {
            covered = *sequence;
            let is_wanted = query::document(view, org_id, app, key)?.is_some_and(|head| {
                let was_never_seen = head.deleted && head.last_modified < *created_at;
                filter.matches(app, key, kind(&head)) && !was_never_seen
            });
            if is_wanted && let Some(event) = document(view, org_id, app, key)? {
                bytes += event.event.patches.len();
                events.push(event);
            }
            if bytes >= READ_BYTES_MAX {
                break;
            }
        }
        Ok((events, covered))
    }
}

/// Returns a document as a snapshot, or as a tombstone if it is deleted. The same state always produces the
/// same event.
pub(crate) fn document(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
) -> Result<Option<JournaledEvent>, ReadError> {
    let Some(stored) = query::document_state(view, org, app, key)? else { return Ok(None) };
    let head = &stored.document;
    let loaded = (!head.deleted).then(|| state(&stored)).transpose()?;
    let patches = loaded.as_ref().map_or_else(|| "[]".to_owned(), State::content_text);
    // Hash the document sequence too, because a deleted and restored document has the same heads as before.
    let heads = head.heads.iter().fold(Sha256::new(), |all, one| all.chain_update(one.0));
    let change_hash =
        Hash32(heads.chain_update(head.document_sequence.to_be_bytes()).finalize().into());
    let name = |device: &PublicKey| query::device_name(view, org, app, device);
    let content = if head.deleted { "null" } else { &patches };
    let versions = head.divergence.as_ref().map(|all| summary((&head.heads, content), all, name));
    let notes = head.deleted.then(|| query::document_notes(view, (org, app), key)).transpose()?;
    let reason = notes.and_then(|notes| notes.deletion).map(|deletion| deletion.reason);
    let reason = reason.filter(|reason| *reason != DeletionReason::Tombstone);
    let provenance = Provenance {
        received_from: head.holder.as_ref().filter(|_| reason.is_none()).map(name).transpose()?,
        diverged: versions.is_some(),
        versions: versions.transpose()?,
    };
    let mut event = JournalEvent {
        event_id: event_id(org, app, key, kind(head), &change_hash),
        app_id: app.clone(),
        document: key.clone(),
        kind: kind(head),
        change_hash,
        document_sequence: head.document_sequence,
        observed_at: head.last_modified,
        actor: reason.map(DeletionReason::actor).unwrap_or_default(),
        patches: patches.into_bytes(),
        // If the document's latest event predates cluster version 8, its encoding must not change.
        provenance: Some(provenance)
            .filter(|known| reason.is_some() || *known != Provenance::default()),
        wrapping: loaded.as_ref().and_then(unwrap::wrapping_of),
        images: None,
    };
    let sequence = head.sequence.unwrap_or(0);
    event.bind_id(sequence, query::bound_ids_from(view)?);
    Ok(Some(JournaledEvent { sequence, event }))
}

/// Builds a document's current state from its base or checkpoint and the changes after that.
pub fn state(stored: &DocumentContent) -> Result<State, ReadError> {
    let changes = stored.changes.iter().map(|change| change.bytes.as_slice());
    State::load(&stored.base, changes).map_err(|error| ReadError::Decode {
        space: Space::Document.name(),
        reason: error.to_string(),
    })
}

/// Returns the kind of the event that [`document`] returns.
pub(crate) fn kind(head: &Document) -> EventKind {
    if head.deleted { EventKind::Tombstone } else { EventKind::Snapshot }
}
