//! Rules that every feature must obey, tried on features in combination (ADR 0070).

mod approvals;
mod audit_names;
#[cfg(feature = "webhook")]
mod effects;
mod responses;
mod revocations;
mod shared_folder;
mod updates;

use serde_json::{Value, json};

use crate::support::cluster::ADMIN_TOKEN;
use crate::support::site::Site;

const FIELD: &str = "/orgs/acme/formations/field";
/// The bytes 0 to 31.
const APPLICATION_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// Starts a site whose destinations may be on this machine.
async fn site() -> Site {
    Site::start(1, vec![("PEAT_OUTBOUND_ALLOW", "127.0.0.1".to_owned())]).await
}

/// Sends a request such as `GET /orgs`, and returns the result or the problem. A null body is omitted.
async fn call(site: &Site, token: &str, request: &str, body: Value) -> Value {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let api = site.cluster.any();
    let bearer = format!("Bearer {token}");
    let body = Some(&body).filter(|body| !body.is_null());
    let headers = [("authorization", bearer.as_str())];
    let response = api.send(method.parse().expect("a method"), path, body, &headers).await;
    serde_json::from_str(&response.expect("a response").body).unwrap_or_default()
}

/// Sends a request that must succeed, with the admin token.
async fn ok(site: &Site, request: &str, body: Value) -> Value {
    let response = call(site, ADMIN_TOKEN, request, body).await;
    assert!(response["code"].is_null(), "{request}: {response}");
    response
}

/// Creates an API token in `acme` that is named after its role, and returns the secret.
async fn token(site: &Site, role: &str) -> String {
    let body = json!({ "name": role, "role": role, "org_id": "acme" });
    text(&ok(site, "POST /access/tokens", body).await["secret"])
}

/// Creates a sink, and returns its path.
fn sink(site: &Site, options: &str) -> String {
    format!("/orgs/acme/sinks/{}", text(&site.json(&format!("sink create {options}"))["sink_id"]))
}

#[track_caller]
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}
