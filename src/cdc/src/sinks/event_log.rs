//! Functions for destinations that keep a log of events, and that drop duplicates by event ID.

use bytes::Bytes;
use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::EventKind;
use serde::Deserialize;

use super::{Delivery, Stored, StoredContent};

/// Number of hash bytes in a fingerprint.
const FINGERPRINT_BYTES: usize = 6;

/// Returns a short name for a text of any length.
pub(super) fn fingerprint(text: &str) -> String {
    hex::encode(&sha256::digest(text)[..FINGERPRINT_BYTES])
}

/// Returns a body from the log if it is an event of one of the organization's documents in these formations.
pub(super) fn document_event(org: &OrgId, formations: &[AppId], body: Bytes) -> Option<Stored> {
    #[derive(Deserialize)]
    struct Header {
        org_id: String,
        app_id: String,
        document_id: String,
        kind: String,
    }
    let header: Header = serde_json::from_slice(&body).ok()?;
    let app = formations.iter().find(|app| app.as_str() == header.app_id)?.clone();
    let document = DocumentKey::parse(&header.document_id).ok()?;
    let kinds = [EventKind::Change, EventKind::Snapshot, EventKind::Tombstone];
    let is_wanted =
        header.org_id == org.as_str() && kinds.iter().any(|kind| kind.word() == header.kind);
    is_wanted.then_some(Stored { app, document, content: StoredContent::Event(body) })
}

/// Whether an event has the form of a repair by `sink verify`. A repair must take effect even if the log has seen
/// its ID, because the original may have been deleted or superseded.
pub(super) fn may_be_repair(event: &Delivery) -> bool {
    event.is_dead_letter
        && [EventKind::Snapshot.word(), EventKind::Tombstone.word()].contains(&event.kind)
}
