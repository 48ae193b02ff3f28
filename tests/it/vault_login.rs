//! How a node logs in to an organization's Vault: with its Kubernetes service account, over TLS with a
//! private CA, and into a namespace.
//!
//! Vault is a real server. Two parts are mocked: the Kubernetes API, which reviews tokens for Vault, and a proxy
//! that records namespaces, because the free edition of Vault doesn't support them.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::routing::post;
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_keys::{
    Binding, GivenSecret, KeyError, KeySource, Keyring, Login, SecretKind, TransitKey, Vault,
    VaultSettings,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use zeroize::Zeroizing;

use crate::support::key_servers::{self, VAULT_ROOT};
use crate::support::{self, certificates};

const SECRET: &[u8] = b"the genesis of a mesh";

fn binding() -> Binding<'static> {
    Binding {
        seal_domain: [1; 16],
        org: "acme",
        kind: SecretKind::Genesis,
        record: "alpha",
        version: 2,
    }
}

fn ring(settings: VaultSettings) -> Keyring {
    let vault = Arc::new(Vault::new(settings).expect("a Vault client"));
    Keyring::new(vec![KeySource::Vault(TransitKey::new(vault, "transit", "one"))])
}

/// Serves `app` until the runtime shuts down, and returns its URL.
async fn serve(app: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    tokio::spawn(async move { axum::serve(listener, app).await.expect("it serves") });
    url
}

/// Returns a service account token like the one that Kubernetes mounts into a pod.
fn account_token(name: &str, serial: u32) -> String {
    let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let account = json!({ "name": name, "uid": "7d1f" });
    let claims = json!({
        "jti": serial.to_string(),
        "kubernetes.io": { "namespace": "peat", "serviceaccount": account },
    });
    let signature = URL_SAFE_NO_PAD.encode([7; 64]);
    format!("{}.{}.{signature}", part(json!({ "alg": "ES256" })), part(claims))
}

/// The tokens that the mock Kubernetes API accepts when Vault requests a review.
type Tokens = Arc<Mutex<Vec<String>>>;

async fn review(
    State(good): State<Tokens>,
    Json(request): Json<Value>,
) -> (StatusCode, Json<Value>) {
    let token = request["spec"]["token"].as_str().expect("a token").to_owned();
    let authenticated = good.lock().expect("no panic under the lock").contains(&token);
    let user = json!({ "username": "system:serviceaccount:peat:gateway", "uid": "7d1f" });
    let status = json!({ "authenticated": authenticated, "user": user });
    (StatusCode::CREATED, Json(json!({ "kind": "TokenReview", "status": status })))
}

#[test]
fn a_pod_logs_in_with_its_service_account_over_tls_with_a_private_ca() {
    support::runtime().block_on(async {
        let what = "Kubernetes login, against a real Vault server";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        vault.make_key("one").await;
        let good = Tokens::default();
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let kubernetes = Router::new().route(path, post(review)).with_state(good.clone());
        vault.trust_kubernetes(&serve(kubernetes).await).await;

        let home = vault.home.path();
        let mount = |token: &str| certificates::write(home, "token", token);
        certificates::write(home, certificates::CA, &vault.authority.pem);
        let settings = |ca: Option<&Path>| VaultSettings {
            address: vault.tls_url.clone(),
            namespace: None,
            ca: ca.map(Path::to_path_buf),
            login: Login::Kubernetes {
                mount: "kubernetes".to_owned(),
                role: "gateway".to_owned(),
                token_file: home.join("token"),
            },
        };
        let first = account_token("gateway", 1);
        good.lock().expect("no panic under the lock").push(first.clone());
        mount(&first);
        let authority = home.join(certificates::CA);
        let logged_in = ring(settings(Some(&authority)));
        let sealed = logged_in.seal(&binding(), SECRET).await.expect("it is encrypted");

        // Kubernetes rotates the token, and Vault revokes the session that the old one created.
        let second = account_token("gateway", 2);
        *good.lock().expect("no panic under the lock") = vec![second.clone()];
        mount(&second);
        let sessions = "sys/leases/revoke-prefix/auth/kubernetes/login";
        vault.call(Method::PUT, sessions, json!({})).await;
        let other = Binding { record: "beta", ..binding() };
        logged_in.seal(&other, SECRET).await.expect("it logs in again");
        let fresh = ring(settings(Some(&authority)));
        assert_eq!(fresh.open(&binding(), &sealed).await.expect("it decrypts").as_slice(), SECRET);

        let rejected = async |settings: VaultSettings, expected: &str| {
            let sealed = ring(settings).seal(&binding(), SECRET).await;
            let Err(KeyError::Unavailable(reason)) = sealed else { panic!("{sealed:?}") };
            assert!(reason.contains(expected), "{expected} in {reason}");
        };
        rejected(settings(None), "certificate").await;
        mount(&first);
        rejected(settings(Some(&authority)), "login failed").await;
        let other_account = account_token("stranger", 3);
        good.lock().expect("no panic under the lock").push(other_account.clone());
        mount(&other_account);
        rejected(settings(Some(&authority)), "service account name not authorized").await;
    });
}

/// The path and namespace of each request, as recorded by a proxy in front of Vault.
#[derive(Clone)]
struct RecordedRequests {
    vault: String,
    requests: Arc<Mutex<Vec<(String, String)>>>,
}

async fn forward(
    State(seen): State<RecordedRequests>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, Bytes) {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let namespace = text("x-vault-namespace").unwrap_or("none").to_owned();
    seen.requests.lock().expect("no panic under the lock").push((uri.to_string(), namespace));
    let client = reqwest::Client::builder().no_proxy().build().expect("a client");
    let mut request = client.request(method, format!("{}{uri}", seen.vault)).body(body);
    if let Some(token) = text("x-vault-token") {
        request = request.header("x-vault-token", token);
    }
    let response = request.send().await.expect("Vault responds");
    (response.status(), response.bytes().await.expect("a body"))
}

#[test]
fn every_request_to_vault_carries_the_namespace_as_seen_by_a_proxy() {
    support::runtime().block_on(async {
        let what = "the namespace in requests to Vault";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        vault.make_key("one").await;
        let requests = Arc::default();
        let seen = RecordedRequests { vault: vault.url.clone(), requests: Arc::clone(&requests) };
        let proxy = serve(Router::new().fallback(forward).with_state(seen)).await;
        let token = GivenSecret { text: Zeroizing::new(VAULT_ROOT.to_owned()), file: None };
        let settings = || VaultSettings {
            address: proxy.clone(),
            namespace: Some("teams/mesh".to_owned()),
            ca: None,
            login: Login::Token(GivenSecret { text: token.text.clone(), file: None }),
        };
        let sealed = ring(settings()).seal(&binding(), SECRET).await.expect("it is encrypted");
        let opened = ring(settings()).open(&binding(), &sealed).await.expect("it decrypts");
        assert_eq!(opened.as_slice(), SECRET);
        let requests = requests.lock().expect("no panic under the lock").clone();
        for path in ["auth/token/lookup-self", "transit/encrypt", "transit/decrypt"] {
            assert!(requests.iter().any(|(uri, _)| uri.contains(path)), "{path} in {requests:?}");
        }
        assert!(requests.iter().all(|(_, namespace)| namespace == "teams/mesh"), "{requests:?}");
    });
}

/// A server that is stale for the first two requests, and then denies all use of the key.
#[derive(Clone, Default)]
struct DenyingProxy {
    logins: Arc<AtomicU32>,
    encryptions: Arc<AtomicU32>,
}

async fn forbid(State(seen): State<DenyingProxy>, uri: Uri) -> (StatusCode, Json<Value>) {
    if uri.path().ends_with("/login") {
        seen.logins.fetch_add(1, Ordering::Relaxed);
        let auth = json!({ "client_token": "t", "lease_duration": 3600, "renewable": true });
        return (StatusCode::OK, Json(json!({ "auth": auth })));
    }
    match seen.encryptions.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => (StatusCode::PRECONDITION_FAILED, Json(json!({ "errors": [] }))),
        _ => (StatusCode::FORBIDDEN, Json(json!({ "errors": ["permission denied"] }))),
    }
}

#[test]
fn a_missing_policy_causes_one_extra_login_and_a_stale_server_is_retried() {
    support::runtime().block_on(async {
        let seen = DenyingProxy::default();
        let url = serve(Router::new().fallback(forbid).with_state(seen.clone())).await;
        let secret_id = GivenSecret { text: Zeroizing::new("s".to_owned()), file: None };
        let login = Login::AppRole { mount: "approle".into(), role_id: "r".into(), secret_id };
        let settings = VaultSettings { address: url, namespace: None, ca: None, login };
        let vault = Arc::new(Vault::new(settings).expect("a Vault client"));
        for _ in 0..3 {
            // Use a new keyring each time, because its guard would otherwise hold back requests for a while.
            let key = TransitKey::new(vault.clone(), "transit", "one");
            let ring = Keyring::new(vec![KeySource::Vault(key)]);
            let rejected = ring.seal(&binding(), SECRET).await;
            let Err(KeyError::Unavailable(reason)) = rejected else { panic!("{rejected:?}") };
            assert!(reason.contains("permission denied"), "{reason}");
            let problems = ring.problems();
            assert!(problems[0].contains("has been denied for"), "{problems:?}");
        }
        assert_eq!(seen.logins.load(Ordering::Relaxed), 2);
        // Two requests got 412, one got 403, one followed the second login, and each later ring sent one.
        assert_eq!(seen.encryptions.load(Ordering::Relaxed), 6);
    });
}
