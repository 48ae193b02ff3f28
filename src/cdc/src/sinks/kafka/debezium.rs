//! Debezium's change events, in the form that Kafka Connect's `JsonConverter` reads with `schemas.enable=true` or,
//! without the schemas, `false`.
//!
//! Every row has the same schema, because documents have none: a row holds its document as JSON text. The bytes
//! depend only on the event, so a redelivery is identical. `schemas/debezium-event.json` describes them.

use std::sync::LazyLock;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::ids::Ids;
use crate::sinks::StoredContent;

static KEY_SCHEMA: LazyLock<Box<RawValue>> = LazyLock::new(|| {
    raw(&json!({
        "type": "struct", "name": "peat.documents.Key", "optional": false,
        "fields": [required("org_id", "string"), required("app_id", "string"), required("document_id", "string")],
    }))
});

static VALUE_SCHEMA: LazyLock<Box<RawValue>> = LazyLock::new(|| value_schema(Vec::new()));

/// The schema of an event with the device's time. The others keep the bytes that earlier releases sent.
static TIMED_VALUE_SCHEMA: LazyLock<Box<RawValue>> = LazyLock::new(|| {
    value_schema(vec![
        optional("device_time_ms", "int64"),
        optional("device_time_fallback", "string"),
    ])
});

fn value_schema(further_source_fields: Vec<Value>) -> Box<RawValue> {
    let row = |field: &str| {
        json!({
            "field": field, "type": "struct", "name": "peat.documents.Value", "optional": true,
            "fields": [
                required("org_id", "string"), required("app_id", "string"), required("document_id", "string"),
                optional("collection", "string"), json_text("document"),
            ],
        })
    };
    let mut fields = vec![
        required("connector", "string"),
        required("name", "string"),
        required("ts_ms", "int64"),
        required("snapshot", "string"),
        required("db", "string"),
        optional("table", "string"),
        required("event_id", "string"),
        required("kind", "string"),
        required("sequence", "int64"),
        required("document_sequence", "int64"),
        required("change_hash", "string"),
        required("actor_id", "string"),
        optional("received_from", "string"),
        optional("diverged", "boolean"),
        json_text("versions"),
    ];
    fields.extend(further_source_fields);
    let source = json!({
        "field": "source", "type": "struct", "name": "peat.documents.Source", "optional": false, "fields": fields,
    });
    // Debezium's transforms recognize a change event by the suffix of this name.
    raw(&json!({
        "type": "struct", "name": "peat.documents.Envelope", "version": 1, "optional": false,
        "fields": [row("before"), row("after"), source, required("op", "string"), optional("ts_ms", "int64")],
    }))
}

fn required(field: &str, kind: &str) -> Value {
    json!({ "field": field, "type": kind, "optional": false })
}

fn optional(field: &str, kind: &str) -> Value {
    json!({ "field": field, "type": kind, "optional": true })
}

fn json_text(field: &str) -> Value {
    json!({ "field": field, "type": "string", "optional": true, "name": "io.debezium.data.Json", "version": 1 })
}

fn raw(schema: &Value) -> Box<RawValue> {
    serde_json::value::to_raw_value(schema).expect("a JSON value always serializes")
}

/// An event with the payload `state`. Documents stay text, so that their numbers keep every digit.
#[derive(Deserialize)]
struct Event<'a> {
    org_id: String,
    app_id: String,
    document_id: String,
    collection: Option<String>,
    op: Operation,
    #[serde(borrow)]
    before: Option<&'a RawValue>,
    #[serde(borrow)]
    after: Option<&'a RawValue>,
    change_hash: &'a str,
    actor_id: String,
    observed_at: u64,
    event_id: &'a str,
    kind: &'a str,
    sequence: u64,
    document_sequence: u64,
    received_from: Option<String>,
    diverged: Option<bool>,
    #[serde(borrow)]
    versions: Option<&'a RawValue>,
    device_time_ms: Option<u64>,
    device_time_fallback: Option<&'a str>,
}

/// Deserializes from the event's name for an operation, and serializes to Debezium's.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Operation {
    #[serde(rename(serialize = "c", deserialize = "create"))]
    Create,
    #[serde(rename(serialize = "u", deserialize = "update"))]
    Update,
    #[serde(rename(serialize = "d", deserialize = "delete"))]
    Delete,
    #[serde(rename(serialize = "r", deserialize = "snapshot"))]
    Snapshot,
}

#[derive(Serialize)]
struct WithSchema<'a, T> {
    schema: &'a RawValue,
    payload: T,
}

#[derive(Serialize)]
struct Envelope<'a> {
    before: Option<Row<'a>>,
    after: Option<Row<'a>>,
    source: Source<'a>,
    op: Operation,
    ts_ms: u64,
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    ids: &'a Ids,
    collection: Option<&'a str>,
    document: Option<&'a str>,
}

#[derive(Serialize)]
struct Source<'a> {
    connector: &'a str,
    name: &'a str,
    ts_ms: u64,
    snapshot: &'a str,
    db: &'a str,
    table: Option<&'a str>,
    event_id: &'a str,
    kind: &'a str,
    sequence: u64,
    document_sequence: u64,
    change_hash: &'a str,
    actor_id: &'a str,
    received_from: Option<&'a str>,
    diverged: Option<bool>,
    versions: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_time_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_time_fallback: Option<&'a str>,
}

/// The key and value of an event's record.
pub(super) struct Encoded {
    pub(super) key: String,
    pub(super) value: Bytes,
    /// Whether a tombstone follows the record.
    pub(super) is_deletion: bool,
}

/// Encodes an event with the payload `state`.
pub(super) fn encode(body: &[u8], has_schema: bool) -> serde_json::Result<Encoded> {
    let event: Event<'_> = serde_json::from_slice(body)?;
    let ids = Ids { org_id: event.org_id, app_id: event.app_id, document_id: event.document_id };
    let collection = event.collection.as_deref();
    let is_deletion = event.op == Operation::Delete;
    let [before, after] = [event.before, event.after].map(|image| Row {
        ids: &ids,
        collection,
        document: image.map(RawValue::get),
    });
    let envelope = Envelope {
        // Consumers take a deleted row's IDs from `before`, so it is present even if the content is unknown.
        before: (is_deletion || before.document.is_some()).then_some(before),
        after: (!is_deletion).then_some(after),
        source: Source {
            connector: "peat",
            name: &ids.org_id,
            ts_ms: event.observed_at,
            snapshot: if event.op == Operation::Snapshot { "true" } else { "false" },
            db: &ids.app_id,
            table: collection,
            event_id: event.event_id,
            kind: event.kind,
            sequence: event.sequence,
            document_sequence: event.document_sequence,
            change_hash: event.change_hash,
            actor_id: &event.actor_id,
            received_from: event.received_from.as_deref(),
            diverged: event.diverged,
            versions: event.versions.map(RawValue::get),
            device_time_ms: event.device_time_ms,
            device_time_fallback: event.device_time_fallback,
        },
        op: event.op,
        ts_ms: event.observed_at,
    };
    if !has_schema {
        return Ok(Encoded {
            key: serde_json::to_string(&ids)?,
            value: serde_json::to_vec(&envelope)?.into(),
            is_deletion,
        });
    }
    let key = serde_json::to_string(&WithSchema { schema: &KEY_SCHEMA, payload: &ids })?;
    let schema = if event.device_time_ms.is_some() { &TIMED_VALUE_SCHEMA } else { &VALUE_SCHEMA };
    let value = serde_json::to_vec(&WithSchema { schema, payload: envelope })?;
    Ok(Encoded { key, value: value.into(), is_deletion })
}

/// Returns the payload of a key or a value, whether or not it comes with a schema.
fn payload<T: serde::de::DeserializeOwned>(json: &[u8]) -> Option<T> {
    #[derive(Deserialize)]
    struct Wrapped<'a> {
        #[serde(borrow)]
        payload: Option<&'a RawValue>,
    }
    let inner = serde_json::from_slice::<Wrapped<'_>>(json).ok()?.payload;
    serde_json::from_slice(inner.map_or(json, |inner| inner.get().as_bytes())).ok()
}

#[derive(Deserialize)]
struct ReadEnvelope {
    after: Option<ReadRow>,
}

#[derive(Deserialize)]
struct ReadRow {
    document: Option<String>,
}

/// Returns the IDs in a key that [`encode`] wrote.
pub(super) fn decode_key(key: &[u8]) -> Option<Ids> {
    payload(key)
}

/// Returns the document in a value that [`encode`] wrote.
pub(super) fn decode_value(value: &[u8]) -> Option<StoredContent> {
    Some(payload::<ReadEnvelope>(value)?.after.map_or(StoredContent::Deleted, |row| {
        StoredContent::Document(row.document.unwrap_or_else(|| "null".to_owned()))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_keeps_its_numbers_as_written() {
        let document = r#"{"big":123456789012345678901234567890,"price":1.10}"#;
        let body = format!(
            r#"{{"org_id":"acme","app_id":"field","document_id":"a:1","collection":"a","op":"create","before":null,
            "after":{document},"change_hash":"00","actor_id":"","observed_at":1,"event_id":"01","kind":"change",
            "sequence":1,"document_sequence":1,"received_from":null,"diverged":false}}"#
        );
        let Encoded { key, value, is_deletion } = encode(body.as_bytes(), true).unwrap();
        assert_eq!(decode_key(key.as_bytes()).unwrap().document_id, "a:1");
        assert!(
            matches!(decode_value(&value), Some(StoredContent::Document(text)) if text == document)
        );
        assert!(!is_deletion);
    }
}
