//! A redacted field reaches no destination, however it is encoded and whatever the sink decodes.
//!
//! What a sink delivers depends only on its current settings, so trying all of them covers any sequence of changes.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::decode::ApplicationKey;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, SinkId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{
    Decoding, EventKind, Images, JournalEvent, Payload, Redaction, Sink, SinkFilter, SinkKind,
    Splice,
};
use serde_json::{Value, json};

use crate::decoder::Decoder;
use crate::render::Renderer;
use crate::sinks::credentials::{SecretText, SinkCredentials};

const MARKER: &str = "SECRET";
/// `{"lat":48.10,"ssn":"SECRET"}`, encrypted with the bytes 0 to 31 by Python's `cryptography`.
const ENCRYPTED: &str =
    "ENC:v1:AQIDBAUGBwgJCgsMfsg2tJi2yrJ0jFJ3PDGZWyxh29zEKBOX5AvbWUXBYwR6RngGwtdv0BNRII0=";
/// Ways in which devices write the field.
const TEXTS: [&str; 5] = [
    r#"{"n":1,"ssn":"SECRET"}"#,
    r#"{"n":NaN,"ssn":"SECRET"}"#,
    r#"{"\u0073sn":"SECRET","n":Infinity}"#,
    "\u{feff} [{\"ssn\":\"SECRET\"}]",
    r#"{"ssn":"SECRET","#,
];

/// Returns each document's key and content, with a path that leads to the marker in one of its layouts.
fn documents() -> Vec<(&'static str, Value, &'static str)> {
    let mut all = vec![("orders:1", json!({ "value": ENCRYPTED }), "ssn")];
    for text in TEXTS {
        let message = json!({ "kind": "peat.nats-bridge", "payload": text });
        let bytes = STANDARD.encode(text);
        all.extend([
            ("orders:1", json!({ "value": text }), "ssn"),
            ("bridge:1", json!({ "value": message.to_string() }), "payload.ssn"),
            ("bridge:1", message.clone(), "payload.ssn"),
            ("bridge:1", message, "payload"),
            ("file_distributions:1", json!({ "metadata": bytes, "n": 1 }), "metadata.ssn"),
            (
                "file_distributions:1",
                json!({ "node_statuses": { "a": bytes } }),
                "node_statuses.*.ssn",
            ),
        ]);
    }
    let legacy = STANDARD.encode(json!({ "distribution_id": "d", "ssn": MARKER }).to_string());
    for path in ["data", "data.ssn", "metadata", "metadata.ssn"] {
        all.push(("file_distributions:1", json!({ "data": legacy, "n": 1 }), path));
    }
    all
}

/// Returns a snapshot of a document, a change that writes it, and one that replaces it.
fn events(key: &str, content: &Value) -> [JournaledEvent; 3] {
    let text = content.to_string().into_bytes();
    let is_wrapped = content.get("value").is_some();
    let put = |(name, value)| json!({ "action": "put", "path": [name], "value": value });
    let patches = Value::from_iter(content.as_object().unwrap().iter().map(put));
    let event = |kind, patches: &[u8], after: &[u8], before: Option<Splice>| {
        let is_after_wrapped = is_wrapped && before.is_none();
        let images = Images {
            after: after.to_vec(),
            is_after_wrapped,
            before,
            is_before_wrapped: is_wrapped,
        };
        let event = JournalEvent {
            event_id: Hash32([1; 32]),
            app_id: AppId::parse("field").unwrap(),
            document: DocumentKey::parse(key).unwrap(),
            kind,
            change_hash: Hash32([2; 32]),
            document_sequence: 1,
            observed_at: 1,
            actor: String::new(),
            patches: patches.to_vec(),
            provenance: None,
            wrapping: None,
            images: Some(images),
            device_time: None,
        };
        JournaledEvent { sequence: 1, event }
    };
    [
        event(EventKind::Snapshot, &text, b"", None),
        event(EventKind::Change, patches.to_string().as_bytes(), &text, None),
        event(EventKind::Change, b"[]", b"{}", Some(Splice::between(&text, b"{}"))),
    ]
}

/// Returns a renderer for each of 32 combinations of settings.
fn renderer(bits: u8, path: Option<&str>) -> Renderer {
    let has = |bit: u8| bits & (1 << bit) != 0;
    let fields = |is_used: bool| Vec::from_iter(path.filter(|_| is_used).map(str::to_owned));
    let sink = Sink {
        sink_id: SinkId::parse("S1").unwrap(),
        org_id: OrgId::parse("acme").unwrap(),
        sink_type: SinkKind::File { name: "out".into() },
        enabled: true,
        created_at: 1,
        revision: 1,
        filter: SinkFilter::default(),
        order: None,
        attempts_max: None,
        halt: None,
        changed: None,
        name: None,
        credentials_set_at: None,
        unwrap_value: Some(true),
        device_time: None,
        payload: Some(if has(0) { Payload::State } else { Payload::Patches }),
        redaction: path.map(|_| Redaction { drop: fields(has(1)), hash: fields(!has(1)) }),
    };
    let mut decoding = Decoding::default();
    decoding.records = has(2);
    decoding.decrypt = has(3);
    let key: Vec<u8> = (0..32).map(|byte| if has(4) { byte } else { 0 }).collect();
    let keys =
        BTreeMap::from([(AppId::parse("field").unwrap(), ApplicationKey::new(&key).unwrap())]);
    let credentials =
        SinkCredentials { hash_key: Some(SecretText::new("key")), ..SinkCredentials::default() };
    Renderer::new(&sink, &credentials, Decoder::new(decoding, keys, [0; 32])).unwrap()
}

/// Whether a receiver that has the application key can recover the marker.
fn reveals(body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c));
    text.contains(MARKER)
        || text.contains(ENCRYPTED)
        || words
            .any(|word| word.len() >= 8 && STANDARD.decode(word).is_ok_and(|bytes| reveals(&bytes)))
}

#[test]
fn a_redacted_field_is_delivered_under_no_settings() {
    for (key, content, path) in documents() {
        let events = events(key, &content);
        for bits in 0..32 {
            let redacting = renderer(bits, Some(path));
            let open = renderer(bits, None);
            assert!(reveals(&open.delivery(&events[0], false).body), "{content} has no marker");
            for event in &events {
                let body = redacting.delivery(event, false).body;
                assert!(
                    !reveals(&body),
                    "settings {bits:05b} with {path} deliver {content} as {body:?}"
                );
            }
        }
    }
}

#[test]
fn withholding_is_reported_and_spares_what_can_be_redacted() {
    let message = json!({ "kind": "peat.nats-bridge", "payload": TEXTS[0] });
    let [snapshot, ..] = events("bridge:1", &message);
    for (bits, payload, warnings) in [(0b111, json!({ "n": 1 }), 0), (0b011, Value::Null, 1)] {
        let renderer = renderer(bits, Some("payload.ssn"));
        let event: Value =
            serde_json::from_slice(&renderer.delivery(&snapshot, false).body).unwrap();
        assert_eq!(event["after"], json!({ "kind": "peat.nats-bridge", "payload": payload }));
        assert_eq!(renderer.decoder.withheld().len(), warnings);
    }
}
