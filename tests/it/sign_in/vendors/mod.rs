//! Entra ID, AD FS, Okta, Dex and UDS Core, against the mocks in `tests/fixtures/identity/vendors.mjs`.

mod groups;
mod hardening;
mod tokens;

use std::process::Stdio;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::assert_response;
use super::command_line::user_command;
use crate::support::api::{Api, ApiResponse};
use crate::support::browser::{Browser, Step};
use crate::support::cli::{CommandOutput, finish};
use crate::support::cluster::Cluster;
use crate::support::provider::CLIENT_SECRET;
use crate::support::{self, not_run, root};

/// Each mock's name, which is also the ID of its provider in `acme`, and the path of its issuer.
const VENDORS: [(&str, &str); 5] = [
    ("entra", "/tenant-1/v2.0"),
    ("adfs", "/adfs"),
    ("okta", "/okta"),
    ("dex", "/dex"),
    ("uds", "/realms/uds"),
];

struct Site {
    cluster: Cluster,
    api: Api,
    mocks: Api,
}

#[test]
fn providers_work_as_their_documentation_describes() {
    support::runtime().block_on(async {
        let mut node = tokio::process::Command::new("node");
        node.arg(root().join("tests/fixtures/identity/vendors.mjs"));
        node.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let Ok(mut node) = node.spawn() else {
            return not_run("a test with mocks of providers", "install Node.js 26 or later");
        };
        let mut lines = BufReader::new(node.stdout.take().expect("a pipe")).lines();
        let base = lines.next_line().await.expect("text").expect("the mocks print their URL");
        let site = Site::open(&base).await;
        site.a_person_has_one_name_and_subject_in_every_flow().await;
        site.tokens_for_others_are_rejected().await;
        site.only_groups_with_roles_are_kept_of_many().await;
        site.withheld_groups_never_drop_roles_silently().await;
        site.unknown_claims_never_pass_a_rule().await;
        site.the_check_warns_about_later_failures().await;
        site.required_authentication_applies_to_every_flow().await;
        site.the_client_authenticates_with_a_private_key().await;
        site.signing_out_continues_at_the_provider().await;
    });
}

impl Site {
    async fn open(base: &str) -> Self {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        for (id, path) in VENDORS {
            let provider = json!({
                "idp_id": id, "issuer_url": format!("{base}{path}"),
                "client_id": "gateway", "client_secret": CLIENT_SECRET, "used_for": ["people", "devices"],
            });
            api.create("/orgs/acme/idps", &provider).await;
        }
        Self { cluster, api, mocks: Api::new(vec![base.to_owned()]) }
    }

    /// Calls one of the control endpoints listed in the script.
    async fn control(&self, name: &str, body: Value) -> Value {
        self.mocks.create(&format!("/test/{name}"), &body).await
    }

    /// Makes Ann the person at all providers, with these claims in addition.
    async fn ann(&self, more: Value) {
        let mut ann = json!({"sub": "u1", "email": "ann@example.com", "email_verified": true});
        ann.as_object_mut().expect("claims").extend(more.as_object().expect("claims").clone());
        self.control("person", ann).await;
    }

    async fn token(&self, request: Value) -> String {
        self.control("token", request).await.as_str().expect("a token").to_owned()
    }

    async fn send(&self, method: Method, path: &str, body: Value) -> ApiResponse {
        self.api.send(method, path, Some(&body), &[]).await.expect("a response")
    }

    async fn update(&self, vendor: &str, changes: Value) {
        self.api.patch(&format!("/orgs/acme/idps/{vendor}"), &changes).await;
    }

    async fn grant_viewer(&self, vendor: &str, kind: &str, name: &str) {
        let subject = json!({"provider": format!("acme:{vendor}"), "kind": kind, "name": name});
        let binding = json!({"role": "org-viewer", "org_id": "acme", "subject": subject});
        self.api.create("/access/bindings", &binding).await;
    }

    async fn get_with(&self, token: &str, path: &str, vendor: Option<&str>) -> ApiResponse {
        let bearer = format!("Bearer {token}");
        let provider = vendor.map(|id| format!("acme:{id}"));
        let mut headers = vec![("authorization", bearer.as_str())];
        headers.extend(provider.as_deref().map(|provider| ("x-peat-provider", provider)));
        self.api.send(Method::GET, path, None, &headers).await.expect("a response")
    }

    /// Signs in with a browser. Returns `GET /session`, or the rejection.
    async fn by_browser(&self, vendor: &str) -> (Browser, ApiResponse) {
        let mut browser = Browser::new();
        let url = self.cluster.nodes[0].url();
        let mut response = browser.visit(&format!("{url}/session/login/acme:{vendor}"), &[]).await;
        if response.status == 303 {
            response = browser.send(&Step::get(&format!("{url}/session"))).await;
        }
        (browser, response)
    }

    /// Signs in with a device code. Returns `GET /session`, or the rejection.
    async fn by_device_code(&self, vendor: &str) -> ApiResponse {
        let code = self.api.create(&format!("/session/device/acme:{vendor}"), &json!({})).await;
        let poll = json!({"device_code": code["device_code"]});
        let response =
            self.send(Method::POST, &format!("/session/token/acme:{vendor}"), poll).await;
        match response.json()["token"].as_str() {
            Some(token) => self.get_with(token, "/session", None).await,
            None => response,
        }
    }

    async fn by_access_token(&self, vendor: &str) -> ApiResponse {
        self.get_with(&self.token(json!({"vendor": vendor})).await, "/session", Some(vendor)).await
    }

    /// Asserts the result of a browser sign-in, a device code and an access token.
    async fn assert_every_flow(&self, vendor: &str, status: u16, words: &str) {
        assert_response(&self.by_browser(vendor).await.1, status, words);
        assert_response(&self.by_device_code(vendor).await, status, words);
        assert_response(&self.by_access_token(vendor).await, status, words);
    }

    /// Runs a command as the administrator, with a table as output.
    fn administer(&self, line: &str) -> CommandOutput {
        let line = format!("{line} --org acme --url {}", self.cluster.nodes[0].url());
        support::cli::run(&line.split(' ').collect::<Vec<_>>())
    }

    /// Runs a command as a user who has no token.
    fn run(&self, line: &str) -> CommandOutput {
        finish(user_command(&self.cluster, line))
    }
}
