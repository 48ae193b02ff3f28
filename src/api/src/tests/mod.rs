//! Tests the router against the real `apply`, without consensus. Only the connection tests use sockets.

mod access;
mod bodies;
mod connections;
mod document;
mod enrollment;
mod query;
mod routes;
mod serving;
mod tls;
mod transport;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use peat_gateway_control::Settings;
use peat_gateway_control::memory::Memory;
use peat_gateway_control::requests::limits::{BODY_BYTES_MAX, SNAPSHOTS_MAX};
use peat_gateway_keys::{Kek, Keyring};
use prometheus::Registry;
use serde_json::Value;
use tower::ServiceExt;

use super::*;

const TOKEN: &str = "a-token-of-the-administrator";

/// A fully read response.
struct TestResponse {
    status: StatusCode,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl TestResponse {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| panic!("invalid JSON: {}", String::from_utf8_lossy(&self.body)))
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map(|value| value.to_str().unwrap()).unwrap_or_default()
    }

    /// Checks that this is a problem document with this status and code, and returns it.
    fn problem(&self, status: u16, code: &str) -> Value {
        let problem = self.json();
        assert_eq!(self.status.as_u16(), status, "{problem}");
        assert_eq!(problem["code"], code, "{problem}");
        assert_eq!(problem["status"], status);
        assert_eq!(problem["type"], format!("urn:peat-gateway:problem:{code}"));
        assert_eq!(self.header("content-type"), "application/problem+json");
        assert_eq!(problem["request_id"], self.header("x-request-id"));
        assert!(!problem["detail"].as_str().unwrap().is_empty());
        problem
    }
}

/// A router over a fresh cluster.
struct Gateway {
    router: Router,
    cluster: Arc<Memory>,
}

fn service() -> (Service, Arc<Memory>) {
    let cluster = Arc::new(Memory::start());
    let keyring = Keyring::local(Kek::from_bytes(&[9; 32]));
    (Service::over(cluster.clone(), keyring, Settings::default()), cluster)
}

/// Returns settings that allow plain HTTP. Rejecting plain HTTP is tested in [`transport`].
fn settings(access: Access) -> ApiSettings {
    ApiSettings {
        access,
        registry: Registry::new(),
        draining: CancellationToken::new(),
        notices: ProblemRegistry::default(),
        ui: Ui::default(),
        certificate: None,
        trusted_proxies: Default::default(),
        allow_plain_http: true,
    }
}

impl Gateway {
    fn new(access: Access) -> Self {
        Self::with(settings(access))
    }

    fn with(settings: ApiSettings) -> Self {
        let (service, cluster) = service();
        Self { router: router(service, settings), cluster }
    }

    /// Returns a gateway that accepts the token and has the organization `acme`.
    async fn with_acme() -> Self {
        Self::with_acme_behind(&[]).await
    }

    /// Returns a gateway with the organization `acme` that trusts these proxies.
    async fn with_acme_behind(proxies: &[&str]) -> Self {
        let gateway = Self::with(ApiSettings {
            trusted_proxies: proxies.iter().map(|proxy| proxy.parse().unwrap()).collect(),
            ..settings(Access::Tokens(Tokens::new([TOKEN])))
        });
        let body = r#"{"org_id":"acme","display_name":"Acme"}"#;
        assert_eq!(gateway.post("/orgs", body).await.status, StatusCode::CREATED);
        gateway
    }

    async fn send(&self, mut request: Request<Body>, from: &str) -> TestResponse {
        let peer: SocketAddr = from.parse().unwrap();
        request.extensions_mut().insert(ConnectInfo(peer));
        request.extensions_mut().insert(local_user::LocalUser::own(peer));
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = axum::body::to_bytes(body, 16 << 20).await.unwrap().to_vec();
        TestResponse { status: parts.status, headers: parts.headers, body }
    }

    /// Sends a request with the token and these additional headers.
    async fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> TestResponse {
        let mut request = Request::builder().method(method).uri(path);
        request = request.header("authorization", format!("Bearer {TOKEN}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(Body::from(body.to_owned())).unwrap(), "192.0.2.1:1000").await
    }

    async fn get(&self, path: &str) -> TestResponse {
        self.request(Method::GET, path, &[], "").await
    }

    async fn post(&self, path: &str, body: &str) -> TestResponse {
        self.request(Method::POST, path, &[("content-type", "application/json")], body).await
    }

    async fn patch(&self, path: &str, body: &str) -> TestResponse {
        self.request(Method::PATCH, path, &[("content-type", "application/json")], body).await
    }

    async fn delete(&self, path: &str) -> TestResponse {
        self.request(Method::DELETE, path, &[], "").await
    }
}
