//! Builds an event from a document's current content, for catch-up, backfills and repairs.

use peat_gateway_crypto::sha256;
use peat_gateway_materialized::State;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use peat_gateway_state::query::{self, DocumentContent, JournaledEvent};
use peat_gateway_state::record::{
    DeletionReason, Document, ErasureTrace, EventKind, JournalEvent, Provenance, event_id,
};
use peat_gateway_state::{ReadError, Reader, Space};

use super::unwrap;
use super::versions::summary;

/// Returns a document as a snapshot, or as a tombstone if it is deleted. The same state always produces the
/// same event.
///
/// # Errors
/// The state can't be read.
pub fn document(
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
    let mut hasher = sha256::Hasher::new();
    head.heads.iter().for_each(|one| hasher.update(one.0));
    hasher.update(head.document_sequence.to_be_bytes());
    let change_hash = Hash32(hasher.finish());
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
        device_time: head.device_time.clone(),
    };
    let sequence = head.sequence.unwrap_or(0);
    event.bind_id(sequence, query::bound_ids_from(view)?);
    Ok(Some(JournaledEvent { sequence, event }))
}

/// Returns the deletion of an erasure, even if the document has been written again or its formation is gone.
pub(crate) fn erasure(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
    trace: &ErasureTrace,
) -> Result<JournaledEvent, ReadError> {
    let sequence = trace.sequence;
    if let Some(current) = document(view, org, app, key)?.filter(|one| one.sequence == sequence) {
        return Ok(current);
    }
    let actor = DeletionReason::Erased.actor();
    let change_hash = Hash32(sha256::digest_parts([actor.as_bytes(), &sequence.to_be_bytes()]));
    let mut event = JournalEvent {
        event_id: event_id(org, app, key, EventKind::Tombstone, &change_hash),
        app_id: app.clone(),
        document: key.clone(),
        kind: EventKind::Tombstone,
        change_hash,
        document_sequence: trace.document_sequence.unwrap_or(0),
        observed_at: trace.at,
        actor,
        patches: b"[]".to_vec(),
        provenance: Some(Provenance::default()),
        wrapping: None,
        images: None,
        device_time: None,
    };
    event.bind_id(sequence, query::bound_ids_from(view)?);
    Ok(JournaledEvent { sequence, event })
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
