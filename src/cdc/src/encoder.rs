//! Serializes events to JSON. Every sink sends the bytes produced here.
//!
//! ```json
//! {"org_id":"acme","app_id":"alpha","document_id":"units:7","change_hash":"<64 hex>",
//!  "actor_id":"…","timestamp_ms":1763912345678,"patches":[…],
//!  "event_id":"<64 hex>","kind":"change","sequence":12,"document_sequence":3,
//!  "received_from":"unit-7","diverged":false}
//! ```
//!
//! With the `state` payload, `collection`, `op`, `before`, `after` and `observed_at` replace `patches`. The JSON
//! Schemas in `schemas/` describe both forms.
//!
//! The bytes depend only on the journaled event, so a redelivery by any leader is identical. For that reason
//! they never include the epoch. The output has no line breaks, so it forms one line of NDJSON.

use std::borrow::Cow;

use bytes::Bytes;
use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{ClockReading, DeletionReason, EventKind, Payload};
use serde::Serialize;
use serde::de::IgnoredAny;

use super::sinks::{Delivery, Location, PRESENCE_KIND, TEST_KIND};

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
    #[serde(flatten)]
    device_time: Option<DeviceTimeFields>,
}

/// When the device wrote the version.
#[derive(Serialize)]
struct DeviceTimeFields {
    device_time_ms: u64,
    /// Why `device_time_ms` is the time at which the gateway observed the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    device_time_fallback: Option<&'static str>,
}

impl DeviceTimeFields {
    fn new(reading: ClockReading, observed_at: u64) -> Self {
        Self {
            device_time_ms: reading.plausible().unwrap_or(observed_at),
            device_time_fallback: reading.fallback(),
        }
    }
}

/// Where an event came from, and whether the devices agree on the document.
#[derive(Serialize)]
struct ProvenanceFields<'a> {
    received_from: Option<&'a str>,
    diverged: bool,
    /// Why the gateway deleted the document.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

/// Returns an event's JSON object.
///
/// The patches are the journaled JSON text with line breaks removed. Invalid JSON is sent as a JSON string
/// and empty text as `null`, so that one corrupt field can't block a sink.
pub(crate) fn encode(
    org: &OrgId,
    stored: &JournaledEvent,
    reason: Option<DeletionReason>,
    reading: Option<ClockReading>,
) -> Bytes {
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
            reason: reason.map(DeletionReason::word),
        }),
        device_time: reading.map(|reading| DeviceTimeFields::new(reading, event.observed_at)),
    });
    let versions = event.provenance.as_ref().and_then(|from| from.versions.as_ref());
    let versions = versions.map(|text| ("versions", text.as_bytes()));
    join(&head, [("patches", event.patches.as_slice())].into_iter().chain(versions), &tail)
}

/// Returns the delivery of a presence event, which is the same for every payload.
pub(crate) fn presence(org: &OrgId, stored: &JournaledEvent) -> Delivery {
    let JournaledEvent { sequence, event } = stored;
    let head = json(&serde_json::json!({
        "org_id": org.as_str(), "app_id": event.app_id.as_str(), "document_id": event.document.as_str(),
        "kind": PRESENCE_KIND, "timestamp_ms": event.observed_at,
    }));
    let tail =
        json(&serde_json::json!({"event_id": event.event_id.to_string(), "sequence": sequence}));
    Delivery {
        sequence: *sequence,
        event_id: event.event_id,
        app: event.app_id.clone(),
        document: event.document.clone(),
        kind: PRESENCE_KIND,
        observed_at: event.observed_at,
        body: join(&head, [("device", event.patches.as_slice())].into_iter(), &tail),
        is_dead_letter: false,
        unjournaled: None,
        location: Location::default(),
    }
}

/// The parts of a `state` event that depend on the sink's settings, as JSON text.
pub(crate) struct State<'a> {
    /// Whether the document existed before the event.
    pub(crate) existed: bool,
    /// The document before the event, unless there was none or the sink omits it.
    pub(crate) before: Option<Cow<'a, [u8]>>,
    /// The document after the event, unless it was deleted.
    pub(crate) after: Option<Cow<'a, [u8]>>,
    /// The document's versions, if the event changes them.
    pub(crate) versions: Option<String>,
    /// Why the gateway deleted the document, unless the sink omits that.
    pub(crate) reason: Option<DeletionReason>,
}

/// The fields of a `state` event that precede the documents.
#[derive(Serialize)]
struct StateHead<'a> {
    org_id: &'a str,
    app_id: &'a str,
    document_id: &'a str,
    collection: &'a str,
    op: &'a str,
}

/// The fields of a `state` event that follow the documents.
#[derive(Serialize)]
struct StateTail<'a> {
    change_hash: String,
    actor_id: &'a str,
    timestamp_ms: u64,
    observed_at: u64,
    #[serde(flatten)]
    tail: Tail<'a>,
}

/// Returns an event's JSON object for the `state` payload.
pub(crate) fn encode_state(
    org: &OrgId,
    stored: &JournaledEvent,
    state: &State<'_>,
    reading: Option<ClockReading>,
) -> Bytes {
    let JournaledEvent { sequence, event } = stored;
    let op = match (event.kind, &event.images, state.existed) {
        (EventKind::Tombstone, ..) => "delete",
        // Only an event that was read from the stored document has no images.
        (_, None, _) => "snapshot",
        (_, _, false) => "create",
        (_, _, true) => "update",
    };
    let head = json(&StateHead {
        org_id: org.as_str(),
        app_id: event.app_id.as_str(),
        document_id: event.document.as_str(),
        collection: event.document.collection(),
        op,
    });
    let provenance = event.provenance.as_ref();
    let tail = json(&StateTail {
        change_hash: event.change_hash.to_string(),
        actor_id: &event.actor,
        timestamp_ms: event.observed_at,
        observed_at: event.observed_at,
        tail: Tail {
            event_id: event.event_id.to_string(),
            kind: event.kind.word(),
            sequence: *sequence,
            document_sequence: event.document_sequence,
            provenance: Some(ProvenanceFields {
                received_from: provenance.and_then(|from| from.received_from.as_deref()),
                diverged: provenance.is_some_and(|from| from.diverged),
                reason: state.reason.map(DeletionReason::word),
            }),
            device_time: reading.map(|reading| DeviceTimeFields::new(reading, event.observed_at)),
        },
    });
    let documents = [("before", &state.before), ("after", &state.after)]
        .map(|(name, text)| (name, text.as_deref().unwrap_or_default()));
    let versions = state.versions.as_ref().map(|text| ("versions", text.as_bytes()));
    join(&head, documents.into_iter().chain(versions), &tail)
}

/// Returns one object with the fields of the object `head`, then `fields`, then those of the object `tail`.
fn join<'a>(
    head: &[u8],
    fields: impl Iterator<Item = (&'a str, &'a [u8])> + Clone,
    tail: &[u8],
) -> Bytes {
    let bytes: usize = fields.clone().map(|(name, text)| name.len() + text.len() + 8).sum();
    let mut body = Vec::with_capacity(head.len() + bytes + tail.len());
    body.extend_from_slice(&head[..head.len() - 1]);
    for (name, text) in fields {
        for part in [b",\"", name.as_bytes(), b"\":", &one_line(text)] {
            body.extend_from_slice(part);
        }
    }
    body.push(b',');
    body.extend_from_slice(&tail[1..]);
    body.into()
}

/// Returns an event for testing a sink. It has the payload's standard fields, with kind `test` and sequence 0.
pub fn test_event(org: &OrgId, app: AppId, payload: Payload) -> Delivery {
    let event_id = Hash32(sha256::digest(ulid::Ulid::generate().to_bytes()));
    let document = DocumentKey::from_trusted("peat:test");
    let observed_at = unix_ms();
    let body = match payload {
        Payload::Patches => json(&serde_json::json!({
            "org_id": org, "app_id": app, "document_id": document, "change_hash": event_id.to_string(), "actor_id": "",
            "timestamp_ms": observed_at, "patches": [], "event_id": event_id.to_string(), "kind": TEST_KIND,
            "sequence": 0, "document_sequence": 0,
        }))
        .into(),
        Payload::State => {
            let head = json(&StateHead {
                org_id: org.as_str(),
                app_id: app.as_str(),
                document_id: document.as_str(),
                collection: document.collection(),
                // A deletion leaves no row behind in a consumer's table.
                op: "delete",
            });
            let tail = json(&serde_json::json!({
                "before": null, "after": null, "change_hash": event_id.to_string(), "actor_id": "",
                "timestamp_ms": observed_at, "observed_at": observed_at, "event_id": event_id.to_string(),
                "kind": TEST_KIND, "sequence": 0, "document_sequence": 0, "received_from": null, "diverged": false,
            }));
            join(&head, std::iter::empty(), &tail)
        }
    };
    Delivery {
        sequence: 0,
        event_id,
        app,
        document,
        kind: TEST_KIND,
        observed_at,
        body,
        is_dead_letter: true,
        unjournaled: None,
        location: Location::default(),
    }
}

/// Removes the line breaks from a JSON text. Valid JSON has line breaks only between tokens.
fn one_line(text: &[u8]) -> Cow<'_, [u8]> {
    if text.is_empty() {
        return Cow::Borrowed(b"null");
    }
    if serde_json::from_slice::<IgnoredAny>(text).is_err() {
        return json(&String::from_utf8_lossy(text)).into();
    }
    if !b"\n\r\t".iter().any(|byte| text.contains(byte)) {
        return text.into();
    }
    text.iter().copied().filter(|byte| !matches!(byte, b'\n' | b'\r' | b'\t')).collect()
}

fn json<T: Serialize>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings and numbers always serialize")
}
