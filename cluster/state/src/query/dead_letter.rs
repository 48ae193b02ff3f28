//! Reads of dead letters.

use super::{JournaledEvent, record, records};
use crate::ids::{OrgId, SinkId};
use crate::keys;
use crate::record::{DeadLetter, JournalRow};
use crate::space::{ReadError, Reader, Space};

/// Returns a sink's dead letter.
pub fn dead_letter(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
    sequence: u64,
) -> Result<Option<DeadLetter>, ReadError> {
    record(reader, Space::DeadLetter, &keys::dead_letter(org, sink, sequence))
}

/// Returns at most `limit` dead letters of a sink, ordered by sequence, starting after `after`.
pub fn dead_letters(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<DeadLetter>, ReadError> {
    let mut range = keys::dead_letter_range(org, sink);
    if let Some(last) = after {
        range = keys::after(range, &keys::dead_letter(org, sink, last));
    }
    records(reader, Space::DeadLetter, &range, limit)
}

/// Returns the event of a dead letter.
pub fn dead_letter_event(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
    sequence: u64,
) -> Result<Option<JournaledEvent>, ReadError> {
    let row: Option<JournalRow> =
        record(reader, Space::DeadLetterEvent, &keys::dead_letter(org, sink, sequence))?;
    let event = row.and_then(|row| row.into_events(org, sequence).next());
    let Some((sequence, mut event)) = event else { return Ok(None) };
    event.bind_id(sequence, super::bound_ids_from(reader)?);
    Ok(Some(JournaledEvent { sequence, event }))
}
