//! Reads of checkpoints, ranges of stored changes, the change index and history usage.

use super::{DocumentContent, corrupt, decode, record, scan_records};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::keys;
use crate::record::{Arrival, ChangeRow, HistoryUsage, StoredChange};
use crate::space::{ReadError, Reader, Space};

/// A row of a document's change index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedChange {
    /// The change's hash.
    pub hash: Hash32,
    /// The document sequence of the event that added or restored the change.
    pub sequence: u64,
    /// Unix time in ms at which the change first arrived; `None` before cluster version 7.
    pub arrived_at: Option<u64>,
    /// The size of the row's key and value.
    pub bytes: u64,
}

/// Returns the latest measurement of an organization's documents; `None` before the first.
pub fn history_usage(reader: &dyn Reader, org: &OrgId) -> Result<Option<HistoryUsage>, ReadError> {
    record(reader, Space::HistoryUsage, &keys::organization(org))
}

/// Returns the latest measurement of every organization that has one, ordered by ID.
pub fn history_usages(reader: &dyn Reader) -> Result<Vec<(OrgId, HistoryUsage)>, ReadError> {
    let mut found = Vec::new();
    scan_records(reader, Space::HistoryUsage, &keys::full_range(), false, &mut |key, usage| {
        found.extend(keys::organization_id(key).map(|org| (org, usage)));
        true
    })?;
    Ok(found)
}

/// Returns what is needed to load a document's current state. If the document has a checkpoint, that is
/// returned as the base, with only the later changes. Otherwise, equal to [`super::document_content`].
pub fn document_state(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Option<DocumentContent>, ReadError> {
    let Some(head) = super::document(reader, org, app, document)? else {
        return Ok(None);
    };
    let (base, through) = match head.checkpoint {
        Some(checkpoint) => (document_checkpoint(reader, org, app, document)?, checkpoint.through),
        None => (document_base(reader, org, app, document)?, head.base_sequence),
    };
    let mut changes = Vec::new();
    scan_rows(reader, org, app, document, head.base_sequence, through + 1, &mut |_, change| {
        changes.push(change);
        true
    })?;
    Ok(Some(DocumentContent { document: head, base, changes }))
}

/// Returns a document's base; empty if there is none.
pub fn document_base(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Vec<u8>, ReadError> {
    joined_parts(reader, Space::DocumentBase, &keys::document_range(org, app, document))
}

/// Returns a document's checkpoint; empty if there is none.
pub fn document_checkpoint(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Vec<u8>, ReadError> {
    joined_parts(reader, Space::DocumentCheckpoint, &keys::document_range(org, app, document))
}

/// Returns the document sequence in a change's index row; `None` if the change is unknown or forgotten.
pub fn change_sequence(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    hash: &Hash32,
) -> Result<Option<u64>, ReadError> {
    let key = keys::change_index(&keys::document(org, app, document), hash);
    let row = reader.get(Space::ChangeIndex, &key)?;
    row.map(|row| Ok(indexed_change(&key, &row)?.sequence)).transpose()
}

/// Visits a document's stored events in ascending order, from the first one at or after the document
/// sequence `from`, until `visit` returns `false`.
pub fn scan_changes(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    from: u64,
    visit: &mut dyn FnMut(u64, StoredChange) -> bool,
) -> Result<(), ReadError> {
    let (org, app) = formation;
    match super::document(reader, org, app, document)? {
        Some(head) => scan_rows(reader, org, app, document, head.base_sequence, from, visit),
        None => Ok(()),
    }
}

/// Visits a document's change index in hash order, starting after `after`, until `visit` returns `false`.
pub fn scan_change_index(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    after: Option<&Hash32>,
    visit: &mut dyn FnMut(IndexedChange) -> bool,
) -> Result<(), ReadError> {
    let (org, app) = formation;
    let mut range = keys::document_range(org, app, document);
    if let Some(last) = after {
        range = keys::after(range, &keys::change_index(&keys::document(org, app, document), last));
    }
    let mut failed = None;
    reader.scan(Space::ChangeIndex, &range.0, &range.1, false, &mut |key, value| {
        indexed_change(key, value).map_err(|error| failed = Some(error)).is_ok_and(&mut *visit)
    })?;
    failed.map_or(Ok(()), Err)
}

/// Visits the stored events from `from`. Rows up to `base_sequence` belong to a replaced history.
fn scan_rows(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    base_sequence: u64,
    from: u64,
    visit: &mut dyn FnMut(u64, StoredChange) -> bool,
) -> Result<(), ReadError> {
    let row = keys::document(org, app, document);
    let mut start = keys::document_change(&row, base_sequence + 1);
    if from > base_sequence + 1 {
        // A row is keyed by its first event, so the last row that starts by `from` may contain that event.
        let lowest = start.clone();
        let end = keys::document_change(&row, from.saturating_add(1));
        reader.scan(Space::DocumentChange, &lowest, &end, true, &mut |key, _| {
            start = key.to_vec();
            false
        })?;
    }
    let range = (start, keys::document_range(org, app, document).1);
    scan_records(reader, Space::DocumentChange, &range, false, &mut |key, row: ChangeRow| {
        (keys::change_sequence(key).unwrap_or(from)..)
            .zip(row.into_changes())
            .all(|(sequence, change)| sequence < from || visit(sequence, change))
    })
}

fn indexed_change(key: &[u8], value: &[u8]) -> Result<IndexedChange, ReadError> {
    let too_short = || corrupt(Space::ChangeIndex, "the key or the value is too short");
    let hash = keys::change_hash(key).ok_or_else(too_short)?;
    let (sequence, arrival) = value.split_first_chunk().ok_or_else(too_short)?;
    let arrived_at = match arrival {
        [] => None,
        encoded => Some(decode::<Arrival>(Space::ChangeIndex, encoded)?.at),
    };
    let bytes = (key.len() + value.len()) as u64;
    Ok(IndexedChange { hash, sequence: u64::from_be_bytes(*sequence), arrived_at, bytes })
}

fn joined_parts(
    reader: &dyn Reader,
    space: Space,
    range: &keys::KeyRange,
) -> Result<Vec<u8>, ReadError> {
    let mut joined = Vec::new();
    reader.scan(space, &range.0, &range.1, false, &mut |_, part| {
        joined.extend_from_slice(part);
        true
    })?;
    Ok(joined)
}

/// Returns all bytes of a document, or `None` if it doesn't exist. A deleted document has no bytes.
///
/// The cost grows with the retained history. To load the current state, use [`super::document_state`].
pub fn document_content(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Option<DocumentContent>, ReadError> {
    let Some(head) = super::document(reader, org, app, document)? else {
        return Ok(None);
    };
    let base = document_base(reader, org, app, document)?;
    let mut changes = Vec::new();
    scan_rows(reader, org, app, document, head.base_sequence, 0, &mut |_, change| {
        changes.push(change);
        true
    })?;
    Ok(Some(DocumentContent { document: head, base, changes }))
}
