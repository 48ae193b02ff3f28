//! Streams a snapshot of the entire state, as used by `peat-gateway snapshot save`.

use std::io::{self, Write};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use peat_gateway_cluster::backup::SnapshotError;
use peat_gateway_control::SnapshotSource;
use peat_gateway_host::blocking::block_on;
use peat_gateway_state::version_gates::IDENTITY_FROM;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::layers::INDEX;
use super::problem::Failure;
use super::request::ReadRequest;

/// The size of a snapshot chunk in bytes.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum number of chunks queued for the client. When the queue is full, reading the state blocks.
const CHUNKS_AHEAD: usize = 4;
/// How long a client may take to read one chunk. A stalled snapshot keeps old rows on disk.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(get_snapshot))
}

/// Streams a snapshot of the entire state at the requested consistency. Secrets in it are encrypted.
/// The stream is self-verifying: `peat-gateway snapshot inspect` reports whether it is complete. A client without a
/// `User-Agent`, or with an older `peat-cluster-version/N` in it, gets the snapshot in a wrapper that older builds can verify.
#[utoipa::path(
    get,
    path = "/cluster/snapshot",
    tag = "cluster",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream"))
)]
async fn get_snapshot(
    State(api): State<Api>,
    headers: HeaderMap,
    request: ReadRequest<()>,
) -> Result<Response, Failure> {
    let permit = api.service.capacity.snapshots.take()?;
    let reply = api.service.snapshots.export(&request.call, version_max(&headers)).await?;
    Ok(download(&api, reply.value, permit))
}

/// Returns the response that streams a snapshot.
pub(super) fn download(
    api: &Api,
    source: SnapshotSource,
    permit: OwnedSemaphorePermit,
) -> Response {
    let index = source.index;
    let (chunks, body) = mpsc::channel(CHUNKS_AHEAD);
    let to = Chunks {
        buffer: Vec::with_capacity(CHUNK_BYTES),
        chunks,
        runtime: Handle::current(),
        shutdown: api.shutdown.clone(),
    };
    tokio::task::spawn_blocking(move || stream(source, to, permit));
    let mut response = Response::new(Body::from_stream(ReceiverStream::new(body)));
    let headers = response.headers_mut();
    headers.insert(INDEX, index.into());
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let name = format!("attachment; filename=\"peat-gateway-{index}.snapshot\"");
    if let Ok(name) = HeaderValue::from_str(&name) {
        headers.insert(header::CONTENT_DISPOSITION, name);
    }
    response
}

/// Returns the newest cluster version whose snapshots the client can verify.
fn version_max(headers: &HeaderMap) -> u16 {
    // The released CLI sends no `User-Agent`, unlike browsers and tools that don't verify the download.
    let Some(agent) = headers.get(header::USER_AGENT) else { return IDENTITY_FROM };
    let mut products = agent.to_str().unwrap_or_default().split_whitespace();
    products
        .find_map(|product| product.strip_prefix("peat-cluster-version/")?.parse().ok())
        .unwrap_or(u16::MAX)
}

/// Writes the snapshot into the body. A failure aborts the connection, because the status was
/// already sent.
fn stream(source: SnapshotSource, mut to: Chunks, _permit: OwnedSemaphorePermit) {
    let index = source.index;
    match (source.write)(&mut to) {
        Ok(()) => {}
        Err(error) => {
            let (SnapshotError::Rejected(reason) | SnapshotError::Failed(reason)) = &error;
            tracing::warn!(index, reason, "snapshot stream was aborted");
            // Sending fails if the client has disconnected, and then nobody needs the error.
            to.send(Err(io::Error::other(error))).ok();
        }
    }
}

/// A writer for the response body. It blocks its own thread on the client, not the runtime.
struct Chunks {
    buffer: Vec<u8>,
    chunks: mpsc::Sender<io::Result<Bytes>>,
    runtime: Handle,
    shutdown: CancellationToken,
}

impl Chunks {
    fn send(&self, chunk: io::Result<Bytes>) -> io::Result<()> {
        block_on(&self.runtime, async {
            tokio::select! {
                sent = tokio::time::timeout(STALL_TIMEOUT, self.chunks.send(chunk)) => match sent {
                    Ok(Ok(())) => Ok(()),
                    Ok(Err(_)) => Err(io::Error::other("the client disconnected")),
                    Err(_) => Err(io::Error::other("the client stopped reading")),
                },
                () = self.shutdown.cancelled() => Err(io::Error::other("the node is stopping")),
            }
        })?
    }
}

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(bytes.get(..taken).unwrap_or_default());
        if self.buffer.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let next = Vec::with_capacity(CHUNK_BYTES);
        let full = std::mem::replace(&mut self.buffer, next);
        self.send(Ok(full.into()))
    }
}
