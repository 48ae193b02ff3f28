//! Real events satisfy the schemas that the gateway serves, and the official CloudEvents SDK parses them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::Transactable as _;
use automerge::{AutoCommit, AutomergeError, ObjType, ROOT, ScalarValue};
use axum::http::Method;
use peat_gateway_mesh::node::{Change, MeshNode};
use peat_gateway_mesh::patches;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::{Fixture, SIGNING_SECRET, TIMEOUT, run_scenario};
use crate::support::key_servers::program;
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{cli, root, wait_for};

const CLOUDEVENT: &str = "cloudevent.json";

/// A request or broker message, with the name of the schema that it must satisfy.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Message {
    schema: String,
    headers: BTreeMap<String, String>,
    body: String,
}

impl Message {
    /// Builds a message without headers.
    pub(super) fn new(schema: &str, body: &str) -> Self {
        Self { schema: schema.to_owned(), headers: BTreeMap::new(), body: body.to_owned() }
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("a body is JSON")
    }

    /// Returns a copy with one field of the body replaced, or removed if `value` is `None`.
    fn with(&self, field: &str, value: Option<Value>) -> Self {
        let mut body = self.json();
        let fields = body.as_object_mut().expect("an event is an object");
        match value {
            Some(value) => fields.insert(field.to_owned(), value),
            None => fields.remove(field),
        };
        Self { body: body.to_string(), ..self.clone() }
    }
}

/// What `validate_events.py` reports about one message.
#[derive(Deserialize)]
struct Verdict {
    errors: Vec<String>,
    types: Vec<String>,
}

/// Runs `validate_events.py` against a gateway.
pub(super) struct Validator<'a> {
    python: PathBuf,
    fixture: &'a Fixture,
}

impl<'a> Validator<'a> {
    /// Installs the validators. If Python is unavailable, reports that and returns `None`.
    pub(super) fn new(fixture: &'a Fixture) -> Option<Self> {
        Some(Self { python: program("event-validator", "validation of events")?, fixture })
    }

    /// Asserts that there are messages and that all are valid. Returns their CloudEvents types.
    pub(super) fn assert_valid(&self, messages: &[Message]) -> BTreeSet<String> {
        assert!(!messages.is_empty(), "there is nothing to validate");
        let mut types = BTreeSet::new();
        for (message, verdict) in messages.iter().zip(self.run(messages)) {
            assert!(verdict.errors.is_empty(), "{:?} in {message:?}", verdict.errors);
            types.extend(verdict.types);
        }
        types
    }

    fn run(&self, messages: &[Message]) -> Vec<Verdict> {
        let mut command = Command::new(&self.python);
        command
            .arg(root().join("tests/it/delivery/validate_events.py"))
            .arg(self.fixture.cluster.nodes[0].url())
            .arg(self.fixture.file("messages.json", &json!(messages).to_string()));
        let verdicts: Vec<Verdict> =
            serde_json::from_value(cli::finish(command).json()).expect("a list of verdicts");
        assert_eq!(verdicts.len(), messages.len());
        verdicts
    }
}

/// A webhook sink, with the schema of its requests.
pub(super) struct Webhook {
    payload: &'static str,
    schema: String,
    pub(super) receiver: Receiver,
}

impl Webhook {
    pub(super) fn messages(&self) -> Vec<Message> {
        let message =
            |(headers, body): (_, String)| Message { headers, ..Message::new(&self.schema, &body) };
        self.receiver.requests().into_iter().map(message).collect()
    }
}

#[test]
fn every_kind_of_event_satisfies_the_served_schemas_and_the_cloudevents_sdk() {
    run_scenario(1, async |fixture| {
        let Some(validator) = Validator::new(&fixture) else { return };
        let nats = Server::prepare(Kind::Nats).started("").await;
        let mut sinks = Vec::new();
        let mut webhooks = Vec::new();
        for payload in ["patches", "state"] {
            for (settings, redact) in [
                (json!({}), Value::Null),
                (json!({}), json!({ "drop": ["note", "list"] })),
                (json!({ "format": "cloudevents" }), Value::Null),
                (json!({ "format": "cloudevents", "batch_max": 5 }), Value::Null),
                (json!({ "format": "cloudevents_binary" }), Value::Null),
            ] {
                let (webhook, mut sink) = webhook(payload, settings).await;
                sink["payload"] = payload.into();
                if !redact.is_null() {
                    sink["redact"] = redact;
                }
                sinks.push(fixture.create(sink).await);
                webhooks.push(webhook);
            }
            if let Some(nats) = &nats {
                let url = Kind::Nats.address(nats.port);
                let settings =
                    json!({ "subject_prefix": payload, "url": url, "cloudevents": true });
                let sink = json!({ "sink_type": { "Nats": settings }, "payload": payload });
                sinks.push(fixture.create(sink).await);
            }
        }
        write_every_kind_of_event(&fixture, &start_devices(&fixture, "north").await).await;
        for sink in &sinks {
            wait_delivered(&fixture, sink).await;
            assert_eq!(fixture.sink(&format!("test {sink}")).json()["delivered"], true);
            fixture.sink(&format!("seek {sink} --to snapshot")).json();
            wait_delivered(&fixture, sink).await;
        }

        for webhook in &webhooks {
            let types = validator.assert_valid(&webhook.messages());
            if webhook.schema == CLOUDEVENT {
                assert_eq!(types, types_of(webhook.payload));
            }
        }
        if let Some(nats) = &nats {
            for payload in ["patches", "state"] {
                let messages = nats_messages(nats, payload).await;
                assert_eq!(validator.assert_valid(&messages), types_of(payload));
            }
        }
        let audit = forwarded_audit_entries(&fixture).await;
        assert_eq!(validator.assert_valid(&audit), ["dev.peat.audit.entry.v1".to_owned()].into());

        let [patches, state, structured, binary] = [0, 5, 2, 4].map(|at| webhooks[at].messages());
        assert_eq!(values(&patches, "kind"), ["change", "snapshot", "test", "tombstone"]);
        assert_eq!(values(&state, "op"), ["create", "delete", "snapshot", "update"]);
        for messages in [&patches, &state] {
            assert!(messages.iter().any(|message| message.json()["versions"].is_array()));
        }
        let change = find(&patches, "kind", "change");
        let every_action = patches_of_every_action().expect("the edits are valid");
        validator.assert_valid(&[change.with("patches", Some(every_action))]);
        let update = find(&state, "op", "update");
        assert_mistakes_are_caught(&validator, [change, update, &structured[0], &binary[0]]);
    });
}

/// Starts a receiver, and returns it with the request body that creates its sink.
pub(super) async fn webhook(payload: &'static str, mut settings: Value) -> (Webhook, Value) {
    let receiver = Receiver::start().await;
    receiver.trust(SIGNING_SECRET);
    settings["url"] = receiver.url.as_str().into();
    let schema = match settings["format"] {
        Value::Null => format!("{payload}-event.json"),
        _ => CLOUDEVENT.to_owned(),
    };
    let credentials = json!({ "signing_secret": SIGNING_SECRET });
    let sink = json!({ "sink_type": { "Webhook": settings }, "credentials": credentials });
    (Webhook { payload, schema, receiver }, sink)
}

fn types_of(payload: &str) -> BTreeSet<String> {
    let shapes: &[&str] =
        if payload == "state" { &["state"] } else { &["change", "snapshot", "tombstone", "test"] };
    shapes.iter().map(|shape| format!("dev.peat.document.{shape}.v1")).collect()
}

/// Returns the distinct values of a string field, sorted.
fn values(messages: &[Message], field: &str) -> Vec<String> {
    let value = |message: &Message| message.json()[field].as_str().map(str::to_owned);
    messages.iter().filter_map(value).collect::<BTreeSet<_>>().into_iter().collect()
}

fn find<'a>(messages: &'a [Message], field: &str, value: &str) -> &'a Message {
    messages.iter().find(|message| message.json()[field] == value).expect("such an event")
}

async fn write_every_kind_of_event(fixture: &Fixture, [a, b]: &[MeshNode; 2]) {
    // Binary mode must percent-encode this key in headers.
    write(a, "orders:größe \"100%\"", &json!({ "collection": 1, "patches": 2 }));
    a.write(&Change::PutText { key: "orders:text".to_owned(), text: "[1.10]".to_owned() })
        .expect("the local write succeeds");
    write(a, "orders:wrapped", &json!({ "value": r#"{"note":1}"# }));
    for content in [
        json!({ "list": [1, { "a": null }], "note": "hello", "ratio": 0.5 }),
        json!({ "list": [] }),
        Value::Null,
    ] {
        for key in ["orders:1", "tracks:1"] {
            write(a, key, &content);
            wait_content(fixture, "north", key, &content).await;
        }
    }
    // The second device's concurrent writes lose: one becomes a conflict, the other a diverged version.
    for key in ["orders:contested", "cells:contested"] {
        for value in ["first", "second", "winner"] {
            write(a, key, &json!({ "v": value }));
            wait_content(fixture, "north", key, &json!({ "v": value })).await;
        }
        write(b, key, &json!({ "v": "loser" }));
    }
    wait_for("a diverged document", TIMEOUT, || async {
        let path = "/orgs/acme/formations/north/documents/cells:contested";
        let document = fixture.any.get_json(path).await?;
        if document["diverged"] == true { Ok(()) } else { Err(document.to_string()) }
    })
    .await;
}

/// Returns patches from the gateway's encoder, including the actions that simulated devices can't cause.
fn patches_of_every_action() -> Result<Value, AutomergeError> {
    let mut document = AutoCommit::new();
    document.put(ROOT, "count", ScalarValue::counter(1))?;
    document.put(ROOT, "gone", 1_i64)?;
    let list = document.put_object(ROOT, "list", ObjType::List)?;
    document.insert(&list, 0, "x")?;
    let text = document.put_object(ROOT, "text", ObjType::Text)?;
    document.splice_text(&text, 0, 0, "hello")?;
    let created = document.get_heads();
    document.increment(ROOT, "count", -2)?;
    document.delete(ROOT, "gone")?;
    document.delete(&list, 0)?;
    document.mark(&text, Mark::new("bold".to_owned(), true, 0, 5), ExpandMark::None)?;
    let edited = document.get_heads();
    let all = [document.diff(&[], &created), document.diff(&created, &edited)].concat();
    let encoded = patches::to_json(&all);
    for action in ["put", "insert", "splice_text", "increment", "delete", "mark"] {
        assert!(encoded.contains(&format!(r#""action":"{action}""#)), "{encoded}");
    }
    Ok(serde_json::from_str(&encoded).expect("patches are JSON"))
}

async fn nats_messages(nats: &Server, prefix: &str) -> Vec<Message> {
    let client = async_nats::connect(Kind::Nats.address(nats.port)).await.expect("a connection");
    let name = format!("peat-gw-cdc-acme-{prefix}");
    let stream = async_nats::jetstream::new(client).get_stream(name).await.expect("the stream");
    let mut messages = Vec::new();
    for sequence in 1..=stream.cached_info().state.last_sequence {
        let stored = stream.get_raw_message(sequence).await.expect("a message");
        let headers =
            stored.headers.iter().map(|(name, values)| (name.to_string(), values[0].to_string()));
        let body = str::from_utf8(&stored.payload).expect("UTF-8");
        messages.push(Message { headers: headers.collect(), ..Message::new(CLOUDEVENT, body) });
    }
    messages
}

async fn forwarded_audit_entries(fixture: &Fixture) -> Vec<Message> {
    let (webhook, body) = webhook("audit", json!({ "format": "cloudevents" })).await;
    let path = "/orgs/acme/audit/forwarding";
    let response = fixture.any.send(Method::PUT, path, Some(&body), &[]).await.expect("a response");
    assert!(response.status < 300, "{response:?}");
    let newest = fixture.any.read("/orgs/acme/audit?limit=1").await[0].take();
    wait_for("the newest audit entry", TIMEOUT, || async {
        let has_arrived = webhook.receiver.events().iter().any(|event| event["data"] == newest);
        if has_arrived { Ok(()) } else { Err(fixture.any.get_json(path).await) }
    })
    .await;
    webhook.messages()
}

/// The negative control: each of these messages differs from a valid one by one mistake.
fn assert_mistakes_are_caught(validator: &Validator<'_>, valid: [&Message; 4]) {
    let [change, update, structured, binary] = valid;
    let mut without_source = binary.clone();
    without_source.headers.remove("ce-source");
    let invalid = [
        change.with("event_id", None),
        change.with("unknown", Some(json!(1))),
        change.with("patches", Some(json!({}))),
        change.with("patches", Some(json!([{ "action": "move", "path": [] }]))),
        change.with("patches", Some(json!([{ "action": "put", "path": ["a"] }]))),
        change.with("kind", Some(json!("tombstone"))),
        update.with("before", Some(Value::Null)),
        update.with("op", Some(json!("delete"))),
        update.with("patches", Some(json!([]))),
        Message::new("audit-event.json", &update.body),
        Message::new("debezium-event.json", &update.body),
        structured.with("type", Some(json!("dev.peat.document.state.v1"))),
        structured.with("time", Some(json!("2026-01-01"))),
        structured.with("subject", Some(json!("another:document"))),
        without_source,
    ];
    for (message, verdict) in invalid.iter().zip(validator.run(&invalid)) {
        assert!(!verdict.errors.is_empty(), "{message:?} passed");
    }
}
