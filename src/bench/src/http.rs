//! The benchmarks' HTTP client: single connections without TLS, pools or retries, so that a benchmark decides what
//! goes where.

use std::error::Error as _;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::{http1, http2};
use hyper::header::{CONTENT_TYPE, HOST, TE};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

/// A request with a JSON body, or a gRPC call.
pub(super) struct Request {
    method: String,
    path: String,
    body: Bytes,
    is_grpc: bool,
}

impl Request {
    pub(super) fn get(path: impl Into<String>) -> Self {
        Self::json("GET", path, String::new())
    }

    pub(super) fn json(method: &str, path: impl Into<String>, body: impl Into<String>) -> Self {
        Self {
            method: method.to_owned(),
            path: path.into(),
            body: body.into().into(),
            is_grpc: false,
        }
    }

    pub(super) fn grpc(path: &str, message: &[u8]) -> Self {
        let length = (message.len() as u32).to_be_bytes();
        let body = [&[0], &length[..], message].concat().into();
        Self { method: "POST".to_owned(), path: path.to_owned(), body, is_grpc: true }
    }
}

/// A complete response.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Bytes,
}

impl Response {
    /// Whether the response is a success with a body. In gRPC, a response without a message is an error.
    pub(super) fn is_ok(&self) -> bool {
        self.status == 200 && !self.body.is_empty()
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

/// A connection to `host:port`.
pub(super) struct Connection {
    host: String,
    sender: Sender,
}

impl Connection {
    pub(super) async fn http1(host: &str) -> anyhow::Result<Self> {
        let (sender, connection) = http1::handshake(connect(host).await?).await?;
        tokio::spawn(connection);
        Ok(Self { host: host.to_owned(), sender: Sender::Http1(sender) })
    }

    pub(super) async fn http2(host: &str) -> anyhow::Result<Self> {
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), connect(host).await?).await?;
        tokio::spawn(connection);
        Ok(Self { host: host.to_owned(), sender: Sender::Http2(sender) })
    }

    /// Returns a connection for another client: the same one with HTTP/2, and otherwise a new one.
    pub(super) async fn share(&self) -> anyhow::Result<Self> {
        match &self.sender {
            Sender::Http1(_) => Self::http1(&self.host).await,
            Sender::Http2(sender) => {
                Ok(Self { host: self.host.clone(), sender: Sender::Http2(sender.clone()) })
            }
        }
    }

    /// Sends a request, and waits for its whole response.
    pub(super) async fn send(&mut self, request: Request) -> anyhow::Result<Response> {
        let head = hyper::Request::builder().method(request.method.as_str());
        let head = if request.is_grpc {
            head.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers")
        } else {
            head.header(CONTENT_TYPE, "application/json")
        };
        let body = Full::new(request.body);
        let response = match &mut self.sender {
            Sender::Http1(sender) => {
                sender.ready().await?;
                sender
                    .send_request(head.uri(request.path).header(HOST, &self.host).body(body)?)
                    .await?
            }
            Sender::Http2(sender) => {
                let uri = ["http://", &self.host, &request.path].concat();
                sender.send_request(head.uri(uri).body(body)?).await?
            }
        };
        let status = response.status().as_u16();
        Ok(Response { status, body: response.into_body().collect().await?.to_bytes() })
    }
}

/// Sends one request on a connection of its own.
pub(super) async fn send(host: &str, request: Request) -> anyhow::Result<Response> {
    Connection::http1(host).await?.send(request).await
}

/// Whether a request has failed before the server processed it, so that it may be sent elsewhere.
pub(super) fn was_not_processed(error: &anyhow::Error) -> bool {
    let Some(error) = error.downcast_ref::<hyper::Error>() else { return false };
    let is_refused = |cause: &h2::Error| {
        cause.is_remote()
            && (cause.is_go_away() || cause.reason() == Some(h2::Reason::REFUSED_STREAM))
    };
    error.is_canceled()
        || error.source().and_then(|cause| cause.downcast_ref()).is_some_and(is_refused)
}

async fn connect(host: &str) -> std::io::Result<TokioIo<TcpStream>> {
    let stream = TcpStream::connect(host).await?;
    stream.set_nodelay(true)?;
    Ok(TokioIo::new(stream))
}
