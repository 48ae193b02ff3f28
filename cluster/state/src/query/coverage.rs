//! Reads of what sinks lack, and of deleted formations.

use super::{record, scan_records};
use crate::codec::take_text;
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::keys;
use crate::record::periods::{DeletedDestination, DeletedSink};
use crate::record::{Coverage, Sink};
use crate::space::{ReadError, Reader, Space};

/// Returns the record of what a sink lacks.
pub fn coverage(reader: &dyn Reader, sink: &Sink) -> Result<Coverage, ReadError> {
    let Sink { org_id, sink_id, filter, .. } = sink;
    if let Some(stored) = record(reader, Space::SinkHistory, &keys::sink_coverage(org_id, sink_id))?
    {
        return Ok(stored);
    }
    let cursor = super::cursor(reader, org_id, sink_id)?.unwrap_or_default();
    Ok(Coverage::unrecorded(filter.clone(), &cursor))
}

/// Returns the sequence of a document's newest dead letter that was discarded and not backfilled since, and the Unix
/// time in ms of the discard.
pub fn discarded_event(
    reader: &dyn Reader,
    sink: &Sink,
    app: &AppId,
    key: &DocumentKey,
) -> Result<Option<(u64, u64)>, ReadError> {
    let key = keys::discarded_event(&sink.org_id, &sink.sink_id, app, key);
    record(reader, Space::SinkHistory, &key)
}

/// A document's newest discarded dead letter.
pub struct DiscardedEvent {
    /// The document's formation.
    pub app: AppId,
    /// The document's key.
    pub key: DocumentKey,
    /// The event's sequence.
    pub sequence: u64,
    /// Unix time in ms at which it was discarded.
    pub at: u64,
}

/// Returns up to `limit` of a sink's discarded events, in the order of their formations and keys.
pub fn discarded_events(
    reader: &dyn Reader,
    sink: &Sink,
    limit: usize,
) -> Result<Vec<DiscardedEvent>, ReadError> {
    let range = keys::discarded_range(&sink.org_id, &sink.sink_id);
    let mut found = Vec::new();
    scan_records(
        reader,
        Space::SinkHistory,
        &range,
        false,
        &mut |row, (sequence, at): (u64, u64)| {
            if let Some((app, rest)) = row.strip_prefix(range.0.as_slice()).and_then(take_text)
                && let Some((key, _)) = take_text(rest)
            {
                let app = AppId::from_trusted(app);
                let key = DocumentKey::from_trusted(key);
                found.push(DiscardedEvent { app, key, sequence, at });
            }
            found.len() < limit
        },
    )?;
    Ok(found)
}

/// Returns the IDs of an organization's formations that were deleted since cluster version 9, and not created again.
pub fn deleted_formations(reader: &dyn Reader, org: &OrgId) -> Result<Vec<AppId>, ReadError> {
    let range = keys::deleted_formation_range(org);
    let mut found = Vec::new();
    scan_records(reader, Space::EventIndex, &range, false, &mut |key, _: u64| {
        let id = key.strip_prefix(range.0.as_slice()).and_then(take_text);
        found.extend(id.map(|(id, _)| AppId::from_trusted(id)));
        true
    })?;
    Ok(found)
}

/// Returns an organization's sinks that were deleted since cluster version 11.
pub fn deleted_sinks(reader: &dyn Reader, org: &OrgId) -> Result<Vec<DeletedSink>, ReadError> {
    let range = keys::deleted_sink_range(org);
    let mut found = Vec::new();
    scan_records(reader, Space::EventIndex, &range, false, &mut |_, one: DeletedDestination| {
        found.extend(one.sinks.into_iter().flatten());
        true
    })?;
    Ok(found)
}
