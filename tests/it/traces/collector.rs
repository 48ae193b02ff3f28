//! A real OpenTelemetry collector, and the spans that it passes on.
//!
//! ```text
//!  gateway ──► (mutual TLS proxy) ──► collector: gRPC or HTTP ──► this process
//! ```

use std::collections::BTreeMap;
use std::io::Read as _;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::routing::post;
use flate2::read::GzDecoder;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use peat_gateway_host::pem;
use prost::Message;
use rustls::server::WebPkiClientVerifier;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::certificates::TestCa;
use crate::support::key_servers::program;
use crate::support::{ports, wait_for};

type Recorded = Arc<Mutex<Vec<Bytes>>>;

/// A running collector.
pub(super) struct Collector {
    pub grpc_port: u16,
    pub http_port: u16,
    exported: Recorded,
    process: Child,
}

/// A span, with IDs in hex.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub name: String,
    pub trace: String,
    pub id: String,
    pub parent: String,
    pub links: Vec<String>,
    pub is_error: bool,
    pub time_ns: (u64, u64),
    /// The attributes of the span and of its resource.
    pub attributes: BTreeMap<String, String>,
}

impl Collector {
    /// Starts the collector, or returns `None` if it can't be installed.
    pub(super) async fn start() -> Option<Self> {
        let binary = program("otlp-collector", "tracing with a real collector")?;
        let exported = Recorded::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("its address"));
        let app = Router::new().route("/v1/traces", post(record)).with_state(exported.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        let grpc_port = ports::free();
        let http_port = ports::free();
        let process = Command::new(binary)
            .env_clear()
            .args(["start", "--batch-timeout", "20ms", "--otlp-exporter-endpoint", &url])
            .args(["--otlp-exporter-protocol", "http", "--otlp-exporter-compression", "gzip"])
            .args(["--otlp-grpc-endpoint", &format!("127.0.0.1:{grpc_port}")])
            .args(["--otlp-http-endpoint", &format!("127.0.0.1:{http_port}")])
            .stdout(Stdio::null())
            .spawn()
            .expect("the collector starts");
        let collector = Self { grpc_port, http_port, exported, process };
        for port in [grpc_port, http_port] {
            let connect = || TcpStream::connect(("127.0.0.1", port));
            wait_for("the collector to listen", Duration::from_secs(30), connect).await;
        }
        Some(collector)
    }

    /// Returns the encoded form of everything that has arrived, as text.
    pub(super) fn text(&self) -> String {
        text(&self.exported)
    }

    /// Returns all spans that have arrived.
    pub(super) fn spans(&self) -> Vec<Span> {
        let bodies = self.exported.lock().expect("no panic under the lock").clone();
        let decode = |body| ExportTraceServiceRequest::decode(body).expect("OTLP").resource_spans;
        let mut spans = Vec::new();
        for group in bodies.into_iter().flat_map(decode) {
            let resource = group.resource.unwrap_or_default().attributes;
            spans.extend(group.scope_spans.into_iter().flat_map(|scope| scope.spans).map(|span| {
                Span {
                    trace: hex::encode(span.trace_id),
                    id: hex::encode(span.span_id),
                    parent: hex::encode(span.parent_span_id),
                    links: span.links.iter().map(|link| hex::encode(&link.span_id)).collect(),
                    is_error: span.status.is_some_and(|status| status.code() == StatusCode::Error),
                    time_ns: (span.start_time_unix_nano, span.end_time_unix_nano),
                    attributes: resource.iter().chain(&span.attributes).map(attribute).collect(),
                    name: span.name,
                }
            }));
        }
        spans
    }

    /// Waits until `find` returns something for the spans that have arrived.
    pub(super) async fn wait_for<T>(&self, what: &str, find: impl Fn(&[Span]) -> Option<T>) -> T {
        wait_for(what, Duration::from_secs(60), || async {
            let mut spans = self.spans();
            find(&spans).ok_or_else(|| spans.split_off(spans.len().saturating_sub(20)))
        })
        .await
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

async fn record(State(exported): State<Recorded>, body: Bytes) {
    let mut plain = Vec::new();
    GzDecoder::new(&body[..]).read_to_end(&mut plain).expect("gzip");
    exported.lock().expect("no panic under the lock").push(plain.into());
}

fn text(recorded: &Recorded) -> String {
    let bytes = recorded.lock().expect("no panic under the lock").concat();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn attribute(attribute: &KeyValue) -> (String, String) {
    let value = match attribute.value.as_ref().and_then(|any| any.value.as_ref()) {
        Some(any_value::Value::StringValue(text)) => text.clone(),
        Some(any_value::Value::IntValue(number)) => number.to_string(),
        other => format!("{other:?}"),
    };
    (attribute.key.clone(), value)
}

/// Terminates mutual TLS in front of a port, and records what clients send.
pub(super) struct TlsProxy {
    pub url: String,
    received: Recorded,
    connections: Arc<AtomicUsize>,
}

impl TlsProxy {
    pub(super) async fn start(authority: &TestCa, port: u16) -> Self {
        let certificates = |text: &str| pem::parse_certificates(text.as_bytes()).expect("PEM");
        let own = authority.sign(2100);
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&authority.pem));
        let clients = WebPkiClientVerifier::builder_with_provider(
            roots.into(),
            peat_gateway_crypto::tls::provider(),
        )
        .build()
        .expect("a verifier");
        let key = pem::parse_private_key(own.key.as_bytes()).expect("PEM");
        let mut tls =
            rustls::ServerConfig::builder_with_provider(peat_gateway_crypto::tls::provider())
                .with_safe_default_protocol_versions()
                .expect("the defaults")
                .with_client_cert_verifier(clients)
                .with_single_cert(certificates(&own.cert), key)
                .expect("a certificate with its key");
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("https://{}", listener.local_addr().expect("its address"));
        let proxy = Self { url, received: Recorded::default(), connections: Arc::default() };
        let received = proxy.received.clone();
        let connections = proxy.connections.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                connections.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(relay(acceptor.accept(client), port, received.clone()));
            }
        });
        proxy
    }

    /// Returns the number of TCP connections so far.
    pub(super) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    /// Returns the decrypted bytes from all clients, as text.
    pub(super) fn text(&self) -> String {
        text(&self.received)
    }
}

async fn relay(
    client: tokio_rustls::Accept<TcpStream>,
    port: u16,
    received: Recorded,
) -> std::io::Result<()> {
    let (mut from_client, mut to_client) = tokio::io::split(client.await?);
    let (mut from_server, mut to_server) =
        TcpStream::connect(("127.0.0.1", port)).await?.into_split();
    let requests = async {
        let mut buffer = Vec::new();
        while from_client.read_buf(&mut buffer).await? > 0 {
            let bytes = Bytes::from(std::mem::take(&mut buffer));
            received.lock().expect("no panic under the lock").push(bytes.clone());
            to_server.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = requests => ended,
        ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
    }
}
