//! Devices enroll in a three-node cluster with credentials from real identity providers.

mod credentials;
mod oauth;
mod rules;
#[path = "../../../src/identity/tests/it/support/mod.rs"]
pub(crate) mod signers;
mod tokens;

use std::process::Stdio;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::support::api::{Api, ApiResponse};
use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::{Cluster, command};
use crate::support::device::Device;
use crate::support::provider::Provider;
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const FIELD: &str = "/orgs/acme/formations/field";
const RULES: &str = "/orgs/acme/policy-rules";

/// The organization `acme` with the controlled formations `field` and `depot` and the OpenID provider `sso`.
struct Fixture {
    cluster: Cluster,
    api: Api,
    provider: Provider,
}

#[test]
fn devices_enroll_with_provider_credentials_according_to_the_rules() {
    support::runtime().block_on(async {
        let Some(provider) = Provider::start().await else { return };
        let mut fixture = Fixture::open(provider).await;
        rules::no_device_is_admitted_until_a_rule_allows_it(&fixture).await;
        rules::the_first_matching_rule_decides_and_simulation_shows_why(&fixture).await;
        tokens::a_token_needs_the_right_audience_and_the_devices_key(&fixture).await;
        oauth::a_token_is_exchanged(&fixture).await;
        tokens::a_renewal_keeps_the_rules_validity(&fixture).await;
        oauth::a_person_approves_a_device_code(&fixture).await;
        credentials::a_certificate_enrolls_one_device_of_its_holder(&fixture).await;
        if cfg!(feature = "saml-protocol") {
            credentials::an_assertion_enrolls_once_however_it_is_encoded(&fixture).await;
        }
        tokens::one_token_enrolls_one_device_in_the_whole_cluster(&mut fixture).await;
        tokens::invalid_attempts_by_a_neighbor_do_not_lock_out_a_valid_token(&fixture).await;
    });
}

impl Fixture {
    async fn open(provider: Provider) -> Self {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.set("PEAT_PUBLIC_URL", &cluster.nodes[0].url());
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        for app in ["field", "depot"] {
            api.create("/orgs/acme/formations", &json!({"app_id": app})).await;
        }
        api.create(
            "/orgs/acme/idps",
            &merged(provider.body(), &json!({"idp_id": "sso", "used_for": ["people", "devices"]})),
        )
        .await;
        Self { cluster, api, provider }
    }

    /// Retries a request until the cluster returns a definitive response.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        headers: &[(&str, &str)],
    ) -> ApiResponse {
        wait_for(path, TIMEOUT, || async {
            let response = self.api.send(method.clone(), path, Some(body), headers).await?;
            if response.status > 500 { Err(response.body) } else { Ok(response) }
        })
        .await
    }

    async fn enroll_in(&self, app: &str, device: &Device, proof: &Value) -> ApiResponse {
        let body = merged(device.request(&format!("acme/{app}"), None), proof);
        self.send(
            Method::POST,
            &format!("/orgs/acme/formations/{app}/enroll"),
            &body,
            &[("authorization", "")],
        )
        .await
    }

    /// Enrolls a new device in `field`.
    async fn enroll(&self, node: &str, proof: &Value) -> ApiResponse {
        self.enroll_in("field", &Device::new(node), proof).await
    }

    /// Returns a new token for Ann with these roles.
    async fn token(&self, roles: &[&str]) -> String {
        self.provider.token(json!({"realm_access": {"roles": roles}})).await
    }

    /// Runs `peat-gateway rule`. The arguments must not contain spaces.
    fn rule(&self, line: &str) -> CommandOutput {
        let line = format!("rule {line} --org acme --url {}", self.cluster.nodes[0].url());
        cli::run(&line.split(' ').collect::<Vec<_>>())
    }

    /// Writes a file with a BOM and CRLF line endings, like a Windows editor, and returns its path.
    fn save(&self, name: &str, text: &str) -> String {
        let path = self.cluster.directory().join(name);
        std::fs::write(&path, format!("\u{feff}{text}\n").replace('\n', "\r\n"))
            .expect("the file is written");
        cli::text(&path).to_owned()
    }

    /// Starts a `mesh-node` that enrolls in `field`, over HTTP unless the options include `--enroll`.
    async fn mesh_node(&self, name: &str, options: &[&str]) -> Child {
        let mut node = Command::from(command());
        let mesh = self.api.read(FIELD).await["mesh_id"].as_str().expect("a mesh id").to_owned();
        node.args([
            "mesh-node",
            "--name",
            name,
            "--formation",
            "field",
            "--mesh",
            &mesh,
            "--rate",
            "0",
        ]);
        node.arg("--state").arg(self.cluster.directory().join(name)).args(options);
        if !options.contains(&"--enroll") {
            node.args(["--org", "acme", "--enroll-url", &self.cluster.nodes[1].url()]);
        }
        node.stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the node starts")
    }

    /// Waits until a `mesh-node` has stored its certificate, then stops it.
    async fn wait_enrolled(&self, name: &str, mut node: Child) {
        let kept = self.cluster.directory().join(name).join("certificate");
        wait_for("the node's certificate", TIMEOUT, || {
            let is_over = kept.exists() || node.try_wait().is_ok_and(|status| status.is_some());
            std::future::ready(is_over.then_some(()).ok_or(name))
        })
        .await;
        assert!(kept.exists(), "{:?}", node.wait_with_output().await);
    }

    /// Checks that the inventory and the audit log record that Ann admitted the device, and with which credential.
    async fn assert_attested(&self, node: &str, method: &str) {
        let attestation =
            self.api.read(&format!("{FIELD}/certificates/{node}")).await["vouched_for"].take();
        assert_eq!([&attestation["name"], &attestation["method"]], ["ann@example.com", method]);
        let log = self.api.read("/orgs/acme/audit").await;
        let is_about_node =
            |entry: &&Value| entry["target"] == format!("certificate/acme/field/{node}");
        let entry = log
            .as_array()
            .expect("entries")
            .iter()
            .find(is_about_node)
            .expect("an entry")
            .to_string();
        for fact in ["name", "method", "proof_hash", "rule_id"] {
            assert!(
                entry.contains(attestation[fact].as_str().expect("text")),
                "{fact} is missing from {entry}"
            );
        }
    }
}

fn merged(mut object: Value, more: &Value) -> Value {
    object.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
    object
}

#[track_caller]
fn expect(response: ApiResponse, status: u16, words: &str) -> Value {
    assert!(
        response.status == status && response.body.contains(words),
        "expected {status} with {words:?}: {response:?}"
    );
    response.json()
}
