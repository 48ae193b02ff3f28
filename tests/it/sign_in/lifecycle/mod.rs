//! Access ends when its basis ends: revalidation, offboarding and SCIM.

mod certificates;
mod offboarding;
mod restore;
mod revalidation;
mod scim;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, TIMEOUT, assert_response};
use crate::support::api::{Api, ApiResponse};
use crate::support::browser::Browser;
use crate::support::cli::{CommandOutput, finish};
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::wait_for;

/// Sends a request such as `GET /session` with a bearer token. A null body is omitted.
pub(super) async fn call(api: &Api, token: &str, request: &str, body: Value) -> ApiResponse {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let method = method.parse().expect("a method");
    let bearer = format!("Bearer {token}");
    let body = Some(&body).filter(|body| !body.is_null());
    api.send(method, path, body, &[("authorization", &bearer)]).await.expect("a response")
}

pub(super) async fn whoami(api: &Api, token: &str) -> ApiResponse {
    call(api, token, "GET /session", Value::Null).await
}

async fn wait_for_caller(api: &Api, token: &str, status: u16, words: &str) {
    wait_for(&format!("{status} with {words:?}"), TIMEOUT, || async {
        let response = whoami(api, token).await;
        let is_expected = response.status == status && response.body.contains(words);
        if is_expected { Ok(()) } else { Err(response) }
    })
    .await;
}

/// Signs in as `login` does, and returns the gateway's last response.
pub(super) async fn login(api: &Api, provider: &str, typed: &[(&str, &str)]) -> ApiResponse {
    let begun = api.create(&format!("/session/login/{provider}"), &json!({"port": 9})).await;
    let callback = Browser::new().until_callback(&text(&begun["url"]), typed).await;
    let body = json!({"ticket": begun["ticket"], "answer": callback.url.query()});
    let path = format!("/session/token/{provider}");
    api.send(Method::POST, &path, Some(&body), &[]).await.expect("a response")
}

/// Returns a field of a successful response.
#[track_caller]
pub(super) fn field(response: &ApiResponse, name: &str) -> String {
    assert!(response.status < 300, "{response:?}");
    text(&response.json()[name])
}

#[track_caller]
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}

async fn new_token(api: &Api, creator: &str, name: &str) -> ApiResponse {
    let body = json!({"name": name, "role": "org-admin", "org_id": "acme"});
    call(api, creator, "POST /access/tokens", body).await
}

impl Fixture {
    /// Adds the provider `acme:corp`, whose group `admins` administers `acme`.
    async fn add_corp(&self) {
        let mut provider = self.provider.body();
        provider["idp_id"] = "corp".into();
        self.cluster.any().create("/orgs/acme/idps", &provider).await;
        self.cli("role grant org-admin admins --group --provider acme:corp --org acme").json();
    }

    async fn try_corp(&self, name: &str) -> ApiResponse {
        login(&self.cluster.api(0), "acme:corp", &[("login", name)]).await
    }

    /// Returns the token of a new session.
    async fn corp_session(&self, name: &str) -> String {
        field(&self.try_corp(name).await, "token")
    }

    async fn corp_access_token(&self, token: &str) -> ApiResponse {
        self.get_with(token, "/session", Some("acme:corp")).await
    }

    fn cli(&self, line: &str) -> CommandOutput {
        let mut command = command();
        command.args(line.split(' ')).args(["-o", "json"]).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        command.env("PEAT_URL", self.cluster.nodes[0].url());
        finish(command)
    }

    async fn assert_audited(&self, action: &str, words: &str) {
        let path = format!("/orgs/acme/audit?action={action}&limit=1000");
        assert_response(&self.cluster.any().get(&path).await.expect("a response"), 200, words);
    }
}
