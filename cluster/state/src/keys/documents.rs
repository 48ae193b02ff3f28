//! The keys of a document's rows.

use super::{KeyRange, kinds, of_formation};
use crate::codec::{Key, take_text};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};

/// Returns the key of a document's head record.
pub fn document(org: &OrgId, app: &AppId, document: &DocumentKey) -> Vec<u8> {
    of_document(org, app, document).into_bytes()
}

/// Returns the document key within a key of [`crate::Space::Document`]; `None` if the key is malformed.
pub fn document_key(key: &[u8]) -> Option<DocumentKey> {
    let (_org, rest) = take_text(key)?;
    let (_app, rest) = take_text(rest)?;
    let (document, _) = take_text(rest)?;
    Some(DocumentKey::from_trusted(document))
}

/// Returns the key of a row of changes after the base, identified by the sequence of its first change.
/// `document` is the key of the document's head record.
pub fn document_change(document: &[u8], sequence: u64) -> Vec<u8> {
    joined(document, &sequence.to_be_bytes())
}

/// Returns the sequence of the first change from the key of a row of changes; `None` if the key is malformed.
pub fn change_sequence(key: &[u8]) -> Option<u64> {
    key.split_last_chunk::<8>().map(|(_, first)| u64::from_be_bytes(*first))
}

/// Returns the key of a part of a document's base or checkpoint.
pub fn document_base(org: &OrgId, app: &AppId, document: &DocumentKey, part: u32) -> Vec<u8> {
    of_document(org, app, document).part(part).into_bytes()
}

/// Returns the index key for one of a document's changes. `document` is the key of its head record.
pub fn change_index(document: &[u8], hash: &Hash32) -> Vec<u8> {
    joined(document, &hash.0)
}

/// Returns the change hash at the end of a key of [`crate::Space::ChangeIndex`]; `None` if the key is
/// malformed.
pub fn change_hash(key: &[u8]) -> Option<Hash32> {
    key.split_last_chunk::<32>().map(|(_, hash)| Hash32(*hash))
}

/// Returns the index key recording that a snapshot or tombstone was journaled before cluster version 9.
pub fn event_index(org: &OrgId, app: &AppId, event_id: &Hash32) -> Vec<u8> {
    of_formation(org, app).fixed(&event_id.0).into_bytes()
}

/// Returns the index key recording that a snapshot or tombstone has been journaled. `document` is the key of its head
/// record, so that the rows can be removed with the document.
pub fn document_event(document: &[u8], event_id: &Hash32) -> Vec<u8> {
    joined(document, &event_id.0)
}

/// Returns a deleted document's key in the queue of deletions, by the journal sequence of its latest event. The queue is
/// in [`crate::Space::ChangeIndex`], under the empty document key, which no document has.
pub fn deletion(org: &OrgId, app: &AppId, sequence: u64) -> Vec<u8> {
    kinds::DELETION.in_formation(org, app).number(sequence).into_bytes()
}

/// Returns the key of a staged part.
pub fn change_part(
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    id: &Hash32,
    part: u32,
) -> Vec<u8> {
    of_document(org, app, document).fixed(&id.0).part(part).into_bytes()
}

/// Returns the range of a document's rows.
pub fn document_range(org: &OrgId, app: &AppId, document: &DocumentKey) -> KeyRange {
    of_document(org, app, document).range()
}

fn of_document(org: &OrgId, app: &AppId, document: &DocumentKey) -> Key {
    let texts = [org.as_str(), app.as_str(), document.as_str()];
    texts.into_iter().fold(Key::with_capacity_for(&texts), Key::text)
}

/// Concatenates two parts of a key, reserving capacity for the prefix byte that the store adds.
fn joined(start: &[u8], end: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(start.len() + end.len() + 1);
    key.extend_from_slice(start);
    key.extend_from_slice(end);
    key
}

/// Returns the key of a [`crate::record::PastVersion`]. The rows are in [`crate::Space::DocumentCheckpoint`], under the
/// empty document key, which no document has.
pub fn past_version(
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    until: u64,
    document_sequence: u64,
) -> Vec<u8> {
    let (org, app) = formation;
    kinds::PAST_VERSION
        .in_formation(org, app)
        .text(document.as_str())
        .number(until)
        .number(document_sequence)
        .into_bytes()
}

/// Returns the range of a document's [`past_version`] rows, or of a formation's.
pub fn past_version_range(formation: (&OrgId, &AppId), document: Option<&DocumentKey>) -> KeyRange {
    let (org, app) = formation;
    let start = kinds::PAST_VERSION.in_formation(org, app);
    document.into_iter().map(DocumentKey::as_str).fold(start, Key::text).range()
}

/// Returns the document key within a [`past_version`] key; `None` if the key is malformed.
pub fn past_version_document(key: &[u8]) -> Option<DocumentKey> {
    let rest = (0..3).try_fold(key, |rest, _| Some(take_text(rest)?.1))?;
    Some(DocumentKey::from_trusted(take_text(rest)?.0))
}
