//! The settings that a sink runs with. The API returns only those that were specified.

use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::{FileSink, SinkType, SinkView};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::fields::field;

/// Prepares a sink for a table: adds its destination's `settings`, and replaces omitted values with their defaults.
pub(super) fn fill_in(sink: &mut Value) {
    fill_in_name(sink);
    let given = field!(SinkView: sink_type).json(sink);
    // A newer gateway's settings are shown as they are.
    let effective = SinkType::deserialize(given).map_or_else(|_| given.clone(), with_defaults);
    sink["settings"] =
        effective.as_object().and_then(|kinds| kinds.values().next()).cloned().into();
    name_bucket(sink);
    let has = |pointer: &str| sink.pointer(pointer).is_some();
    let writes_objects = has("/options/s3") || has("/options/file/partitioned");
    let replaced = [
        ("compression", has("/options/kafka/zstd")),
        ("rotate_bytes", writes_objects && !has("/sink_type/File/rotate_bytes")),
    ];
    if let Some(settings) = sink["settings"].as_object_mut() {
        settings.retain(|name, _| !replaced.contains(&(name, true)));
    }
    let attempts_max = field!(SinkView: attempts_max);
    if attempts_max.decode(sink).flatten().unwrap_or(0) == 0 {
        sink[attempts_max.name()] = "16, if other events are delivered".into();
    }
}

/// Gives an unnamed sink its derived name, for a table.
pub(super) fn fill_in_name(sink: &mut Value) {
    let name = field!(SinkView: name);
    let id = field!(SinkView: sink_id).decode(sink).unwrap_or_default();
    let shown = sink_name(name.json(sink).as_str(), &id);
    sink[name.name()] = shown.into();
}

/// Shows a sink with a bucket as one. The API's `sink_type` calls it a file sink.
pub(super) fn name_bucket(sink: &mut Value) {
    let text = |pointer| sink.pointer(pointer).and_then(Value::as_str);
    if let Some((bucket, folder)) = text("/options/s3/url").zip(text("/sink_type/File/name")) {
        sink[field!(SinkView: sink_type).name()] = format!("s3 {bucket} {folder}").into();
    }
}

fn with_defaults(mut sink_type: SinkType) -> Value {
    match &mut sink_type {
        SinkType::File(file) => {
            file.rotate_bytes.get_or_insert(FileSink::DEFAULT_ROTATE_BYTES);
        }
        SinkType::Webhook(webhook) => {
            webhook.format.get_or_insert_default();
            webhook.requests_max = Some(webhook.effective_requests_max());
        }
        SinkType::Kafka(kafka) => {
            kafka.compression.get_or_insert_default();
            kafka.envelope.get_or_insert_default();
        }
        SinkType::Nats(_) | SinkType::Redis(_) | SinkType::Postgres(_) | SinkType::Mqtt(_) => {}
    }
    json!(sink_type)
}
