//! Keys of the records of what sinks lack, and of what deleted formations have left in them.

use super::{KeyRange, kinds};
use crate::codec::Key;
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};

/// Returns the key of a sink's [`crate::record::Coverage`] in [`crate::Space::SinkHistory`].
pub fn sink_coverage(org: &OrgId, sink: &SinkId) -> Vec<u8> {
    kinds::SINK_COVERAGE.prefix(&[org.as_str(), sink.as_str()]).into_bytes()
}

/// Returns the key in [`crate::Space::SinkHistory`] of a document's newest discarded event: its sequence, and when it
/// was discarded.
pub fn discarded_event(org: &OrgId, sink: &SinkId, app: &AppId, key: &DocumentKey) -> Vec<u8> {
    discarded(org, sink).text(app.as_str()).text(key.as_str()).into_bytes()
}

/// Returns the range of a sink's [`discarded_event`] rows.
pub fn discarded_range(org: &OrgId, sink: &SinkId) -> KeyRange {
    discarded(org, sink).range()
}

fn discarded(org: &OrgId, sink: &SinkId) -> Key {
    kinds::DISCARDED_EVENT.prefix(&[org.as_str(), sink.as_str()])
}

/// Returns the key of [`crate::query::bound_ids_from`] in [`crate::Space::Cluster`].
pub fn bound_ids_from() -> Vec<u8> {
    kinds::BOUND_IDS_FROM.prefix(&[]).into_bytes()
}

/// Returns the key of [`crate::query::proxied_sinks_from`] in [`crate::Space::Cluster`].
pub(crate) fn proxied_sinks_from() -> Vec<u8> {
    kinds::PROXIED_SINKS_FROM.prefix(&[]).into_bytes()
}

/// Returns the key in [`crate::Space::EventIndex`] of what remains of the sinks that were
/// deleted with this [`crate::record::Coverage::destination`].
pub fn deleted_sink(org: &OrgId, destination: u32) -> Vec<u8> {
    kinds::DELETED_SINK.prefix(&[org.as_str()]).part(destination).into_bytes()
}

/// Returns the range of an organization's [`deleted_sink`] rows.
pub(crate) fn deleted_sink_range(org: &OrgId) -> KeyRange {
    kinds::DELETED_SINK.prefix(&[org.as_str()]).range()
}

/// Returns the key in [`crate::Space::EventIndex`] of a trimmed deletion that a sink hasn't acknowledged.
pub fn missed_deletion(org: &OrgId, sequence: u64) -> Vec<u8> {
    kinds::MISSED_DELETION.prefix(&[org.as_str()]).number(sequence).into_bytes()
}

/// Returns the key in [`crate::Space::EventIndex`] of the time at which a formation was deleted.
pub fn deleted_formation(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::DELETED_FORMATION.in_formation(org, app).into_bytes()
}

/// Returns the range of an organization's [`deleted_formation`] rows.
pub fn deleted_formation_range(org: &OrgId) -> KeyRange {
    kinds::DELETED_FORMATION.prefix(&[org.as_str()]).range()
}

/// Returns the key in [`crate::Space::EventIndex`] of the last document sequence of a deleted formation's document,
/// whose deletion the sinks haven't been sent.
pub fn leftover(org: &OrgId, app: &AppId, key: &DocumentKey) -> Vec<u8> {
    kinds::LEFTOVER_DOCUMENT.in_formation(org, app).text(key.as_str()).into_bytes()
}

/// Returns the range of a formation's [`leftover`] rows.
pub fn leftover_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::LEFTOVER_DOCUMENT.in_formation(org, app).range()
}
