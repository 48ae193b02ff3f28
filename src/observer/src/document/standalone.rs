//! Reads a small document from a single message, without a replica.

use automerge::Automerge;
use automerge::sync::{Message, State, SyncDoc as _};
use bytes::Bytes;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_mesh::json;
use serde_json::Value;

/// What a message reveals.
pub(crate) enum Reading {
    Content(Value),
    /// The device has only announced the document. This sync message requests all of it.
    Request(Bytes),
}

pub(crate) fn read_snapshot(payload: &[u8]) -> Option<Reading> {
    Some(Reading::Content(json::document(&chunks::document(payload).ok()?)))
}

pub(crate) fn read_sync(payload: &[u8]) -> Option<Reading> {
    let message = chunks::catch_panic(|| Message::decode(payload)).ok()?;
    let changes = chunks::changes_of(&message).ok()?;
    if !changes.is_empty() {
        return read_snapshot(&chunks::concatenated(&changes));
    }
    let request = Automerge::new().generate_sync_message(&mut State::new())?;
    // A device without the document would create an empty one in response.
    (!message.heads.is_empty()).then(|| Reading::Request(request.encode().into()))
}
