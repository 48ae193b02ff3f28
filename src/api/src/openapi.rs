//! The OpenAPI 3.1 document: each route's own description, plus the parameters and failures that
//! all routes share.

use peat_gateway_control::watch::ChangedPath;
use peat_gateway_identity::{certificate, oidc, saml};
use peat_gateway_state::record::Role;
use serde_json::{Map, Value, json};
use utoipa::OpenApi;
use utoipa::openapi::OpenApi as Document;

use super::audit::action_names;
use super::auth::is_for_anybody;
use super::problem;
use crate::shapes::problem::Problem;
use crate::shapes::watch::WatchHello;

/// What stands in the document besides the routes.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "peat-gateway",
        description = "The office of peer-to-peer Peat meshes. Any node answers; reads are \
                       linearizable unless a stale one is asked for.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(oidc::Settings, saml::Settings, certificate::Settings, Problem, WatchHello, ChangedPath)),
    tags(
        (name = "health", description = "What probes and scrapers ask of a node"),
        (name = "cluster", description = "Nodes and settings"),
        (name = "access", description = "Sessions, roles, API tokens and approvals"),
        (name = "overview", description = "Search and live views over all that the caller may read"),
        (name = "providers", description = "Identity providers, and signing in through them"),
        (name = "organizations", description = "Tenants"),
        (name = "formations", description = "Meshes, one per formation"),
        (name = "documents", description = "What meshes share"),
        (name = "sinks", description = "Where events go"),
        (name = "jobs", description = "Long work and its progress"),
        (name = "journal", description = "Events in sequence"),
        (name = "audit", description = "Who did what, in hash chains"),
    ),
)]
struct Base;

/// The document without routes.
pub(super) fn base() -> Document {
    Base::openapi()
}

/// What each `{name}` in a path is.
const PATH_PARAMETERS: &[(&str, &str)] = &[
    ("org_id", "The organisation"),
    ("app_id", "The formation"),
    ("binding_id", "The role binding"),
    ("api_token_id", "The API token's id; not its secret"),
    ("session_id", "The session's id; not its cookie"),
    ("approval_id", "The request for approval"),
    ("idp_id", "The identity provider's id"),
    ("provider", "The identity provider: ORG:ID, or ID for the platform's"),
    ("sink_id", "The sink"),
    ("sequence", "The event's place in the organisation's journal"),
    ("number", "The entry's position in its audit chain"),
    ("job_id", "The job: `acme.8412`"),
    ("document_id", "The document's key, percent-encoded"),
    ("rule_id", "The admission rule's id"),
    ("token_id", "The token's id; not its secret"),
    ("public_key", "The device's Ed25519 key: 64 hexadecimal digits"),
];

/// Returns the document as JSON text, completed by what all routes have in common.
pub(super) fn render(document: &Document) -> String {
    let mut value = serde_json::to_value(document).expect("the document is JSON under text keys");
    value["components"]["securitySchemes"] = json!({
        "bearer": { "type": "http", "scheme": "bearer", "description": "An API token, a provider's access token, or the administrator's token" }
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
    list_known_words(&mut value["components"]["schemas"]);
    let mut text = serde_json::to_string_pretty(&value).expect("a value is JSON");
    text.push('\n');
    text
}

/// Lists the actions and roles that this build knows. Other words stay valid: later builds add some.
fn list_known_words(schemas: &mut Value) {
    let roles: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
    let fields: [(&str, Value, &[&str]); 2] = [
        ("action", json!(action_names()), &["AuditActionView", "AuditEntryView"]),
        ("role", json!(roles), &["AccessRoleView", "ApiTokenBody", "BindingBody", "GrantView"]),
    ];
    for (field, words, owners) in fields {
        for owner in owners {
            schemas[*owner]["properties"][field]["anyOf"] =
                json!([{ "enum": words }, { "type": "string" }]);
        }
    }
}

/// Adds parameters, headers, security and failures.
fn complete(path: &str, method: &str, operation: &mut Map<String, Value>) {
    let public = is_for_anybody(path);
    let mut parameters: Vec<Value> = PATH_PARAMETERS
        .iter()
        .filter(|(name, _)| path.contains(&format!("{{{name}}}")))
        .map(|(name, text)| parameter("path", name, text, json!({ "type": "string" })))
        .collect();
    if let Some(Value::Array(mut own)) = operation.remove("parameters") {
        for parameter in &mut own {
            // What has a default may be left out.
            if parameter["schema"].get("default").is_some() {
                parameter["required"] = false.into();
            }
        }
        parameters.extend(own);
    }
    let number = || json!({ "type": "integer", "format": "int64", "minimum": 0 });
    let reads = method == "get";
    if !public && path != "/openapi.json" {
        let min_index = "Answer only from this log index on: a header x-peat-index seen before";
        parameters.push(parameter("query", "min_index", min_index, number()));
        parameters.push(parameter("header", "x-peat-min-index", min_index, number()));
        if reads {
            let kinds = json!({ "type": "string", "enum": ["linearizable", "stale"] });
            let text = "stale reads what this node has, without asking the leader";
            parameters.push(parameter("query", "consistency", text, kinds));
            let text = "With stale: contain all that was done this long ago, or refuse";
            parameters.push(parameter("query", "max_staleness_ms", text, number()));
            let text = "Entity tags that the client has: 304 where one is still current";
            parameters.push(parameter(
                "header",
                "If-None-Match",
                text,
                json!({ "type": "string" }),
            ));
        } else {
            let text = "Makes a retry the same request: 1 to 255 printable ASCII characters";
            let key = json!({ "type": "string", "minLength": 1, "maxLength": 255 });
            parameters.push(parameter("header", "Idempotency-Key", text, key));
            let text = "Why, for the audit log: percent-encoded UTF-8";
            parameters.push(parameter(
                "header",
                "x-peat-reason",
                text,
                json!({ "type": "string" }),
            ));
            if method == "delete" || path.matches('{').count() > usize::from(method == "post") {
                let text = "Do it only to the version with this entity tag";
                let tag = json!({ "type": "string" });
                parameters.push(parameter("header", "If-Match", text, tag));
            }
        }
        operation.insert("security".to_owned(), json!([{ "bearer": [] }]));
    }
    let is_paged = parameters.iter().any(|parameter| parameter["name"] == "limit");
    if !parameters.is_empty() {
        operation.insert("parameters".to_owned(), parameters.into());
    }
    if let Some(responses) = operation.get_mut("responses").and_then(Value::as_object_mut) {
        for (status, response) in responses.iter_mut() {
            if response["description"].as_str().unwrap_or_default().is_empty() {
                response["description"] = meaning(status).into();
            }
            response["headers"] = headers(status, is_paged);
        }
        if reads
            && responses
                .get("200")
                .is_some_and(|done| done["content"]["application/json"].is_object())
        {
            let unchanged = json!({ "description": "If-None-Match names the current entity tag" });
            responses.insert("304".to_owned(), unchanged);
        }
        let content = json!({ "schema": { "$ref": "#/components/schemas/Problem" } });
        responses.insert(
            "default".to_owned(),
            json!({
                "description": "What went wrong",
                "headers": headers("default", false),
                "content": { problem::CONTENT_TYPE: content },
            }),
        );
    }
}

/// What a status means where the route doesn't say more.
fn meaning(status: &str) -> &'static str {
    match status {
        "201" => "It is created; the header Location says where",
        "202" => "It is noted, and waits for an operator",
        "204" => "Done; there is nothing to show",
        _ => "Done",
    }
}

fn parameter(place: &str, name: &str, text: &str, schema: Value) -> Value {
    json!({
        "name": name,
        "in": place,
        "required": place == "path",
        "description": text,
        "schema": schema,
    })
}

/// Describes the headers of an answer with this status.
fn headers(status: &str, is_paged: bool) -> Value {
    let has_object = matches!(status, "200" | "201");
    let all = [
        ("x-request-id", true, "string", "Names the request in logs and the audit log"),
        ("x-peat-index", true, "integer", "The log index that the answer reflects"),
        ("ETag", has_object, "string", "The revision, or a weak tag of the content"),
        ("Link", is_paged, "string", "The next page, where there is one"),
        ("Location", status == "201", "string", "The path of what was created"),
        ("Retry-After", status == "default", "integer", "Seconds until another try may succeed"),
    ];
    let sent = all.into_iter().filter(|(_, is_sent, ..)| *is_sent);
    sent.map(|(name, _, kind, text)| {
        (name, json!({ "description": text, "schema": { "type": kind } }))
    })
    .collect()
}
