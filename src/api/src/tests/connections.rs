//! Tests for connection limits and for the isolation of a connection's streams.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::Request;
use axum::routing::get;
use futures_util::StreamExt;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::ServerCertificate;
use crate::connections::{Limits, serve};

pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// A timeout that tests wait for. It must be long enough for a first request on a busy machine.
pub(super) const SHORT: Duration = Duration::from_secs(1);
pub(super) const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";

/// Returns limits that no test reaches.
pub(super) fn generous_limits() -> Limits {
    Limits {
        connections_max: 100,
        first_request_timeout: TIMEOUT * 10,
        idle_timeout: TIMEOUT * 10,
        keep_alive: TIMEOUT * 10,
    }
}

pub(super) struct Server {
    pub(super) address: std::net::SocketAddr,
    _task: AbortOnDropHandle<()>,
}

async fn start(limits: Limits) -> Server {
    start_with(None, limits).await
}

pub(super) async fn start_with(certificate: Option<ServerCertificate>, limits: Limits) -> Server {
    let breaks_off = || {
        let chunks = futures_util::stream::iter(0..2).map(|chunk| match chunk {
            0 => Ok::<_, Infallible>(Bytes::from_static(b"one")),
            _ => panic!("intentional panic in a live stream"),
        });
        std::future::ready(Body::from_stream(chunks))
    };
    let router = Router::new()
        .route("/", get(|| std::future::ready("here")))
        .route("/live", get(breaks_off))
        .route("/never", get(std::future::pending::<()>));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = serve(listener, certificate, router, limits, CancellationToken::new());
    Server { address, _task: AbortOnDropHandle::new(tokio::spawn(serving)) }
}

impl Server {
    pub(super) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// Opens an HTTP/2 connection. The returned task finishes when the connection closes.
    async fn connect_http2(
        &self,
    ) -> (http2::SendRequest<Body>, tokio::task::JoinHandle<hyper::Result<()>>) {
        let io = TokioIo::new(self.connect().await);
        let (client, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
        (client, tokio::spawn(connection))
    }
}

pub(super) fn request(path: &str) -> Request<Body> {
    Request::get(format!("http://x{path}")).body(Body::empty()).unwrap()
}

/// Sends a request on an HTTP/1.1 connection and reads the complete response.
pub(super) async fn round_trip(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    stream.write_all(REQUEST).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"here") {
        let read = tokio::time::timeout(TIMEOUT, stream.read_buf(&mut response)).await.unwrap();
        assert!(read.unwrap() > 0, "closed after {:?}", String::from_utf8_lossy(&response));
    }
}

/// Waits until the server closes a connection.
pub(super) async fn closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    // A connection reset counts as closed too.
    drop(tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut rest)).await.expect("never closed"));
}

#[tokio::test]
async fn a_connection_that_never_sends_a_request_is_closed() {
    let server = start(Limits { first_request_timeout: SHORT, ..generous_limits() }).await;
    let mut served = server.connect().await;
    round_trip(&mut served).await;
    // No data, a prefix that could be either HTTP version, and a partial request.
    for beginning in [&b""[..], b"PRI * HT", b"GET / HT"] {
        let started = Instant::now();
        let mut silent = server.connect().await;
        silent.write_all(beginning).await.unwrap();
        closed(&mut silent).await;
        assert!(started.elapsed() >= SHORT, "{beginning:?}: {:?}", started.elapsed());
    }
    round_trip(&mut served).await;
}

#[tokio::test]
async fn an_idle_connection_is_closed_and_one_with_an_in_flight_request_is_not() {
    let server = start(Limits { idle_timeout: SHORT, ..generous_limits() }).await;
    let (mut client, waiting) = server.connect_http2().await;
    let never = tokio::spawn(client.send_request(request("/never")));
    let mut idle = server.connect().await;
    round_trip(&mut idle).await;
    closed(&mut idle).await;
    let (mut client, idle) = server.connect_http2().await;
    assert_eq!(client.send_request(request("/")).await.unwrap().status(), 200);
    // The server sends GOAWAY first, so the connection closes without an error.
    tokio::time::timeout(TIMEOUT, idle).await.unwrap().unwrap().unwrap();
    assert!(!waiting.is_finished() && !never.is_finished());
    never.abort();
}

#[tokio::test]
async fn an_http2_connection_that_ignores_pings_is_closed() {
    let server = start(Limits { keep_alive: SHORT, ..generous_limits() }).await;
    let mut dead = server.connect().await;
    // Send the preface and empty settings, then ignore the server's pings.
    dead.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    closed(&mut dead).await;
}

#[tokio::test]
async fn a_connection_over_the_limit_is_served_when_another_one_closes() {
    let server = start(Limits { connections_max: 1, ..generous_limits() }).await;
    let mut first = server.connect().await;
    round_trip(&mut first).await;
    let mut second = server.connect().await;
    second.write_all(REQUEST).await.unwrap();
    let mut response = [0; 1];
    assert!(tokio::time::timeout(SHORT, second.read_exact(&mut response)).await.is_err());
    drop(first);
    tokio::time::timeout(TIMEOUT, second.read_exact(&mut response)).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_panic_in_a_live_stream_resets_only_that_stream() {
    let server = start(generous_limits()).await;
    let (mut client, connection) = server.connect_http2().await;
    let stream = client.send_request(request("/live")).await.unwrap();
    let other = client.send_request(request("/never"));
    let broken = axum::body::to_bytes(Body::new(stream.into_body()), 100);
    assert!(tokio::time::timeout(TIMEOUT, broken).await.unwrap().is_err());
    assert_eq!(client.send_request(request("/")).await.unwrap().status(), 200);
    assert!(!connection.is_finished());
    drop(other);
}
