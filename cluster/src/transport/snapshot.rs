//! Snapshot transfer between nodes: a start message, then the file in chunks.
//!
//! The receiver writes a temporary file, verifies it, and loads the rows alongside the current state.
//! Only then is the snapshot passed to Raft. An interrupted transfer leaves nothing behind and
//! restarts from the beginning.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use openraft::Snapshot;
use openraft::raft::SnapshotResponse;
use openraft::type_config::alias::SnapshotOf;
use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::snapshot_chunk::Part;
use tonic::{Response, Status, Streaming};

use super::peers::{Lane, Peer};
use crate::raft::{TypeConfig, Vote};
use crate::store::{IncomingSnapshot, Machine, SnapshotData, SnapshotFile, Store};
use crate::wire::rpc;
use crate::wire::stored::{vote_from_stored, vote_to_stored};

/// Number of file bytes per message.
const CHUNK_BYTES: usize = 256 << 10;

/// Sends a snapshot and waits until the other node has installed it, however long its disk takes.
///
/// # Errors
/// The node is unreachable or rejected the snapshot, the file can't be read, or the transfer made
/// no progress for `stall`.
pub(crate) async fn send(
    peer: &Peer,
    vote: &Vote,
    snapshot: SnapshotOf<TypeConfig, SnapshotData>,
    stall: Duration,
) -> Result<SnapshotResponse<TypeConfig>, Status> {
    // Connect first. Otherwise each retry for a node that is down would write the whole state to a
    // file and delay log purging.
    peer.check_reachable().await?;
    let _kept_log = snapshot.snapshot.keep_log();
    let file = snapshot.snapshot.into_file().await;
    let file = file.map_err(|error| Status::internal(error.to_string()))?;
    let sent_bytes = Arc::new(AtomicU64::new(0));
    let start = proto::SnapshotChunk {
        part: Some(Part::Start(proto::SnapshotStart {
            vote: Some(vote_to_stored(vote)),
            header: Some(file.header().clone()),
            size: file.bytes(),
        })),
    };
    let all_bytes = file.bytes();
    tracing::info!(node = peer.node_id(), bytes = all_bytes, "sending a snapshot");
    let first = futures_util::stream::once(std::future::ready(start));
    let messages = first.chain(chunks(file, sent_bytes.clone()));
    let mut client = peer.raft(Lane::Snapshot)?;
    let call = client.install_snapshot(peer.request(messages)?);
    let mut call = std::pin::pin!(call);
    let mut seen_bytes = 0;
    let response = loop {
        match tokio::time::timeout(stall, &mut call).await {
            Ok(response) => break response.map(Response::into_inner)?,
            Err(_) => {
                let now_bytes = sent_bytes.load(Ordering::Relaxed);
                // A receiver that has all bytes is busy loading them. If the receiver dies, the
                // connection's keepalive ends the wait.
                if now_bytes == seen_bytes && now_bytes < all_bytes {
                    return Err(Status::deadline_exceeded("a snapshot transfer has stalled"));
                }
                seen_bytes = now_bytes;
            }
        }
    };
    let vote = rpc::required_vote(response.vote.as_ref());
    vote.map(SnapshotResponse::new).map_err(|error| Status::internal(error.to_string()))
}

/// Streams the file in chunks. A read error ends the stream early, and the receiver rejects the
/// truncated file.
fn chunks(
    file: SnapshotFile,
    sent_bytes: Arc<AtomicU64>,
) -> impl Stream<Item = proto::SnapshotChunk> + Send + 'static {
    futures_util::stream::unfold((file, 0), move |(file, offset)| {
        let sent_bytes = sent_bytes.clone();
        async move {
            match file.read_chunk(offset, CHUNK_BYTES).await {
                Ok(data) if data.is_empty() => None,
                Ok(data) => {
                    let next = offset + data.len() as u64;
                    sent_bytes.store(next, Ordering::Relaxed);
                    Some((proto::SnapshotChunk { part: Some(Part::Data(data)) }, (file, next)))
                }
                Err(error) => {
                    tracing::error!(%error, "could not read a snapshot to send it");
                    None
                }
            }
        }
    })
}

/// Receives a snapshot and passes it to Raft.
///
/// # Errors
/// The snapshot is corrupt, incomplete or from another cluster. The state is unchanged.
pub(crate) async fn receive(
    raft: &openraft::Raft<TypeConfig, Machine>,
    store: &Store,
    mut chunks: Streaming<proto::SnapshotChunk>,
) -> Result<proto::SnapshotResponse, Status> {
    let first = chunks.next().await.transpose()?.and_then(|chunk| chunk.part);
    let Some(Part::Start(start)) = first else {
        return Err(Status::invalid_argument("a snapshot must begin with a start message"));
    };
    let vote = start.vote.as_ref().map(vote_from_stored);
    let vote = vote.ok_or_else(|| Status::invalid_argument("the start message has no vote"))?;
    let mut incoming = blocking({
        let store = store.clone();
        move || store.receive_snapshot().map_err(failed)
    })
    .await?;
    let mut received_bytes = 0;
    while let Some(chunk) = chunks.next().await.transpose()? {
        let Some(Part::Data(data)) = chunk.part else {
            return Err(Status::invalid_argument("a snapshot must have only one start message"));
        };
        received_bytes += data.len() as u64;
        incoming = blocking(move || write(incoming, &data)).await?;
    }
    if received_bytes != start.size {
        return Err(Status::data_loss(format!(
            "the snapshot is {} bytes, but {received_bytes} were received",
            start.size
        )));
    }
    let data = incoming.finish().await.map_err(failed)?;
    let meta = data.meta().map_err(failed)?;
    tracing::info!(bytes = received_bytes, "received a snapshot");
    let installed = raft.install_full_snapshot(vote, Snapshot { meta, snapshot: data }).await;
    let response = installed.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(proto::SnapshotResponse { vote: Some(vote_to_stored(&response.vote)) })
}

fn write(mut incoming: IncomingSnapshot, data: &[u8]) -> Result<IncomingSnapshot, Status> {
    incoming.write(data).map(|()| incoming).map_err(failed)
}

/// Runs disk I/O on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let done = crate::blocking::blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string())).and_then(|result| result)
}

fn failed(error: impl std::fmt::Display) -> Status {
    Status::failed_precondition(format!("could not receive the snapshot: {error}"))
}
