//! Serializes events to JSON. Every sink sends the bytes produced here.
//!
//! ```json
//! {"org_id":"acme","app_id":"alpha","document_id":"units:7","change_hash":"<64 hex>",
//!  "actor_id":"…","timestamp_ms":1763912345678,"patches":[…],
//!  "event_id":"<64 hex>","kind":"change","sequence":12,"document_sequence":3,
//!  "received_from":"unit-7","diverged":false}
//! ```
//!
//! The bytes depend only on the journaled event, so a redelivery by any leader is identical. For that reason
//! they never include the epoch. The output has no line breaks, so it forms one line of NDJSON.

use bytes::Bytes;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::query::JournaledEvent;
use serde::Serialize;
use serde::de::IgnoredAny;
use sha2::{Digest, Sha256};

use super::sinks::{Delivery, TEST_KIND};

/// The fields that precede `patches` in the JSON object.
#[derive(Serialize)]
struct Head<'a> {
    org_id: &'a str,
    app_id: &'a str,
    document_id: &'a str,
    change_hash: String,
    actor_id: &'a str,
    timestamp_ms: u64,
}

/// The fields that follow `patches` in the JSON object.
#[derive(Serialize)]
struct Tail<'a> {
    event_id: String,
    kind: &'a str,
    sequence: u64,
    document_sequence: u64,
    /// Absent in events from before cluster version 8, whose bytes must stay the same.
    #[serde(flatten)]
    provenance: Option<ProvenanceFields<'a>>,
}

/// Where an event came from, and whether the devices agree on the document.
#[derive(Serialize)]
struct ProvenanceFields<'a> {
    received_from: Option<&'a str>,
    diverged: bool,
}

/// Returns an event's JSON object.
///
/// The patches are the journaled JSON text with line breaks removed. Invalid JSON is sent as a JSON string
/// and empty text as `null`, so that one corrupt field can't block a sink.
pub(crate) fn encode(org: &OrgId, stored: &JournaledEvent) -> Bytes {
    let JournaledEvent { sequence, event } = stored;
    let head = json(&Head {
        org_id: org.as_str(),
        app_id: event.app_id.as_str(),
        document_id: event.document.as_str(),
        change_hash: event.change_hash.to_string(),
        actor_id: &event.actor,
        timestamp_ms: event.observed_at,
    });
    let tail = json(&Tail {
        event_id: event.event_id.to_string(),
        kind: event.kind.word(),
        sequence: *sequence,
        document_sequence: event.document_sequence,
        provenance: event.provenance.as_ref().map(|provenance| ProvenanceFields {
            received_from: provenance.received_from.as_deref(),
            diverged: provenance.diverged,
        }),
    });
    let patches = one_line(&event.patches);
    let mut body = Vec::with_capacity(head.len() + tail.len() + patches.len() + 16);
    // Join the two objects by dropping the braces between them.
    body.extend_from_slice(&head[..head.len() - 1]);
    body.extend_from_slice(b",\"patches\":");
    body.extend_from_slice(&patches);
    if let Some(versions) = event.provenance.as_ref().and_then(|from| from.versions.as_ref()) {
        body.extend_from_slice(b",\"versions\":");
        body.extend_from_slice(&one_line(versions.as_bytes()));
    }
    body.push(b',');
    body.extend_from_slice(&tail[1..]);
    body.into()
}

/// Returns an event for testing a sink. It has the standard event fields, with kind `test` and sequence 0.
pub fn test_event(org: &OrgId, app: AppId) -> Delivery {
    let event_id = Hash32(Sha256::digest(ulid::Ulid::generate().to_bytes()).into());
    let (document, observed_at) = (DocumentKey::from_trusted("peat:test"), unix_ms());
    let body = json(&serde_json::json!({
        "org_id": org, "app_id": app, "document_id": document, "change_hash": event_id.to_string(), "actor_id": "",
        "timestamp_ms": observed_at, "patches": [], "event_id": event_id.to_string(), "kind": TEST_KIND,
        "sequence": 0, "document_sequence": 0,
    }));
    Delivery {
        sequence: 0,
        event_id,
        app,
        document,
        kind: TEST_KIND,
        observed_at,
        body: body.into(),
        is_letter: true,
        unjournalled: None,
    }
}

/// Removes the line breaks from a JSON text. Valid JSON has line breaks only between tokens.
fn one_line(patches: &[u8]) -> Vec<u8> {
    if patches.is_empty() {
        return b"null".to_vec();
    }
    if serde_json::from_slice::<IgnoredAny>(patches).is_err() {
        return json(&String::from_utf8_lossy(patches));
    }
    if !b"\n\r\t".iter().any(|byte| patches.contains(byte)) {
        return patches.to_vec();
    }
    patches.iter().copied().filter(|byte| !matches!(byte, b'\n' | b'\r' | b'\t')).collect()
}

fn json<T: Serialize>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings and numbers always serialize")
}
