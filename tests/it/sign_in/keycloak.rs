//! OpenID Connect and SAML with Keycloak, configured from the values that the gateway shows an administrator.

#[path = "keycloak_saml.rs"]
mod keycloak_saml;

#[path = "keycloak_hardened.rs"]
mod hardened;

#[path = "keycloak_kafka.rs"]
mod kafka;

#[path = "keycloak_leaver.rs"]
mod leaver;

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::assert_response;
use super::command_line::login;
use crate::support::api::Api;
use crate::support::browser::{Browser, Step};
use crate::support::cluster::Cluster;
use crate::support::key_servers::program;
use crate::support::{self, ports, wait_for};

/// Timeout for Keycloak to start, sized for a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(400);
/// Contains characters that must be encoded for HTTP Basic authentication.
const SECRET: &str = "s3cret+/:%";
const ANN: &[(&str, &str)] = &[("username", "ann"), ("password", "pw")];

#[test]
fn keycloak_signs_people_in_by_openid_connect_and_saml() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let Some(keycloak) = Keycloak::start().await else { return };
        let cluster = Cluster::start(1).await;
        let realm = json!({
            "realm": "gw", "enabled": true, "roles": {"realm": [{"name": "operator"}]},
            "users": [{
                "id": "ann-id", "username": "ann", "enabled": true, "firstName": "Ann", "lastName": "A",
                "email": "ann@example.com", "emailVerified": true, "realmRoles": ["operator"],
                "credentials": [{"type": "password", "value": "pw"}],
            }],
        });
        keycloak.administer("", realm).await;
        openid_connect(&keycloak, &cluster).await;
        hardened::run(&keycloak, &cluster).await;
        leaver::run(&keycloak, &cluster).await;
        saml(&keycloak, &cluster).await;
        keycloak_saml::signed_encrypted_and_rolled_over(&keycloak, &cluster).await;
        kafka::run(&keycloak, &cluster).await;
    });
}

async fn openid_connect(keycloak: &Keycloak, cluster: &Cluster) {
    let api = cluster.api(0);
    let provider = json!({
        "idp_id": "oidc", "issuer_url": format!("{}/realms/gw", keycloak.url),
        "client_id": "gateway", "client_secret": SECRET, "groups_claim": "realm_access.roles",
    });
    let urls = &api.create("/access/idps", &provider).await["urls"];
    let mapper = |kind: &str, config: Value| json!({"name": kind, "protocol": "openid-connect", "protocolMapper": kind, "config": config});
    let audience = json!({"included.client.audience": "gateway", "access.token.claim": "true"});
    let roles = json!({"claim.name": "realm_access.roles", "multivalued": "true", "id.token.claim": "true"});
    let client = json!({
        "clientId": "gateway", "secret": SECRET, "redirectUris": [urls["callback"]], "directAccessGrantsEnabled": true,
        "attributes": {"pkce.code.challenge.method": "S256", "backchannel.logout.url": urls["backchannel_logout"]},
        "protocolMappers": [mapper("oidc-audience-mapper", audience), mapper("oidc-usermodel-realm-role-mapper", roles)],
    });
    keycloak.administer("/gw/clients", client).await;
    let token = keycloak
        .token("gw", &[ANN, &[("client_id", "gateway"), ("client_secret", SECRET)]].concat())
        .await;
    let checked = api.create("/access/idps/oidc/check", &json!({})).await;
    assert_eq!(checked["ok"], true, "{checked}");
    let bearer = [("authorization", &*format!("Bearer {token}"))];
    assert_response(
        &api.send(reqwest::Method::GET, "/session", None, &bearer).await.expect("a response"),
        200,
        "operator",
    );

    let mut ann = Browser::new();
    assert_response(&ann.visit(urls["login"].as_str().expect("a URL"), ANN).await, 303, "");
    let who = ann.send(&session(cluster)).await;
    assert_response(&who, 200, "operator");
    assert_eq!(who.json()["name"], "ann@example.com");
    keycloak.administer("/gw/users/ann-id/logout", "").await;
    assert_response(&ann.send(&session(cluster)).await, 401, "");
}

async fn saml(keycloak: &Keycloak, cluster: &Cluster) {
    let mut ann = Browser::new();
    let theirs =
        ann.send(&Step::get(&format!("{}/realms/gw/protocol/saml/descriptor", keycloak.url))).await;
    let provider = json!({"idp_id": "saml", "kind": "saml", "metadata_xml": theirs.body, "groups_attribute": "Role"});
    let created = cluster.api(0).create("/access/idps", &provider).await;
    let url = |name: &str| created["urls"][name].as_str().expect("a URL");
    let ours = ann.send(&Step::get(url("metadata"))).await;
    let client = keycloak.administer("/gw/client-description-converter", ours.body).await;
    let mut client: Value = serde_json::from_str(&client).expect("JSON");
    // Keycloak's import ignores that the metadata announces unsigned requests.
    client["attributes"]["saml.client.signature"] = "false".into();
    keycloak.administer("/gw/clients", client).await;

    let response = ann.until_callback(url("login"), ANN).await;
    let mut copy = ann.clone();
    assert_response(&Browser::new().send(&response).await, 401, "another browser");
    assert_response(&ann.send(&response).await, 303, "");
    let who = ann.send(&session(cluster)).await;
    assert_response(&who, 200, "operator");
    assert_eq!(who.json()["method"], "saml");
    assert_response(&copy.send(&response).await, 401, "used");

    let in_browser = async |url: &str| assert_response(&ann.visit(url, ANN).await, 200, "terminal");
    let ended = login(cluster, "--provider saml --no-browser", in_browser).await;
    assert_eq!(ended.json()["name"], who.json()["name"]);
}

fn session(cluster: &Cluster) -> Step {
    Step::get(&format!("{}/session", cluster.nodes[0].url()))
}

/// Keycloak with its database in memory.
struct Keycloak {
    url: String,
    process: Child,
}

impl Drop for Keycloak {
    fn drop(&mut self) {
        // The start script passes SIGTERM on to Java. SIGKILL would leave Java running.
        kill_process(Pid::from_child(&self.process), Signal::TERM).ok();
        self.process.wait().ok();
    }
}

impl Keycloak {
    async fn start() -> Option<Self> {
        let port = ports::free();
        let process = Command::new(program("keycloak", "signing in with Keycloak")?)
            .args([
                "start",
                "--optimized",
                "--cache=local",
                "--hostname-strict=false",
                "--log-level=error",
            ])
            .args(["--http-enabled=true", "--http-host=127.0.0.1", &format!("--http-port={port}")])
            .envs([
                ("KC_BOOTSTRAP_ADMIN_USERNAME", "admin"),
                ("KC_BOOTSTRAP_ADMIN_PASSWORD", "admin"),
            ])
            .envs([
                ("JAVA_OPTS_KC_HEAP", "-Xms64m -Xmx384m"),
                ("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1"),
            ])
            .stdin(Stdio::null())
            .spawn()
            .expect("Keycloak starts");
        let url = format!("http://127.0.0.1:{port}");
        let api = Api::new(vec![url.clone()]);
        let keycloak = Self { url, process };
        wait_for("Keycloak", START_TIMEOUT, || api.get_json("/realms/master")).await;
        Some(keycloak)
    }

    /// Returns an access token for a password.
    async fn token(&self, realm: &str, fields: &[(&str, &str)]) -> String {
        let form = form_urlencoded::Serializer::new("grant_type=password".to_owned())
            .extend_pairs(fields)
            .finish();
        let url = format!("{}/realms/{realm}/protocol/openid-connect/token", self.url);
        let response = Browser::new().send(&Step { form: Some(form), ..Step::get(&url) }).await;
        response.json()["access_token"]
            .as_str()
            .unwrap_or_else(|| panic!("{response:?}"))
            .to_owned()
    }

    /// Posts to the admin API, and returns the response body.
    async fn administer(&self, path: &str, body: impl ToString) -> String {
        let fields = [("client_id", "admin-cli"), ("username", "admin"), ("password", "admin")];
        let client = reqwest::Client::builder().no_proxy().build().expect("a client");
        let request =
            client.post(format!("{}/admin/realms{path}", self.url)).body(body.to_string());
        let request = request
            .bearer_auth(self.token("master", &fields).await)
            .header("content-type", "application/json");
        let response = request.send().await.expect("a response");
        let status = response.status();
        let body = response.text().await.expect("a body");
        assert!(status.is_success(), "{path}: {status} {body}");
        body
    }
}
