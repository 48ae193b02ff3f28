//! Sends a snapshot to another node, one compressed part at a time.
//!
//! ```text
//!  sender    ── where are you? ──►   ── rows after key K ──►   ── the last rows ──►
//!  receiver  ◄──── at key K ──────   ◄───── at key L ───────   ◄──── installed ────
//! ```
//!
//! Each response says where to continue, so an interrupted transfer resumes. A part is sized to take a fraction of a
//! second, so that heartbeats don't queue behind it on a narrow link. `node::snapshot_receiver` is the other side.

use std::io::{self, Read, Write};
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use openraft::raft::SnapshotResponse;
use openraft::type_config::alias::SnapshotOf;
use peat_gateway_proto::snapshot as proto;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::peers::{Lane, Peer};
use super::snapshot_io::{blocking, internal};
use crate::raft::{TypeConfig, Vote};
use crate::store::{OutgoingSnapshot, SnapshotData};
use crate::wire::stored::{vote_from_stored, vote_to_stored};

/// Minimum target for a part's uncompressed size.
const PART_BYTES_MIN: usize = 32 << 10;
/// Maximum target for a part's uncompressed size. Its last row may exceed it.
const PART_BYTES_MAX: usize = 4 << 20;
/// Maximum size of a part once it is decompressed.
const DECOMPRESSED_BYTES_MAX: u64 = 64 << 20;
/// How long a part should take, besides a round trip.
const PART_TIME: Duration = Duration::from_millis(200);
/// Delay before an interrupted transfer resumes.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Number of part timeouts for which a transfer may make no progress. It then starts again with a newer snapshot, because
/// its view keeps deleted rows on the disk.
const STALLED_TIMEOUTS_MAX: u32 = 5;

/// Sends a snapshot and waits until the other node has installed it.
///
/// # Errors
/// The node is unreachable, has rejected the snapshot or has lost what it received, or the rows can't be read.
pub(crate) async fn send(
    peer: &Peer,
    vote: &Vote,
    snapshot: SnapshotOf<TypeConfig, SnapshotData>,
    part_timeout: Duration,
) -> Result<SnapshotResponse<TypeConfig>, Status> {
    let SnapshotData::Held(snapshot) = snapshot.snapshot else {
        return Err(Status::internal("a snapshot that was received can't be sent"));
    };
    let part = proto::SnapshotPart {
        vote: Some(vote_to_stored(vote)),
        header: Some(snapshot.header().map_err(internal)?),
        ..proto::SnapshotPart::default()
    };
    // Each retry for a node that is down would otherwise delay log purging.
    peer.check_reachable().await?;
    let _kept_log = snapshot.keep_log();
    let began = Instant::now();
    let mut transfer = Transfer {
        peer,
        snapshot,
        part,
        part_timeout,
        part_bytes: PART_BYTES_MIN,
        fastest: Duration::MAX,
    };
    let log = |status: &Status| peer.log_snapshot_failure(status);
    let response = match transfer.call(transfer.part.clone()).await {
        Err(status) if status.code() == Code::DeadlineExceeded => {
            proto::SnapshotPartResponse::default()
        }
        response => response.inspect_err(log)?,
    };
    let vote = transfer.run(response).await.inspect_err(log)?;
    tracing::info!(node = peer.node_id(), seconds = began.elapsed().as_secs(), "sent a snapshot");
    Ok(SnapshotResponse::new(vote))
}

struct Transfer<'p> {
    peer: &'p Peer,
    snapshot: OutgoingSnapshot,
    /// What all parts have in common, and the receiver's last key.
    part: proto::SnapshotPart,
    part_timeout: Duration,
    part_bytes: usize,
    /// The shortest time that a part has taken, which is about a round trip.
    fastest: Duration,
}

impl Transfer<'_> {
    /// Continues from a response until the receiver returns its vote.
    async fn run(&mut self, mut response: proto::SnapshotPartResponse) -> Result<Vote, Status> {
        if response.vote.is_none() {
            let snapshot = self.snapshot.clone();
            self.part.total_bytes = blocking(move || snapshot.measure().map_err(internal)).await?;
            tracing::info!(
                node = self.peer.node_id(),
                bytes = self.part.total_bytes,
                "sending a snapshot"
            );
        }
        loop {
            if let Some(vote) = &response.vote {
                return Ok(vote_from_stored(vote));
            }
            if response.last_key.is_empty() && !self.part.after_key.is_empty() {
                return Err(Status::aborted(
                    "the node has lost the part of the snapshot that it had received",
                ));
            }
            self.part.after_key = response.last_key;
            response = self.send_next().await?;
        }
    }

    /// Sends the rows after the receiver's last key, and retries while the connection is interrupted.
    async fn send_next(&mut self) -> Result<proto::SnapshotPartResponse, Status> {
        let give_up_at = Instant::now() + self.part_timeout * STALLED_TIMEOUTS_MAX;
        loop {
            let snapshot = self.snapshot.clone();
            let mut part = self.part.clone();
            let bytes = self.part_bytes;
            let part = blocking(move || {
                let rows = snapshot.rows_after(&part.after_key, bytes).map_err(internal)?;
                part.rows = compress(&rows.encoded).map_err(internal)?;
                part.is_last = rows.is_last;
                Ok(part)
            });
            let part = part.await?;
            let began = Instant::now();
            let result = self.call(part).await;
            let elapsed = began.elapsed();
            if result.is_ok() {
                self.fastest = self.fastest.min(elapsed);
            }
            let wanted = PART_TIME + self.fastest.min(elapsed);
            let next_bytes = match &result {
                Ok(_) if elapsed < wanted => bytes + bytes / 2,
                Ok(_) if elapsed < wanted * 2 => bytes,
                _ => bytes / 2,
            };
            self.part_bytes = next_bytes.clamp(PART_BYTES_MIN, PART_BYTES_MAX);
            match result {
                Err(status) if !is_rejection(&status) && Instant::now() < give_up_at => {
                    tracing::debug!(node = self.peer.node_id(), %status, "a snapshot transfer was interrupted; resuming");
                    sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    async fn call(&self, part: proto::SnapshotPart) -> Result<proto::SnapshotPartResponse, Status> {
        let mut client = self.peer.snapshots()?;
        let call = self.peer.request(part)?;
        let Ok(response) = timeout(self.part_timeout, client.send_snapshot_part(call)).await else {
            self.peer.reconnect(Lane::Snapshot);
            return Err(Status::deadline_exceeded("a snapshot transfer has stalled"));
        };
        response.map(tonic::Response::into_inner)
    }
}

/// Whether the receiver has responded, so that sending the same rows again wouldn't help.
fn is_rejection(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::FailedPrecondition
            | Code::InvalidArgument
            | Code::PermissionDenied
            | Code::Unimplemented
    )
}

fn compress(rows: &[u8]) -> io::Result<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(2));
    encoder.write_all(rows)?;
    encoder.finish().map(Bytes::from)
}

/// Returns a part's rows. Rows beyond the limit are cut off, which their checks then detect.
pub(crate) fn decompress(part: &[u8]) -> io::Result<Vec<u8>> {
    let mut rows = Vec::new();
    GzDecoder::new(part).take(DECOMPRESSED_BYTES_MAX).read_to_end(&mut rows)?;
    Ok(rows)
}
