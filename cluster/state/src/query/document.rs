//! Reads of documents.

use std::collections::BTreeMap;

use super::{corrupt, decode, formations, node_of_key, record, revocation, scan_records};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use crate::keys;
use crate::record::{Arrival, Document, DocumentSummary, StoredChange};
use crate::space::{ReadError, Reader, Space};

/// All bytes of a document. Automerge loads the base followed by the changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentContent {
    /// The document's head record.
    pub document: Document,
    /// The saved form or a checkpoint; empty if there is no base.
    pub base: Vec<u8>,
    /// The changes after the base, in document order.
    pub changes: Vec<StoredChange>,
}

/// Returns a document's head record.
pub fn document(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Option<Document>, ReadError> {
    record(reader, Space::Document, &keys::document(org, app, document))
}

/// Returns at most `limit` documents of a formation, including deleted ones, ordered by key and starting
/// after `after`.
pub fn documents(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    after: Option<&DocumentKey>,
    limit: usize,
) -> Result<Vec<DocumentSummary>, ReadError> {
    let mut found = Vec::new();
    if limit > 0 {
        scan_documents(reader, (org, app), "", after, &mut |doc_id, record| {
            let Document { last_modified, deleted, .. } = record;
            found.push(DocumentSummary { doc_id, last_modified, deleted });
            found.len() < limit
        })?;
    }
    Ok(found)
}

/// Visits, in key order, a formation's documents whose keys start with `prefix` and sort after `after`.
/// Stops when `visit` returns `false`.
pub fn scan_documents(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    prefix: &str,
    after: Option<&DocumentKey>,
    visit: &mut dyn FnMut(DocumentKey, Document) -> bool,
) -> Result<(), ReadError> {
    let (org, app) = formation;
    let mut range = keys::formation_range(org, app);
    range.0 = keys::document(org, app, &DocumentKey::from_trusted(prefix));
    if let Some(last) = after {
        range = keys::after(range, &keys::document(org, app, last));
    }
    let mut bad_key = false;
    scan_records(reader, Space::Document, &range, false, &mut |key, record| {
        let key = keys::document_key(key);
        bad_key = key.is_none();
        key.is_some_and(|key| key.as_str().starts_with(prefix) && visit(key, record))
    })?;
    if bad_key {
        return Err(corrupt(Space::Document, "the key is not a valid document key"));
    }
    Ok(())
}

/// Returns how a change reached the gateway; `None` for a change that came before cluster version 7.
pub fn arrival(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    hash: &Hash32,
) -> Result<Option<Arrival>, ReadError> {
    let (org, app) = formation;
    let key = keys::change_index(&keys::document(org, app, document), hash);
    let row = reader.get(Space::ChangeIndex, &key)?.unwrap_or_default();
    let encoded = row.get(size_of::<u64>()..).filter(|rest| !rest.is_empty());
    encoded.map(|bytes| decode(Space::ChangeIndex, bytes)).transpose()
}

/// Returns the node ID under which a device's key is or was certified, or else the key in hexadecimal.
pub fn device_name(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Result<String, ReadError> {
    let name = match node_of_key(reader, org, app, key)? {
        None => revocation(reader, org, app, key)?.map(|revoked| revoked.node_id),
        name => name,
    };
    Ok(name.map_or_else(|| key.to_string(), |name| name.to_string()))
}

/// Returns the first `limit` documents of an organization whose latest event is above sequence `after`,
/// ordered by that sequence. Scans all of the organization's head records, so use it only in the background.
pub fn documents_changed_after(
    reader: &dyn Reader,
    org: &OrgId,
    after: u64,
    limit: usize,
) -> Result<BTreeMap<u64, (AppId, DocumentKey)>, ReadError> {
    let mut found = BTreeMap::new();
    for formation in formations(reader, org, None, usize::MAX)? {
        let range = keys::formation_range(org, &formation.app_id);
        let mut bad_key = false;
        scan_records(reader, Space::Document, &range, false, &mut |key, record: Document| {
            let Some(sequence) = record.sequence.filter(|sequence| *sequence > after) else {
                return true;
            };
            let Some(document) = keys::document_key(key) else {
                bad_key = true;
                return false;
            };
            found.insert(sequence, (formation.app_id.clone(), document));
            if found.len() > limit {
                found.pop_last();
            }
            true
        })?;
        if bad_key {
            return Err(corrupt(Space::Document, "the key is not a valid document key"));
        }
    }
    Ok(found)
}

/// Whether a change to this document is committed, even if it has since been compacted or replaced.
pub fn has_change(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    hash: &Hash32,
) -> Result<bool, ReadError> {
    let key = keys::change_index(&keys::document(org, app, document), hash);
    reader.has(Space::ChangeIndex, &key)
}

/// Returns the hashes of all committed changes of a document, sorted.
pub fn change_hashes(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Vec<Hash32>, ReadError> {
    first_change_hashes(reader, (org, app), document, usize::MAX)
}

/// Returns the first `limit` of [`change_hashes`].
pub fn first_change_hashes(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    limit: usize,
) -> Result<Vec<Hash32>, ReadError> {
    let (org, app) = formation;
    let range = keys::document_range(org, app, document);
    let mut hashes = Vec::new();
    reader.scan(Space::ChangeIndex, &range.0, &range.1, false, &mut |key, _| {
        hashes.extend(keys::change_hash(key).filter(|_| hashes.len() < limit));
        hashes.len() < limit
    })?;
    Ok(hashes)
}
