//! The certified OpenID provider of `tests/fixtures/identity/provider.mjs`, started for one test.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::NOT_INSTALLED;
use super::api::Api;
use super::browser::Browser;
use super::key_servers::program;

/// The secret of the provider's client `gateway`.
pub const CLIENT_SECRET: &str = "provider-client-secret";

/// A running provider. `NAME` signs in as `NAME@example.com`; all are in the group `staff`, and `ann` is in `admins` too.
pub struct Provider {
    /// The issuer's URL, `http://127.0.0.1:port`.
    pub url: String,
    controls: Api,
    _process: Child,
}

impl Provider {
    /// Starts a provider. If it is unavailable on this machine, prints `NOT RUN` and returns `None`.
    pub async fn start() -> Option<Self> {
        let mut command = Command::new("node");
        command.arg(program("oidc-provider", "a test with an OpenID provider")?);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.kill_on_drop(true).spawn().expect(NOT_INSTALLED);
        let mut lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let url = lines.next_line().await.expect("text").expect("the provider prints its issuer");
        Some(Self { controls: Api::new(vec![url.clone()]), url, _process: process })
    }

    /// Returns the body of `POST …/idps` for this provider.
    pub fn body(&self) -> Value {
        json!({"issuer_url": self.url, "client_id": "gateway", "client_secret": CLIENT_SECRET})
    }

    /// Calls one of the control endpoints listed in the script.
    pub async fn control(&self, name: &str, body: Value) -> Value {
        self.controls.create(&format!("/test/{name}"), &body).await
    }

    /// Returns a valid token for Ann, with these claims overridden.
    pub async fn token(&self, claims: Value) -> String {
        self.token_signed_with("RS256", claims).await
    }

    /// Like [`Provider::token`], with a different algorithm.
    pub async fn token_signed_with(&self, algorithm: &str, claims: Value) -> String {
        let tokens = self.control("tokens", json!({"claims": claims, "alg": algorithm})).await;
        tokens[0].as_str().expect("a token").to_owned()
    }

    /// Approves a device code on the provider's pages, as this user.
    pub async fn approve(&self, user_code: &str, name: &str) {
        let typed = [("user_code", user_code), ("login", name)];
        let page = Browser::new().visit(&format!("{}/device", self.url), &typed).await;
        assert!(page.body.contains("Approved"), "{page:?}");
    }
}
