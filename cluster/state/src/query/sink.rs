//! Reads of sinks and cursors.

use super::{record, records};
use crate::ids::{OrgId, SinkId};
use crate::keys;
use crate::record::{Cursor, SealedSecret, Sink, SinkHistory};
use crate::space::{ReadError, Reader, Space};

/// Returns a sink.
pub fn sink(reader: &dyn Reader, org: &OrgId, sink: &SinkId) -> Result<Option<Sink>, ReadError> {
    record(reader, Space::Sink, &keys::sink(org, sink))
}

/// Returns at most `limit` sinks of an organization, ordered by ID, starting after `after`.
pub fn sinks(
    reader: &dyn Reader,
    org: &OrgId,
    after: Option<&SinkId>,
    limit: usize,
) -> Result<Vec<Sink>, ReadError> {
    let mut range = keys::organization_range(org);
    if let Some(last) = after {
        range = keys::after(range, &keys::sink(org, last));
    }
    records(reader, Space::Sink, &range, limit)
}

/// Returns all sinks of all organizations, including disabled sinks.
pub fn all_sinks(reader: &dyn Reader) -> Result<Vec<Sink>, ReadError> {
    records(reader, Space::Sink, &keys::full_range(), usize::MAX)
}

/// Returns a sink's encrypted credentials, `None` if it has none.
pub fn sink_credentials(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::SinkCredentials, &keys::sink(org, sink))
}

/// Returns a sink's acknowledged position. Every sink has a cursor.
pub fn cursor(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
) -> Result<Option<Cursor>, ReadError> {
    record(reader, Space::Cursor, &keys::sink(org, sink))
}

/// Returns a sink's recent delivery attempts.
pub fn sink_history(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
) -> Result<SinkHistory, ReadError> {
    Ok(record(reader, Space::SinkHistory, &keys::sink(org, sink))?.unwrap_or_default())
}
