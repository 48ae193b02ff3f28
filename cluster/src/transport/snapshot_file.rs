//! Exchanges a snapshot with a build of cluster version 9 or earlier, which expects its size and then the bytes of a file.
//! Such a transfer can't resume.

use std::io::{self, BufWriter, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::{StreamExt, stream};
use openraft::raft::SnapshotResponse;
use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::snapshot_chunk::Part;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::peers::{Lane, Peer};
use super::snapshot_io::{blocking, internal};
use crate::raft::{TypeConfig, Vote};
use crate::store::OutgoingSnapshot;
use crate::wire::rpc;
use crate::wire::stored::{vote_from_stored, vote_to_stored};

/// Number of bytes per message.
const CHUNK_BYTES: usize = 256 << 10;
/// Number of chunks between a blocking thread and the connection.
const CHUNKS_MAX: usize = 2;

/// Passes each write to a function.
struct Chunks<F>(F);

impl<F: FnMut(&[u8]) -> io::Result<()>> Write for Chunks<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends a snapshot and waits until the other node has installed it, however long its disk takes.
///
/// # Errors
/// The node is unreachable or rejected the snapshot, or the transfer made no progress for `stall`.
pub(super) async fn send(
    peer: &Peer,
    vote: &Vote,
    snapshot: OutgoingSnapshot,
    stall: Duration,
) -> Result<SnapshotResponse<TypeConfig>, Status> {
    let header = snapshot.header().map_err(internal)?;
    let measured = snapshot.clone();
    let size = blocking(move || {
        let mut size = 0;
        let count = |bytes: &[u8]| {
            size += bytes.len() as u64;
            Ok(())
        };
        measured.measure().and_then(|_| measured.write(&mut Chunks(count))).map_err(internal)?;
        Ok(size)
    });
    let size = size.await?;
    let sent_bytes = Arc::new(AtomicU64::new(0));
    tracing::info!(node = peer.node_id(), bytes = size, "sending a snapshot");
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let counter = sent_bytes.clone();
    tokio::spawn(blocking(move || {
        let send = |bytes: &[u8]| {
            counter.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            sender
                .blocking_send(Part::Data(Bytes::copy_from_slice(bytes)))
                .map_err(|_| io::ErrorKind::BrokenPipe.into())
        };
        // An error ends the stream early, and the receiver rejects the truncated file.
        snapshot.write(&mut BufWriter::with_capacity(CHUNK_BYTES, Chunks(send))).map_err(internal)
    }));
    let start = Part::Start(proto::SnapshotStart {
        vote: Some(vote_to_stored(vote)),
        header: Some(header),
        size,
    });
    let parts = stream::iter([start]).chain(ReceiverStream::new(chunks));
    let mut client = peer.raft(Lane::Snapshot)?;
    let call = client.install_snapshot(
        peer.request(parts.map(|part| proto::SnapshotChunk { part: Some(part) }))?,
    );
    let mut call = std::pin::pin!(call);
    let mut seen_bytes = 0;
    loop {
        if let Ok(response) = tokio::time::timeout(stall, &mut call).await {
            return rpc::required_vote(response?.get_ref().vote.as_ref())
                .map(SnapshotResponse::new)
                .map_err(internal);
        }
        // A receiver that has all bytes is busy loading them. If it dies, the connection's keepalive ends the wait.
        let now_bytes = sent_bytes.load(Ordering::Relaxed);
        if std::mem::replace(&mut seen_bytes, now_bytes) == now_bytes && now_bytes < size {
            return Err(Status::deadline_exceeded("a snapshot transfer has stalled"));
        }
    }
}

/// The bytes of a snapshot that is arriving. Reading blocks.
pub(crate) struct ArrivingFile {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for ArrivingFile {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(next) = self.chunks.blocking_recv() else { return Ok(0) };
            self.current = next;
        }
        let count = into.len().min(self.current.len());
        self.current.copy_to_slice(&mut into[..count]);
        Ok(count)
    }
}

/// Returns the sender's vote and its file. A stream that breaks ends the file early, which its reader detects.
///
/// # Errors
/// The stream doesn't begin with a start message.
pub(crate) async fn receive(
    mut messages: Streaming<proto::SnapshotChunk>,
) -> Result<(Vote, ArrivingFile), Status> {
    let first = messages.next().await.transpose()?.and_then(|chunk| chunk.part);
    let Some(Part::Start(proto::SnapshotStart { vote: Some(vote), .. })) = first else {
        return Err(Status::invalid_argument("a snapshot must begin with a start message"));
    };
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    tokio::spawn(async move {
        while let Some(Ok(proto::SnapshotChunk { part: Some(Part::Data(data)) })) =
            messages.next().await
            && sender.send(data).await.is_ok()
        {}
    });
    Ok((vote_from_stored(&vote), ArrivingFile { chunks, current: Bytes::new() }))
}
