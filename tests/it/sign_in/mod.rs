//! Users sign in through identity providers, with real nodes, a certified OpenID provider and Keycloak.

mod browsers;
mod card_crls;
mod card_issuer;
mod card_proxy;
mod cards;
mod command_line;
mod controls;
mod dex;
mod first_provider;
#[cfg(feature = "saml-protocol")]
mod keycloak;
mod lifecycle;
mod private_ca;
mod providers;
#[cfg(feature = "saml-protocol")]
mod saml;
mod sub_path;
mod tokens;
mod vendors;

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::ApiResponse;
use crate::support::browser::{Browser, Step};
use crate::support::cluster::Cluster;
use crate::support::provider::{CLIENT_SECRET, Provider};
use crate::support::{self, wait_for};

/// Timeout for any step, sized for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster with the organizations `acme` and `globex`, and a provider in its configuration.
struct Fixture {
    cluster: Cluster,
    provider: Provider,
}

impl Fixture {
    /// Runs a scenario on a fresh site.
    fn run(nodes: usize, scenario: impl AsyncFnOnce(&mut Self)) {
        Self::run_with(nodes, &[], scenario);
    }

    /// Like [`Fixture::run`], with additional settings on every node.
    fn run_with(nodes: usize, settings: &[(&str, &str)], scenario: impl AsyncFnOnce(&mut Self)) {
        let _exclusive = support::exclusive();
        support::runtime().block_on(async {
            let Some(provider) = Provider::start().await else { return };
            let mut cluster = Cluster::prepare(nodes);
            for (name, value) in [
                ("PEAT_PUBLIC_URL", cluster.nodes[0].url().as_str()),
                ("PEAT_OIDC_ISSUER_URL", &provider.url),
                ("PEAT_OIDC_CLIENT_ID", "gateway"),
                ("PEAT_OIDC_CLIENT_SECRET", CLIENT_SECRET),
                ("PEAT_OIDC_ADMIN_GROUP", "admins"),
                ("PEAT_IDP_ALLOW_PRIVATE", "true"),
            ] {
                cluster.set(name, value);
            }
            settings.iter().for_each(|(name, value)| cluster.set(name, value));
            cluster.start_all();
            cluster.wait_ready().await;
            for org in ["acme", "globex"] {
                cluster.any().create("/orgs", &json!({"org_id": org, "display_name": org})).await;
            }
            let mut fixture = Self { cluster, provider };
            fixture.wait_for_administrators(&["admins"]).await;
            scenario(&mut fixture).await;
        });
    }

    /// Waits until the leader has stored the configured administrator bindings.
    async fn wait_for_administrators(&self, groups: &[&str]) {
        wait_for("the configured binding", TIMEOUT, || async {
            let bindings = self.cluster.any().read("/access/bindings").await;
            let all = bindings.as_array().expect("a list").iter();
            let bound = all
                .filter(|one| one["role"] == "platform-admin")
                .map(|one| &one["subject"]["name"]);
            if bound.collect::<Vec<_>>() == groups { Ok(()) } else { Err(bindings) }
        })
        .await;
    }

    fn url(&self, node: usize, path: &str) -> String {
        self.cluster.nodes[node].url() + path
    }

    /// Sends a request as the administrator.
    async fn send(&self, method: Method, path: &str, body: Value) -> ApiResponse {
        self.cluster.api(0).send(method, path, Some(&body), &[]).await.expect("a response")
    }

    /// Reads a path with a provider's token.
    async fn get_with(&self, token: &str, path: &str, provider: Option<&str>) -> ApiResponse {
        let bearer = format!("Bearer {token}");
        let mut headers = vec![("authorization", bearer.as_str())];
        headers.extend(provider.map(|provider| ("x-peat-provider", provider)));
        self.cluster.api(0).send(Method::GET, path, None, &headers).await.expect("a response")
    }

    /// Tries to sign a user in, and returns the browser and the gateway's last response.
    async fn try_sign_in(&self, provider: &str, name: &str) -> (Browser, ApiResponse) {
        let mut browser = Browser::new();
        let url = self.url(0, &format!("/session/login/{provider}"));
        let response = browser.visit(&url, &[("login", name)]).await;
        (browser, response)
    }

    async fn sign_in(&self, provider: &str, name: &str) -> Browser {
        let (browser, response) = self.try_sign_in(provider, name).await;
        assert_response(&response, 303, "");
        browser
    }

    async fn open(&self, browser: &Browser, node: usize, path: &str) -> ApiResponse {
        browser.clone().send(&Step::get(&self.url(node, path))).await
    }

    async fn faults(&self, faults: Value) {
        self.provider.control("faults", faults).await;
    }
}

#[track_caller]
fn assert_response(response: &ApiResponse, status: u16, words: &str) {
    assert!(
        response.status == status && response.body.contains(words),
        "expected {status} with {words:?}: {response:?}"
    );
}
