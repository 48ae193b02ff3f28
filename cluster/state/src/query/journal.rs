//! Reads of the journal.

use std::collections::BTreeMap;

use super::organization::organizations_in;
use super::{counters, scan_records};
use crate::ids::{AppId, OrgId};
use crate::keys;
use crate::record::EventKind;
use crate::record::{DeletedContent, DeletionReason, JournalEvent, JournalRow};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::COVERAGE_FROM;

/// The range of an organization's journal: the events above `trimmed`, up to and including `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalBounds {
    /// Sequence of the newest trimmed event; 0 if none has been trimmed.
    pub trimmed: u64,
    /// Sequence of the newest event; 0 before the first.
    pub last: u64,
    /// Total size of the remaining rows, in bytes.
    pub bytes: u64,
}

/// An event with its sequence in the organization's journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournaledEvent {
    /// The event's position in the organization's journal.
    pub sequence: u64,
    /// The event as the journal stores it.
    pub event: JournalEvent,
}

/// Returns the bounds of an organization's journal.
pub fn journal_bounds(reader: &dyn Reader, org: &OrgId) -> Result<JournalBounds, ReadError> {
    let counters = counters(reader, org)?;
    Ok(JournalBounds {
        trimmed: counters.journal_trimmed,
        last: counters.journal_last,
        bytes: counters.journal_bytes,
    })
}

/// Returns the organizations whose journals hold rows, by ID. Costs one seek for each organization
/// returned.
pub fn journal_organizations(reader: &dyn Reader) -> Result<Vec<OrgId>, ReadError> {
    organizations_in(reader, Space::Journal)
}

/// Returns the journal row that holds an event; `None` if the event was trimmed or never existed.
pub fn journal_row(
    reader: &dyn Reader,
    org: &OrgId,
    sequence: u64,
) -> Result<Option<JournalRow>, ReadError> {
    // Rows are keyed by their last sequence, so the first row at or above the event contains it.
    let range = (keys::journal(org, sequence), keys::organization_range(org).1);
    let mut found = None;
    scan_records(reader, Space::Journal, &range, false, &mut |_, row: JournalRow| {
        found = Some(row).filter(|row| row.first_sequence <= sequence);
        false
    })?;
    Ok(found)
}

/// Returns the Unix time in ms from which events have [bound IDs](JournalEvent::bind_id). Events from before cluster
/// version 9 keep the IDs that consumers have seen.
pub fn bound_ids_from(reader: &dyn Reader) -> Result<u64, ReadError> {
    if super::settings(reader)?.is_none_or(|settings| settings.version < COVERAGE_FROM) {
        return Ok(u64::MAX);
    }
    Ok(super::record(reader, Space::Cluster, &keys::bound_ids_from())?.unwrap_or(0))
}

/// Returns events above sequence `after`, in sequence.
///
/// Returns at most `events_max` events and about `bytes_max` bytes of patches and images, but at least one
/// event if any exists. If `after` is below the trimmed position, starts at the oldest remaining event.
pub fn journal_events(
    reader: &dyn Reader,
    org: &OrgId,
    after: u64,
    events_max: usize,
    bytes_max: usize,
) -> Result<Vec<JournaledEvent>, ReadError> {
    let mut found: Vec<JournaledEvent> = Vec::new();
    let Some(from) = after.checked_add(1).filter(|_| events_max > 0) else {
        return Ok(found);
    };
    let mut bytes = 0usize;
    let bound_from = bound_ids_from(reader)?;
    // Rows are keyed by their last sequence, so the first row at or above `from` contains it.
    let range = (keys::journal(org, from), keys::organization_range(org).1);
    let erasures = super::erasures(reader, org)?;
    scan_records(reader, Space::Journal, &range, false, &mut |_, mut row: JournalRow| {
        // An erasure that hasn't reached this row yet will write exactly the same.
        row.erase(&erasures);
        for (sequence, mut event) in row.into_events(org, from) {
            bytes = bytes.saturating_add(event.content_bytes());
            if found.len() >= events_max || (bytes > bytes_max && !found.is_empty()) {
                return false;
            }
            event.bind_id(sequence, bound_from);
            found.push(JournaledEvent { sequence, event });
        }
        found.len() < events_max && bytes < bytes_max
    })?;
    Ok(found)
}

/// Returns what an organization's deleted formations have left in its journal and its dead letters.
pub fn deleted_content(reader: &dyn Reader, org: &OrgId) -> Result<Vec<DeletedContent>, ReadError> {
    let key = keys::OwnedRow::DeletedContent.key(Some(org));
    Ok(super::record(reader, Space::Cluster, &key)?.unwrap_or_default())
}

/// Whether an event belongs to a formation that has been deleted, so that nobody may read its content.
pub fn is_content_deleted(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    sequence: u64,
) -> Result<bool, ReadError> {
    // A formation that was deleted before cluster version 12 has no record.
    Ok(super::formation(reader, org, app)?.is_none()
        || deleted_content(reader, org)?.iter().any(|one| one.covers(app, sequence)))
}

/// Removes the content of deleted formations from events that someone is about to read.
pub fn hide_deleted_content(
    reader: &dyn Reader,
    org: &OrgId,
    events: &mut [JournaledEvent],
) -> Result<(), ReadError> {
    let deleted = deleted_content(reader, org)?;
    let mut exists = BTreeMap::new();
    for JournaledEvent { sequence, event } in events {
        if !exists.contains_key(&event.app_id) {
            exists.insert(
                event.app_id.clone(),
                super::formation(reader, org, &event.app_id)?.is_some(),
            );
        }
        let is_deleted = !exists[&event.app_id]
            || deleted.iter().any(|one| one.covers(&event.app_id, *sequence));
        // The gateway's own deletions of these documents have no content, and keep their IDs.
        let is_blank = matches!(
            event.deletion_reason(),
            Some(DeletionReason::FormationDeleted | DeletionReason::Erased)
        );
        if is_deleted && !is_blank && event.kind != EventKind::Presence {
            DeletedContent::blank(event);
        }
    }
    Ok(())
}

/// Returns the first trimmed deletions after a sequence that are kept for sinks. Stops soon after `events_max`.
pub fn missed_deletions(
    reader: &dyn Reader,
    org: &OrgId,
    after: u64,
    events_max: usize,
) -> Result<Vec<JournaledEvent>, ReadError> {
    let from = after.saturating_add(1);
    let range = (keys::missed_deletion(org, from), keys::missed_deletion(org, u64::MAX));
    let bound_from = bound_ids_from(reader)?;
    let mut found = Vec::new();
    scan_records(reader, Space::EventIndex, &range, false, &mut |_, row: JournalRow| {
        for (sequence, mut event) in row.into_events(org, from) {
            event.bind_id(sequence, bound_from);
            found.push(JournaledEvent { sequence, event });
        }
        found.len() < events_max
    })?;
    Ok(found)
}

/// Returns when the first event above sequence `after` was observed, in Unix ms; `None` if the journal has
/// none.
pub fn observed_after(
    reader: &dyn Reader,
    org: &OrgId,
    after: u64,
) -> Result<Option<u64>, ReadError> {
    Ok(journal_events(reader, org, after, 1, 0)?.first().map(|first| first.event.observed_at))
}

/// Returns the sequence of the first event observed at or after `time_ms`. The cluster's clock is
/// monotonic, which allows a binary search.
pub fn sequence_at(reader: &dyn Reader, org: &OrgId, time_ms: u64) -> Result<u64, ReadError> {
    let JournalBounds { trimmed: mut low, last: mut high, .. } = journal_bounds(reader, org)?;
    while low < high {
        let middle = low.midpoint(high);
        match observed_after(reader, org, middle)? {
            Some(observed_at) if observed_at < time_ms => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low + 1)
}
