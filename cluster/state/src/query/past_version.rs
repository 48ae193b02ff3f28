//! Reads of the versions that policies keep.

use super::scan_records;
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::keys;
use crate::record::PastVersion;
use crate::space::{ReadError, Reader, Space};

/// Returns the oldest kept version that was superseded after a time (Unix ms), and that `is_wanted`.
pub fn past_version_after(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    at: u64,
    is_wanted: &dyn Fn(&PastVersion) -> bool,
) -> Result<Option<PastVersion>, ReadError> {
    let start = keys::past_version(formation, document, at.saturating_add(1), 0);
    let range = (start, keys::past_version_range(formation, Some(document)).1);
    let mut found = None;
    scan_records(reader, Space::DocumentCheckpoint, &range, false, &mut |_, version| {
        found = Some(version).filter(is_wanted);
        found.is_none()
    })?;
    Ok(found)
}

/// Visits a document's kept versions, newest first, until `visit` returns `false`. `before` is the `until` and the
/// document sequence of the last version that the caller has seen.
pub fn scan_past_versions(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    before: Option<(u64, u64)>,
    visit: &mut dyn FnMut(PastVersion) -> bool,
) -> Result<(), ReadError> {
    let mut range = keys::past_version_range(formation, Some(document));
    if let Some((until, document_sequence)) = before {
        range.1 = keys::past_version(formation, document, until, document_sequence);
    }
    scan_records(reader, Space::DocumentCheckpoint, &range, true, &mut |_, version| visit(version))
}

/// Returns the first document after `after` that has kept versions, with the `until` of its oldest.
pub fn next_with_past_versions(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    after: Option<&DocumentKey>,
) -> Result<Option<(DocumentKey, u64)>, ReadError> {
    let mut range = keys::past_version_range(formation, None);
    let mut found = None;
    if after.is_some() {
        range.0 = keys::past_version_range(formation, after).1;
    }
    scan_records(
        reader,
        Space::DocumentCheckpoint,
        &range,
        false,
        &mut |key, one: PastVersion| {
            found = keys::past_version_document(key).map(|document| (document, one.until));
            false
        },
    )?;
    Ok(found)
}
