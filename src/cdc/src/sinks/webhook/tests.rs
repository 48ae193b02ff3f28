//! Tests of the webhook sink against a receiver on loopback.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_config::Secret;
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, Hash32};
use serde_json::{Value, json};
use standardwebhooks::Webhook;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::sinks::credentials::{SecretText, SinkCredentials};
use crate::sinks::retry_after;
use crate::sinks::{Delivery, Destination, Failure, FailureClass, NodeSettings};
use crate::tests::{Received, Target, check_contract, open};

const FIRST_SECRET: &str = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz";
const SECOND_SECRET: &str = "whsec_YWJjZGVmZ2hpamFiY2RlZmdoaWphYmNk";

/// Returns settings that allow private addresses, because test receivers listen on loopback.
fn private() -> NodeSettings {
    NodeSettings { webhook_allow_private: true, ..NodeSettings::default() }
}

fn webhook(
    url: &str,
    credentials: Option<&[u8]>,
    epoch: Epoch,
    node: &NodeSettings,
) -> Result<Arc<dyn Destination>, String> {
    open(json!({ "Webhook": { "url": url } }), credentials, epoch, node)
}

/// A received request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

type Responder = Arc<dyn Fn(&Request) -> Response + Send + Sync>;

/// An HTTP server that records requests and responds using a callback.
pub(crate) struct Receiver {
    pub(crate) address: SocketAddr,
    pub(crate) requests: Arc<Mutex<Vec<Request>>>,
    server: JoinHandle<()>,
}

impl Receiver {
    pub(crate) async fn start(
        respond: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let respond: Responder = Arc::new(respond);
        let router =
            axum::Router::new().fallback(record).with_state((Arc::clone(&requests), respond));
        let server = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { address, requests, server }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/hook", self.address)
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn record(
    State((requests, respond)): State<(Arc<Mutex<Vec<Request>>>, Responder)>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let request = Request { path: uri.path().to_owned(), headers, body: body.to_vec() };
    requests.lock().unwrap().push(request.clone());
    respond(&request)
}

impl Target for Receiver {
    fn destination(&self, epoch: Epoch) -> Arc<dyn Destination> {
        webhook(&self.url(), None, epoch, &private()).unwrap()
    }

    fn received(&self) -> BoxFuture<'_, Vec<Received>> {
        let requests = self.requests.lock().unwrap().clone();
        async move { requests.iter().map(|request| Received::parse(&request.body)).collect() }
            .boxed()
    }
}

fn delivery() -> Delivery {
    Delivery {
        sequence: 1,
        event_id: Hash32([0xab; 32]),
        app: AppId::from_trusted("alpha"),
        document: DocumentKey::from_trusted("a:1"),
        observed_at: 0,
        body: Bytes::from_static("{\"text\":\"grüße\"}".as_bytes()),
        is_dead_letter: false,
        kind: "change",
        unjournaled: None,
        location: Default::default(),
    }
}

fn destination(url: &str, credentials: Option<&str>) -> Arc<dyn Destination> {
    webhook(url, credentials.map(str::as_bytes), Epoch(42), &private()).unwrap()
}

async fn failure(url: &str) -> Failure {
    destination(url, None).deliver(&[delivery()]).await.unwrap_err()
}

#[tokio::test]
async fn webhook_sink_honors_the_contract() {
    check_contract("webhook", async || Receiver::start(|_| StatusCode::OK.into_response()).await)
        .await;
}

#[tokio::test]
async fn requests_carry_signatures_that_an_independent_verifier_accepts() {
    let receiver = Receiver::start(|_| StatusCode::NO_CONTENT.into_response()).await;
    let credentials = format!(
        r#"{{"signing_secrets":["{FIRST_SECRET}","{SECOND_SECRET}"],
            "headers":{{"x-team":"blue"}},"bearer":"t0ken"}}"#
    );
    let destination = destination(&receiver.url(), Some(&credentials));
    destination.deliver(&[delivery()]).await.unwrap();
    let request = receiver.requests.lock().unwrap()[0].clone();
    for secret in [FIRST_SECRET, SECOND_SECRET] {
        Webhook::new(secret).unwrap().verify(&request.body, &request.headers).unwrap();
    }
    let wrong_key = Webhook::new("whsec_c3RyYW5nZXJzdHJhbmdlcnN0cmFuZ2Vy").unwrap();
    assert!(wrong_key.verify(&request.body, &request.headers).is_err());
    let header = |name: &str| request.headers[name].to_str().unwrap().to_owned();
    assert_eq!(header("webhook-id"), "ab".repeat(32));
    assert_eq!(header("content-type"), "application/json");
    assert_eq!(header("user-agent"), concat!("peat-gateway/", env!("CARGO_PKG_VERSION")));
    assert_eq!(header("x-peat-epoch"), "42");
    assert_eq!(header("x-team"), "blue");
    assert_eq!(header("authorization"), "Bearer t0ken");
    assert_eq!(request.body, delivery().body);
}

#[tokio::test]
async fn credentials_encoded_by_the_service_are_accepted() {
    let receiver = Receiver::start(|_| StatusCode::OK.into_response()).await;
    let stored = SinkCredentials {
        signing_secrets: vec![SecretText::new(FIRST_SECRET)],
        bearer_token: Some(SecretText::new("t0ken")),
        headers: [("x-team".to_owned(), SecretText::new("blue"))].into(),
        ..SinkCredentials::default()
    };
    for credentials in [stored, SinkCredentials::default()] {
        let json = credentials.encode();
        let url = receiver.url();
        let built = webhook(&url, Some(&json), Epoch(1), &private()).unwrap();
        built.deliver(&[delivery()]).await.unwrap();
    }
    let requests = receiver.requests.lock().unwrap().clone();
    let verifier = Webhook::new(FIRST_SECRET).unwrap();
    verifier.verify(&requests[0].body, &requests[0].headers).unwrap();
    assert_eq!(requests[0].headers["authorization"], "Bearer t0ken");
    assert_eq!(requests[0].headers["x-team"], "blue");
    assert!(!requests[1].headers.contains_key("webhook-signature"));
}

#[test]
fn invalid_credentials_are_rejected_without_revealing_them() {
    for credentials in [
        r#"{"signing_secrets":["s3cret"]}"#,
        r#"{"signing_secrets":["whsec_s3cret!"]}"#,
        r#"{"signing_secrets":"s3cret"}"#,
        r#"{"unknown":"s3cret"}"#,
        r#"{"headers":{"webhook-id":"s3cret"}}"#,
        r#"{"headers":{"bad name":"s3cret"}}"#,
        r#"{"bearer":"s3cret\n"}"#,
    ] {
        let url = "https://example.com/";
        let built = webhook(url, Some(credentials.as_bytes()), Epoch(1), &NodeSettings::default());
        let reason = built.err().unwrap();
        assert!(!reason.contains("s3cret"), "{reason}");
    }
    for url in ["ftp://example.com/", "example.com", ""] {
        assert!(webhook(url, None, Epoch(1), &NodeSettings::default()).is_err(), "{url}");
    }
}

#[tokio::test]
async fn responses_are_classified() {
    let receiver = Receiver::start(|request| {
        let code: u16 = request.path.trim_start_matches('/').parse().unwrap();
        StatusCode::from_u16(code).unwrap().into_response()
    })
    .await;
    for (code, class) in [
        (400, FailureClass::Rejected),
        (401, FailureClass::Down),
        (403, FailureClass::Rejected),
        (404, FailureClass::Rejected),
        (408, FailureClass::Transient),
        (410, FailureClass::Gone),
        (413, FailureClass::Rejected),
        (429, FailureClass::Transient),
        (500, FailureClass::Transient),
        (503, FailureClass::Transient),
        (304, FailureClass::Rejected),
    ] {
        let failure = failure(&format!("http://{}/{code}", receiver.address)).await;
        assert_eq!(failure.class, class, "{code}: {failure}");
    }
    let closed_port = format!("http://127.0.0.1:{}/", peat_gateway_harness::ports::free());
    assert_eq!(failure(&closed_port).await.class, FailureClass::Down);
}

#[tokio::test]
async fn retry_after_is_read_from_the_response() {
    let receiver = Receiver::start(|_| {
        (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "7")], "slow down").into_response()
    })
    .await;
    let failure = failure(&receiver.url()).await;
    assert_eq!(failure.retry_after, Some(Duration::from_secs(7)));
    assert!(failure.stored_text().contains("slow down"), "{failure}");
}

#[tokio::test]
async fn credentials_echoed_in_a_response_are_masked() {
    let receiver = Receiver::start(|request| {
        let sent = request.headers.get("authorization").or_else(|| request.headers.get("x-key"));
        (StatusCode::UNAUTHORIZED, format!("who is {sent:?}?")).into_response()
    })
    .await;
    for credentials in [r#"{"bearer":"s3cret"}"#, r#"{"headers":{"x-key":"s3cret"}}"#] {
        let destination = destination(&receiver.url(), Some(credentials));
        let reason = destination.deliver(&[delivery()]).await.unwrap_err().stored_text();
        assert!(reason.contains("401") && !reason.contains("s3cret"), "{reason}");
    }
    assert!(failure(&receiver.url()).await.stored_text().contains("who is None?"));
}

#[test]
fn retry_after_accepts_seconds_and_dates() {
    let now = UNIX_EPOCH + Duration::from_secs(784_111_770);
    let parse = |text| retry_after::parse(text, now);
    assert_eq!(parse("0"), Some(Duration::ZERO));
    assert_eq!(parse(" 120 "), Some(Duration::from_secs(120)));
    assert_eq!(parse("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::from_secs(7)));
    assert_eq!(parse("Sun, 06 Nov 1994 08:49:30 GMT"), Some(Duration::ZERO));
    let leap = UNIX_EPOCH + Duration::from_secs(1_709_164_800);
    let next = retry_after::parse("Fri, 01 Mar 2024 00:00:00 GMT", leap);
    assert_eq!(next, Some(Duration::from_secs(86_400)), "2024 is a leap year");
    for text in ["", "soon", "-1", "Sun, 06 Xyz 1994 08:49:37 GMT", "Sun, 06 Nov 1994"] {
        assert_eq!(retry_after::parse(text, SystemTime::now()), None, "{text}");
    }
}

#[tokio::test]
async fn redirects_are_not_followed() {
    let receiver = Receiver::start(|request| {
        if request.path == "/hook" {
            (StatusCode::FOUND, [("location", "/elsewhere")]).into_response()
        } else {
            StatusCode::OK.into_response()
        }
    })
    .await;
    let failure = failure(&receiver.url()).await;
    assert_eq!(failure.class, FailureClass::Rejected);
    assert!(failure.stored_text().contains("redirects are not followed"), "{failure}");
    assert_eq!(receiver.requests.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn private_hosts_get_no_request() {
    let receiver = Receiver::start(|_| StatusCode::OK.into_response()).await;
    let port = receiver.address.port();
    // Literal addresses in several notations, and a name that resolves to loopback.
    for host in ["127.0.0.1", "[::1]", "[::ffff:127.0.0.1]", "0x7f.1", "2130706433", "localhost"] {
        let url = format!("http://{host}:{port}/hook");
        let guarded = webhook(&url, None, Epoch(1), &NodeSettings::default()).unwrap();
        let failure = guarded.deliver(&[delivery()]).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Down);
        assert!(failure.stored_text().contains("no public address"), "{host}: {failure}");
    }
    assert!(receiver.requests.lock().unwrap().is_empty());
    let allowed = destination(&format!("http://localhost:{port}/hook"), None);
    allowed.deliver(&[delivery()]).await.unwrap();
}

#[tokio::test]
async fn endless_response_body_is_read_only_to_the_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = [0; 4096];
        let mut read = Vec::new();
        while !read.ends_with(&delivery().body) {
            let count = stream.read(&mut request).await.unwrap();
            read.extend_from_slice(&request[..count]);
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 999999999999\r\n\r\n").await.unwrap();
        let mut sent = 0;
        // The loop exits when the client closes the connection.
        while stream.write_all(&[b'x'; 64 << 10]).await.is_ok() {
            sent += 64 << 10;
        }
        sent
    });
    destination(&format!("http://{address}/"), None).deliver(&[delivery()]).await.unwrap();
    let sent = tokio::time::timeout(Duration::from_secs(20), server).await.unwrap().unwrap();
    assert!(sent < 64 << 20, "sent {sent} bytes, more than the socket buffers can hold");
}

#[tokio::test]
async fn unfinished_response_is_classified_by_its_status() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (end, ended) = tokio::sync::oneshot::channel::<()>();
    let server = tokio::spawn(async move {
        let mut open = Vec::new();
        for status in ["200 OK", "400 Bad Request"] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut read = Vec::new();
            while !read.ends_with(&delivery().body) {
                stream.read_buf(&mut read).await.unwrap();
            }
            let respond = format!("HTTP/1.1 {status}\r\ncontent-length: 99\r\n\r\nno such unit");
            stream.write_all(respond.as_bytes()).await.unwrap();
            open.push(stream);
        }
        ended.await.unwrap();
    });
    let destination = destination(&format!("http://{address}/"), None);
    destination.deliver(&[delivery()]).await.unwrap();
    let failure = destination.deliver(&[delivery()]).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Rejected);
    assert!(failure.stored_text().contains("no such unit"), "{failure}");
    // Both deliveries completed while the server kept its responses open.
    end.send(()).unwrap();
    server.await.unwrap();
}

#[tokio::test]
async fn webhooks_use_the_configured_proxy_and_cannot_target_it() {
    let proxy = Receiver::start(|_| StatusCode::OK.into_response()).await;
    let url = format!("http://localhost:{}", proxy.address.port());
    let through = |proxy: &str| NodeSettings {
        webhook_proxy: Secret::parse(proxy).ok(),
        ..NodeSettings::default()
    };
    let new = |endpoint: &str| webhook(endpoint, None, Epoch(1), &through(&url)).unwrap();
    // Only the proxy would resolve this name.
    new("http://hooks.example/in").deliver(&[delivery()]).await.unwrap();
    assert_eq!(proxy.requests.lock().unwrap()[0].headers["host"], "hooks.example");
    let failure = new(&format!("{url}/in")).deliver(&[delivery()]).await.unwrap_err();
    assert!(failure.stored_text().contains("no public address"), "{failure}");
    assert_eq!(proxy.requests.lock().unwrap().len(), 1);
    let broken = &through("http://user:canary@:0");
    let result = webhook("http://hooks.example/", None, Epoch(1), broken);
    let reason = result.err().unwrap();
    assert!(reason.contains("PEAT_WEBHOOK_PROXY") && !reason.contains("canary"), "{reason}");
}

#[tokio::test]
async fn each_format_has_its_content_type_and_body_and_is_signed() {
    let receiver = Receiver::start(|_| StatusCode::OK.into_response()).await;
    let credentials = json!({ "signing_secrets": [FIRST_SECRET] }).to_string();
    let data = json!({ "text": "grüße" });
    let event = json!({
        "specversion": "1.0", "id": "ab".repeat(32), "source": "/orgs/acme/formations/alpha",
        "type": "dev.peat.document.change.v1", "subject": "a:1", "time": "1970-01-01T00:00:00Z", "partitionkey": "a:1",
        "sequence": "00000000000000000001", "datacontenttype": "application/json", "data": data,
    });
    for (format, batch_max, content_type, body) in [
        ("plain", Some(1), "application/json", json!([data])),
        ("cloudevents", None, "application/cloudevents+json", json!(event)),
        ("cloudevents", Some(2), "application/cloudevents-batch+json", json!([event, event])),
        ("cloudevents_binary", None, "application/json", json!(data)),
    ] {
        let sink_type = json!({ "Webhook": { "url": receiver.url(), "format": format, "batch_max": batch_max } });
        let destination =
            open(sink_type, Some(credentials.as_bytes()), Epoch(1), &private()).unwrap();
        destination.deliver(&vec![delivery(); batch_max.unwrap_or(1)]).await.unwrap();
        let request = receiver.requests.lock().unwrap().pop().unwrap();
        Webhook::new(FIRST_SECRET).unwrap().verify(&request.body, &request.headers).unwrap();
        assert_eq!(request.headers["content-type"], content_type);
        assert_eq!(serde_json::from_slice::<Value>(&request.body).unwrap(), body);
        for name in ["specversion", "id", "source", "type"] {
            let header =
                request.headers.get(format!("ce-{name}")).map(|value| value.to_str().unwrap());
            assert_eq!(header, event[name].as_str().filter(|_| format == "cloudevents_binary"));
        }
    }
}
