//! Builds an event from a document's current content, for catch-up, backfills and repairs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peat_gateway_crypto::sha256;
use peat_gateway_documents::{self as documents, Content, ReadAhead, SinkCache, StoredDocument};
use peat_gateway_materialized::State;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use peat_gateway_state::query::{self, DocumentContent, JournaledEvent};
use peat_gateway_state::record::{
    DeletionReason, Document, ErasureTrace, EventKind, JournalEvent, Provenance, Wrapping, event_id,
};
use peat_gateway_state::{ReadError, Reader, Space, keys};

use super::versions::summary;

/// Builds the snapshots of one organization's documents in one view.
pub(crate) struct Snapshots<'v> {
    view: &'v dyn Reader,
    org: &'v OrgId,
    access: Access<'v>,
    bound_ids_from: u64,
    names: RefCell<BTreeMap<(AppId, PublicKey), String>>,
}

/// How a document's content is read.
enum Access<'v> {
    Direct,
    InKeyOrder(Box<ReadAhead<'v>>),
    Cached(&'v SinkCache),
}

/// One sink's use of the cache, for documents that it reads again after each change.
///
/// Dropping it evicts the organization's entries. An erasure restarts the organization's workers, so this removes the
/// erased content from memory, and only after the last read that could have added it.
pub(crate) struct LiveSnapshots {
    cache: Arc<SinkCache>,
    org: OrgId,
    is_used: AtomicBool,
}

impl LiveSnapshots {
    pub(crate) fn new(cache: Arc<SinkCache>, org: OrgId) -> Self {
        Self { cache, org, is_used: AtomicBool::new(false) }
    }

    /// Returns the same as [`document`].
    pub(crate) fn document(
        &self,
        view: &dyn Reader,
        app: &AppId,
        key: &DocumentKey,
    ) -> Result<Option<JournaledEvent>, ReadError> {
        self.is_used.store(true, Ordering::Relaxed);
        Snapshots::new(view, &self.org, Access::Cached(&self.cache))?.find(app, key)
    }
}

impl Drop for LiveSnapshots {
    fn drop(&mut self) {
        if *self.is_used.get_mut() {
            self.cache.forget(&self.org);
        }
    }
}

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
    Snapshots::in_any_order(view, org)?.find(app, key)
}

impl<'v> Snapshots<'v> {
    /// Starts reading scattered documents.
    pub(crate) fn in_any_order(view: &'v dyn Reader, org: &'v OrgId) -> Result<Self, ReadError> {
        Self::new(view, org, Access::Direct)
    }

    /// Starts reading documents that mostly follow each other.
    pub(crate) fn in_key_order(view: &'v dyn Reader, org: &'v OrgId) -> Result<Self, ReadError> {
        let ahead = ReadAhead::new(view, keys::organization_range(org).1);
        Self::new(view, org, Access::InKeyOrder(Box::new(ahead)))
    }

    fn new(view: &'v dyn Reader, org: &'v OrgId, access: Access<'v>) -> Result<Self, ReadError> {
        let bound_ids_from = query::bound_ids_from(view)?;
        Ok(Self { view, org, access, bound_ids_from, names: RefCell::default() })
    }

    fn find(&self, app: &AppId, key: &DocumentKey) -> Result<Option<JournaledEvent>, ReadError> {
        let head = query::document(self.view, self.org, app, key)?;
        head.map(|head| self.of(app, key, &head)).transpose()
    }

    fn content(
        &self,
        app: &AppId,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<Content, ReadError> {
        let stored = StoredDocument { reader: self.view, org: self.org, app, key, head };
        let content = match &self.access {
            Access::Direct => stored.content(),
            Access::InKeyOrder(ahead) => {
                StoredDocument { reader: ahead.for_document(head), ..stored }.content()
            }
            Access::Cached(cache) => cache.content(stored),
        };
        content.map_err(|error| match error {
            documents::Error::Read(error) => error,
            other => undecodable(&other),
        })
    }

    fn device_name(&self, app: &AppId, device: &PublicKey) -> Result<String, ReadError> {
        let id = (app.clone(), *device);
        if let Some(name) = self.names.borrow().get(&id) {
            return Ok(name.clone());
        }
        let name = query::device_name(self.view, self.org, app, device)?;
        self.names.borrow_mut().insert(id, name.clone());
        Ok(name)
    }

    /// Like [`document`], given the document's head record in this view.
    pub(crate) fn of(
        &self,
        app: &AppId,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<JournaledEvent, ReadError> {
        let Self { view, org, .. } = *self;
        let loaded = (!head.deleted).then(|| self.content(app, key, head)).transpose()?;
        let patches = loaded.as_ref().map_or("[]", |content| &content.json);
        // Hash the document sequence too, because a deleted and restored document has the same heads as before.
        let mut hasher = sha256::Hasher::new();
        head.heads.iter().for_each(|one| hasher.update(one.0));
        hasher.update(head.document_sequence.to_be_bytes());
        let change_hash = Hash32(hasher.finish());
        let name = |device: &PublicKey| self.device_name(app, device);
        let content = if head.deleted { "null" } else { patches };
        let versions =
            head.divergence.as_ref().map(|all| summary((&head.heads, content), all, name));
        let notes =
            head.deleted.then(|| query::document_notes(view, (org, app), key)).transpose()?;
        let reason = notes.and_then(|notes| notes.deletion).map(|deletion| deletion.reason);
        let reason = reason.filter(|reason| *reason != DeletionReason::Tombstone);
        let provenance = Provenance {
            received_from: head
                .holder
                .as_ref()
                .filter(|_| reason.is_none())
                .map(name)
                .transpose()?,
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
            patches: patches.as_bytes().to_vec(),
            // If the document's latest event predates cluster version 8, its encoding must not change.
            provenance: Some(provenance)
                .filter(|known| reason.is_some() || *known != Provenance::default()),
            wrapping: loaded.filter(|content| content.is_wrapped).map(|_| Wrapping::Wrapped),
            images: None,
            device_time: head.device_time.clone(),
        };
        let sequence = head.sequence.unwrap_or(0);
        event.bind_id(sequence, self.bound_ids_from);
        Ok(JournaledEvent { sequence, event })
    }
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
    State::load(&stored.base, changes).map_err(|error| undecodable(&error))
}

fn undecodable(error: &dyn std::error::Error) -> ReadError {
    ReadError::Decode { space: Space::Document.name(), reason: error.to_string() }
}

/// Returns the kind of the event that [`document`] returns.
pub(crate) fn kind(head: &Document) -> EventKind {
    if head.deleted { EventKind::Tombstone } else { EventKind::Snapshot }
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};
    use peat_gateway_state::{MemoryRows, codec};

    use super::*;

    #[test]
    fn every_access_builds_the_same_event_and_a_stopped_sink_leaves_nothing_cached() {
        let org = OrgId::from_trusted("acme");
        let app = AppId::from_trusted("field");
        let key = DocumentKey::from_trusted("units:1");
        let mut device = AutoCommit::new();
        device.put(ROOT, "value", r#"{"n": 1}"#).unwrap();
        let heads = device.get_heads().iter().map(|hash| Hash32(hash.0)).collect();
        let mut head = Document { heads, base_parts: 1, sequence: Some(1), ..Document::default() };
        let mut rows = MemoryRows::default();
        let head_row = (Space::Document, keys::document(&org, &app, &key));
        let base_row = (Space::DocumentBase, keys::document_base(&org, &app, &key, 0));
        rows.insert(head_row.clone(), codec::encode(&head));
        rows.insert(base_row.clone(), device.save());
        let fresh = document(&rows, &org, &app, &key).unwrap().unwrap();
        assert_eq!(fresh.event.patches, br#"{"value":"{\"n\": 1}"}"#);
        assert_eq!(fresh.event.wrapping, Some(Wrapping::Wrapped));
        let ordered = Snapshots::in_key_order(&rows, &org).unwrap().of(&app, &key, &head);
        assert_eq!(ordered.unwrap(), fresh);

        let cache = Arc::default();
        let open = || LiveSnapshots::new(Arc::clone(&cache), org.clone());
        let sink = open();
        assert_eq!(sink.document(&rows, &app, &key).unwrap().as_ref(), Some(&fresh));
        // From here on, only the cache has the content.
        rows.insert(base_row, vec![1, 2, 3]);
        drop(open());
        assert_eq!(sink.document(&rows, &app, &key).unwrap(), Some(fresh));
        head.deleted = true;
        let mut deleted = rows.clone();
        deleted.insert(head_row, codec::encode(&head));
        let tombstone = sink.document(&deleted, &app, &key).unwrap().unwrap().event;
        assert_eq!((tombstone.kind, &tombstone.patches[..]), (EventKind::Tombstone, &b"[]"[..]));
        drop(sink);
        assert!(open().document(&rows, &app, &key).is_err());
    }
}
