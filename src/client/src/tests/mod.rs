//! The operations against the OpenAPI document. `sending` tests the client against scripted servers.

mod sending;

use std::collections::BTreeSet;

use serde_json::Value;

use crate::requests;

/// An entry of the table in [`requests`].
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) ids: &'static [&'static str],
    pub(crate) method: &'static str,
    pub(crate) path: &'static str,
    pub(crate) body: &'static str,
    pub(crate) response: &'static str,
}

/// The operations that only browsers, identity providers and Prometheus call.
const OMITTED: &[&str] = &[
    "back_channel_logout",
    "begin_sign_in",
    "get_tile_archive",
    "metrics",
    "saml_request_form",
    "service_provider_certificate",
    "service_provider_metadata",
    "take_posted_answer",
    "take_redirected_answer",
];

/// Returns the Rust type for a schema.
fn rust_type(schema: &Value) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        return reference.trim_start_matches("#/components/schemas/").to_owned();
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        return choices.iter().filter(|choice| choice["type"] != "null").map(rust_type).collect();
    }
    match (schema.get("items"), schema.get("additionalProperties")) {
        (Some(item), _) => format!("Vec<{}>", rust_type(item)),
        (None, Some(_)) => "BTreeMap<String, u64>".to_owned(),
        (None, None) => "Value".to_owned(),
    }
}

fn response_type(responses: &Value) -> String {
    let content = ["200", "201", "202"].iter().find_map(|status| responses[status].get("content"));
    let media_types = ["application/json", "application/schema+json"];
    match content.map(|content| media_types.iter().find_map(|name| content.get(name))) {
        None => "()".to_owned(),
        Some(None) => "Stream".to_owned(),
        Some(Some(json)) if responses.get("204").is_some() => {
            format!("Option<{}>", rust_type(&json["schema"]))
        }
        Some(Some(json)) => rust_type(&json["schema"]),
    }
}

#[test]
fn every_operation_of_the_openapi_document_has_a_function_with_its_types() {
    let document = include_str!("../../../../docs/reference/openapi.json");
    let document: Value = serde_json::from_str(document).unwrap();
    let mut documented = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let name = operation["operationId"].as_str().unwrap();
            if OMITTED.contains(&name) {
                continue;
            }
            let ids: Vec<_> =
                path.split('/').filter_map(|id| id.strip_prefix('{')?.strip_suffix('}')).collect();
            let bodies = operation["requestBody"]["content"].as_object().into_iter().flatten();
            // A file is added with `Request::file`.
            let bodies = bodies.filter(|(media_type, _)| *media_type != "application/octet-stream");
            let body: String = bodies.map(|(_, body)| rust_type(&body["schema"])).collect();
            let body = match body.as_str() {
                "FormationBody" | "FormationPatch" => "FormationSpec",
                "SinkBody" | "SinkPatch" => "SinkSpec",
                other => other,
            };
            let method = method.to_uppercase();
            let response = response_type(&operation["responses"]);
            documented.insert(format!("{name}{ids:?} {method} {path} {body} => {response}"));
        }
    }
    let describe = |Operation { name, ids, method, path, body, response }: &Operation| {
        format!("{name}{ids:?} {method} {path} {body} => {response}")
    };
    let declared: BTreeSet<_> = requests::ALL.iter().map(describe).collect();
    let differences: Vec<_> = documented.symmetric_difference(&declared).collect();
    assert!(differences.is_empty(), "{differences:#?}");
}
