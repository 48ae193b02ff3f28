//! Roles, API tokens, sessions and approvals, against real nodes.

#[cfg(any(feature = "full", feature = "fips"))]
mod cluster_settings;
mod credentials;
mod denials;
mod guards;
mod outbound;
mod people;
mod routes;
mod tenant;

use serde_json::{Value, json};

use crate::support::api::{Api, ApiResponse};

/// Sends a request such as `GET /orgs` with exactly these headers. Doesn't wait for an event stream's body.
async fn send(url: &str, request: &str, headers: &[(&str, &str)], body: &str) -> ApiResponse {
    thread_local! {
        static CLIENT: reqwest::Client = reqwest::Client::builder().no_proxy().build().expect("a client");
    }
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let mut request = CLIENT
        .with(|client| client.request(method.parse().expect("a method"), format!("{url}{path}")));
    for (name, value) in [("content-type", "application/json")].iter().chain(headers) {
        request = request.header(*name, *value);
    }
    let response = request.body(body.to_owned()).send().await.expect("a response");
    let status = response.status().as_u16();
    let headers = response.headers().clone();
    let is_live = headers.get("content-type").is_some_and(|kind| kind == "text/event-stream");
    let body = if is_live { String::new() } else { response.text().await.expect("a response") };
    ApiResponse { status, headers, body }
}

/// Sends a request with a bearer token.
async fn call(url: &str, token: &str, request: &str, body: &str) -> ApiResponse {
    send(url, request, &[("authorization", &format!("Bearer {token}"))], body).await
}

/// Creates an API token named after its role and formation, and returns the secret.
async fn token(admin: &Api, role: &str, org: Option<&str>, app: Option<&str>) -> String {
    let name = format!("{role}{}", app.unwrap_or_default());
    let body = json!({ "name": name, "role": role, "org_id": org, "app_id": app });
    text(&admin.create("/access/tokens", &body).await["secret"])
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}

#[test]
fn page_on_access_runs_as_written() {
    crate::support::runbook::run_page_in("access.md", tempfile::tempdir().unwrap().path(), &[]);
}
