//! The OpenAPI 3.1 document: each route's own description, plus the parameters and errors that
//! all routes share.

use std::sync::LazyLock;

use peat_gateway_api_types::{ChangedPath, Problem, RequiredApproval, WatchHello};
use peat_gateway_identity::{certificate, oidc, saml};
use serde_json::{Map, Value, json};
use utoipa::OpenApi;
use utoipa::openapi::OpenApi as Document;

use super::auth::is_public;
use super::problem;

/// The parts of the document other than the routes.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "peat-gateway",
        description = "Control plane for Peat meshes. Any node can serve requests. Reads are \
                       linearizable unless a stale read is requested.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(oidc::Settings, saml::Settings, certificate::Settings, Problem, RequiredApproval, WatchHello, ChangedPath)),
    tags(
        (name = "health", description = "Endpoints for health probes and metrics scrapers"),
        (name = "cluster", description = "Nodes and settings"),
        (name = "access", description = "Sessions, roles, API tokens and approvals"),
        (name = "overview", description = "Search and live views across everything the caller can read"),
        (name = "providers", description = "Identity providers, and signing in through them"),
        (name = "organizations", description = "Tenants"),
        (name = "formations", description = "Meshes, one per formation"),
        (name = "enrollment", description = "Requests from devices to join a formation"),
        (name = "certificates", description = "Device certificates and revocations"),
        (name = "tokens", description = "Enrollment tokens"),
        (name = "rules", description = "Admission rules for devices"),
        (name = "documents", description = "Documents shared within a mesh"),
        (name = "sinks", description = "Destinations for events"),
        (name = "notifiers", description = "Open problems, and the webhooks that are told about them"),
        (name = "ingress", description = "Commands that arrive over NATS"),
        (name = "jobs", description = "Long-running operations and their progress"),
        (name = "journal", description = "The ordered log of events"),
        (name = "audit", description = "Hash-chained audit logs"),
    ),
)]
struct Base;

/// The document without routes.
pub(super) fn base() -> Document {
    Base::openapi()
}

/// The description of each `{name}` path parameter.
const PATH_PARAMETERS: &[(&str, &str)] = &[
    ("org_id", "The organization ID"),
    ("app_id", "The formation ID"),
    ("binding_id", "The role binding ID"),
    ("api_token_id", "The API token ID (not the secret)"),
    ("session_id", "The session ID (not the cookie)"),
    ("approval_id", "The approval request ID"),
    ("crl_id", "The ID of an imported CRL"),
    ("idp_id", "The identity provider ID"),
    ("provider", "The identity provider: ORG:ID, or ID for a platform provider"),
    ("sink_id", "The sink ID"),
    ("name", "The schema's file name, such as `state-event.json`"),
    ("sequence", "The event's sequence number in the organization's journal"),
    ("number", "The entry's position in its audit chain"),
    ("job_id", "The job ID, such as `acme.8412`"),
    ("document_id", "The document's key, percent-encoded"),
    ("device", "The device's node ID or endpoint ID"),
    ("notifier", "The notifier's name"),
    ("rule_id", "The admission rule ID"),
    ("token_id", "The token ID (not the secret)"),
    ("public_key", "The device's Ed25519 public key: 64 hexadecimal digits"),
];

/// Returns the served document. The first call renders it, because most nodes never serve it.
pub(super) fn text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| render(&super::routes().into_openapi()));
    &TEXT
}

/// Returns the document as JSON text, with the elements that all routes share added.
pub(super) fn render(document: &Document) -> String {
    let mut value = serde_json::to_value(document).expect("the document has only string keys");
    value["components"]["securitySchemes"] = json!({
        "bearer": { "type": "http", "scheme": "bearer", "description": "An API token, an identity provider's access token, or the admin token" }
    });
    let paths = value["paths"].as_object_mut().map(std::mem::take).unwrap_or_default();
    let completed = paths.into_iter().map(|(path, mut item)| {
        for (method, operation) in item.as_object_mut().into_iter().flatten() {
            if let Some(operation) = operation.as_object_mut() {
                complete(&path, method, operation);
            }
        }
        (path, item)
    });
    value["paths"] = Value::Object(completed.collect());
    let mut text = serde_json::to_string_pretty(&value).expect("a JSON value is serializable");
    text.push('\n');
    text
}

/// Adds the common parameters, headers, security requirements and error responses.
fn complete(path: &str, method: &str, operation: &mut Map<String, Value>) {
    let public = is_public(path);
    let mut parameters: Vec<Value> = PATH_PARAMETERS
        .iter()
        .filter(|(name, _)| path.contains(&format!("{{{name}}}")))
        .map(|(name, text)| parameter("path", name, text, json!({ "type": "string" })))
        .collect();
    if let Some(Value::Array(mut own)) = operation.remove("parameters") {
        for parameter in &mut own {
            // A parameter with a default is optional.
            if parameter["schema"].get("default").is_some() {
                parameter["required"] = false.into();
            }
        }
        parameters.extend(own);
    }
    let number = || json!({ "type": "integer", "format": "int64", "minimum": 0 });
    let content = operation.get("responses").map(|responses| &responses["200"]["content"]);
    if content.is_some_and(|content| content["text/event-stream"].is_object()) {
        let text = "The ID of the last message received; the stream resumes after it";
        parameters.push(parameter("header", "Last-Event-ID", text, number()));
    }
    let reads = method == "get";
    if !public && path != "/openapi.json" {
        let min_index =
            "Minimum log index that the response must reflect, from an earlier x-peat-index header";
        parameters.push(parameter("query", "min_index", min_index, number()));
        parameters.push(parameter("header", "x-peat-min-index", min_index, number()));
        if reads {
            let kinds = json!({ "type": "string", "enum": ["linearizable", "stale"] });
            let text = "stale reads this node's local state without contacting the leader";
            parameters.push(parameter("query", "consistency", text, kinds));
            let text = "For stale reads: fail unless the response includes all writes older than this many ms";
            parameters.push(parameter("query", "max_staleness_ms", text, number()));
            let text =
                "Entity tags that the client has cached; returns 304 if one is still current";
            parameters.push(parameter(
                "header",
                "If-None-Match",
                text,
                json!({ "type": "string" }),
            ));
        } else {
            let text =
                "Identifies retries of the same request: 1 to 255 printable ASCII characters";
            let key = json!({ "type": "string", "minLength": 1, "maxLength": 255 });
            parameters.push(parameter("header", "Idempotency-Key", text, key));
            let text = "The reason to record in the audit log: percent-encoded UTF-8";
            parameters.push(parameter(
                "header",
                "x-peat-reason",
                text,
                json!({ "type": "string" }),
            ));
            if method == "delete" || path.matches('{').count() > usize::from(method == "post") {
                let text = "Applies the request only if the current entity tag matches";
                let tag = json!({ "type": "string" });
                parameters.push(parameter("header", "If-Match", text, tag));
            }
        }
    }
    if !public {
        operation.insert("security".to_owned(), json!([{ "bearer": [] }]));
    }
    let is_paged = parameters.iter().any(|parameter| parameter["name"] == "limit");
    let is_counted = parameters.iter().any(|parameter| parameter["name"] == "total");
    if !parameters.is_empty() {
        operation.insert("parameters".to_owned(), parameters.into());
    }
    if let Some(responses) = operation.get_mut("responses").and_then(Value::as_object_mut) {
        for (status, response) in responses.iter_mut() {
            if response["description"].as_str().unwrap_or_default().is_empty() {
                response["description"] = meaning(status).into();
            }
            response["headers"] = headers(status, is_paged, is_counted);
        }
        if reads
            && responses
                .get("200")
                .is_some_and(|done| done["content"]["application/json"].is_object())
        {
            let unchanged = json!({ "description": "Not modified: If-None-Match matches the current entity tag" });
            responses.insert("304".to_owned(), unchanged);
        }
        let content = json!({ "schema": { "$ref": "#/components/schemas/Problem" } });
        responses.insert(
            "default".to_owned(),
            json!({
                "description": "Error",
                "headers": headers("default", false, false),
                "content": { problem::CONTENT_TYPE: content },
            }),
        );
    }
}

/// Returns the default description of a status, for routes that don't provide one.
fn meaning(status: &str) -> &'static str {
    match status {
        "201" => "Created; the Location header contains the path of the resource",
        "202" => "Accepted; pending operator approval",
        "204" => "Success; no content",
        _ => "Success",
    }
}

fn parameter(location: &str, name: &str, text: &str, schema: Value) -> Value {
    json!({
        "name": name,
        "in": location,
        "required": location == "path",
        "description": text,
        "schema": schema,
    })
}

/// Describes the headers of a response with this status.
fn headers(status: &str, is_paged: bool, is_counted: bool) -> Value {
    let has_object = matches!(status, "200" | "201");
    let all = [
        ("x-request-id", true, "string", "Identifies the request in logs and the audit log"),
        ("x-peat-index", true, "integer", "The log index that the response reflects"),
        ("ETag", has_object, "string", "The revision, or a weak tag of the content"),
        ("Link", is_paged, "string", "The next page, if there is one"),
        ("x-peat-total", is_counted, "integer", "The number of items on all pages, if requested"),
        ("Location", status == "201", "string", "The path of the created resource"),
        ("Retry-After", status == "default", "integer", "Seconds to wait before retrying"),
    ];
    let sent = all.into_iter().filter(|(_, is_sent, ..)| *is_sent);
    sent.map(|(name, _, kind, text)| {
        (name, json!({ "description": text, "schema": { "type": kind } }))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_a_struct_variant_have_a_named_schema() {
        let document: Value = serde_json::from_str(text()).unwrap();
        let schemas = &document["components"]["schemas"];
        // openapi-python-client drops a variant whose fields are inline.
        for (owner, schema) in schemas.as_object().unwrap() {
            let variants = schema["oneOf"].as_array().into_iter().flatten();
            let mut payloads = variants.filter_map(|one| one["properties"].as_object()).flatten();
            assert!(payloads.all(|(_, payload)| payload["properties"].is_null()), "{owner}");
        }
        for owner in ["AuditDecision", "ImportedDecision"] {
            let name = format!("{owner}Denied");
            let reference = &schemas[owner]["oneOf"][1]["properties"]["Denied"]["$ref"];
            assert_eq!(*reference, format!("#/components/schemas/{name}"));
            assert_eq!(schemas[name]["required"], json!(["reason"]));
        }
    }
}
