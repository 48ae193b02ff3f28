//! Reads the streams of a link, and queues their frames within its memory limits.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use iroh::endpoint::{Connection, RecvStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep_until};

use super::held::HeldStreams;
use super::{LinkEvent, Memory, Queued, SMALL_PAYLOAD_BYTES_MAX, Stream};
use crate::batch;
use crate::frame::{
    Frame, FrameError, FrameHeader, FrameKind, FrameLimits, read_header, read_payload,
};
use crate::link_stats::{Expected, Traffic};
use crate::reservation::{RESERVED_BYTES_MIN, Reserve};

/// The queue and the limits that all stream readers of a link share.
pub(super) struct Inbound {
    pub(super) limits: FrameLimits,
    pub(super) large: Arc<Semaphore>,
    pub(super) reserve: Arc<OnceLock<Reserve>>,
    pub(super) events: mpsc::Sender<Queued>,
    pub(super) traffic: Arc<Traffic>,
    pub(super) held: Arc<HeldStreams>,
}

/// Reads every stream of a connection until it closes. The number of readers is bounded, by QUIC for the
/// peer's streams and by permits for outbound streams. They share this task, and one that waits blocks no other.
pub(super) async fn read_all(
    connection: Connection,
    inbound: Inbound,
    mut own_streams: mpsc::Receiver<Stream>,
) {
    let mut readers = FuturesUnordered::new();
    // On its own task, because this loop runs several times per frame.
    tokio::spawn(ignore_heartbeats(connection.clone()));
    // Both outlive an iteration, because creating either takes a lock.
    let mut accepted = pin!(connection.accept_bi());
    let mut closing = pin!(sleep_until(Instant::now()));
    loop {
        let due_at = inbound.held.due_at();
        // Most streams are closed by the next frame, so the timer is postponed only once it has fired.
        if let Some(due_at) = due_at.filter(|at| closing.is_elapsed() || *at < closing.deadline()) {
            closing.as_mut().reset(due_at);
        }
        tokio::select! {
            biased;
            Some(stream) = own_streams.recv() => readers.push(inbound.read_stream(stream)),
            () = &mut closing, if due_at.is_some() => {
                if inbound.held.due_at().is_some_and(|at| at <= Instant::now()) {
                    inbound.held.close();
                }
            }
            opened = &mut accepted => {
                let Ok((send, receive)) = opened else { break };
                readers.push(inbound.read_stream(Stream { send, receive, permit: None }));
                accepted.set(connection.accept_bi());
            }
            // Last, so that a long batch can't keep new streams from being accepted.
            Some(()) = readers.next() => {}
        }
    }
    // Complete frames are still delivered. The readers then exit, because their streams have failed.
    while readers.next().await.is_some() {}
    inbound.held.close();
}

/// Stops the peer's unidirectional streams until the connection closes.
async fn ignore_heartbeats(connection: Connection) {
    while let Ok(mut heartbeats) = connection.accept_uni().await {
        // The stream was just opened and nothing else holds it, so it can be stopped.
        drop(heartbeats.stop(0_u32.into()));
    }
}

/// Why reading a stream stopped.
enum Ended {
    /// The stream ended or failed, or the receiver was dropped.
    Quietly,
    /// The peer sent an invalid frame.
    Malformed(FrameError),
}

impl From<FrameError> for Ended {
    fn from(error: FrameError) -> Self {
        match error {
            // A stream reset or a lost connection isn't a protocol violation by the peer.
            FrameError::Io(error) => {
                tracing::debug!(%error, "mesh stream ended early");
                Self::Quietly
            }
            error => Self::Malformed(error),
        }
    }
}

impl Inbound {
    /// Reads one stream until it ends or fails, or the receiver is dropped.
    async fn read_stream(&self, mut stream: Stream) {
        let ended = self.read_frames(&mut stream.receive).await;
        match ended {
            // Delivery fails only if the link's receiver was dropped.
            Err(Ended::Malformed(error)) => {
                drop(self.forward(LinkEvent::Malformed(error), Memory::default()).await);
            }
            // A peer that has sent a reconciliation request waits for the end of the response.
            Ok(Some(FrameKind::DeltaSync | FrameKind::StateSnapshot | FrameKind::SyncBatch))
                if stream.permit.is_none() =>
            {
                self.held.hold(stream.send);
            }
            Ok(_) | Err(Ended::Quietly) => {}
        }
    }

    /// Returns the kind of the stream's last frame.
    async fn read_frames(&self, receive: &mut RecvStream) -> Result<Option<FrameKind>, Ended> {
        let mut last = None;
        while let Some(header) = read_header(receive, &self.limits).await? {
            last = Some(header.kind);
            let mut expected = self.traffic.expect(1);
            let read = self.read_body(receive, header, &mut expected).await;
            if matches!(read, Err(Ended::Quietly)) {
                expected.abandon();
            }
            read?;
        }
        Ok(last)
    }

    async fn read_body(
        &self,
        receive: &mut RecvStream,
        header: FrameHeader,
        expected: &mut Expected,
    ) -> Result<(), Ended> {
        if header.kind == FrameKind::SyncBatch {
            return self.read_batch(receive, header.payload_bytes, expected).await;
        }
        let (frame, memory) = self.read_frame(receive, header).await?;
        self.forward(LinkEvent::Frame(frame), memory).await
    }

    /// Reads a batch entry by entry, because a whole batch may not fit in memory.
    async fn read_batch(
        &self,
        receive: &mut RecvStream,
        bytes: usize,
        expected: &mut Expected,
    ) -> Result<(), Ended> {
        let entries = batch::read_start(receive, &self.limits).await?;
        expected.announce_entries(entries.into());
        let truncated = || FrameError::Truncated { field: "batch" };
        let mut left = bytes.checked_sub(batch::START_BYTES).ok_or_else(truncated)?;
        for _ in 0..entries {
            let header = read_header(receive, &self.limits).await?.ok_or_else(truncated)?;
            left = left.checked_sub(header.frame_bytes()).ok_or_else(truncated)?;
            if batch::takes(header.kind) {
                let (frame, memory) = self.read_frame(receive, header).await?;
                let event = match entries {
                    1 => LinkEvent::Frame(frame),
                    _ => LinkEvent::Listed(frame),
                };
                self.forward(event, memory).await?;
            } else {
                read_payload(receive, header, &self.limits).await?;
            }
            expected.end(1);
        }
        if left > 0 { Err(FrameError::Trailing { bytes: left }.into()) } else { Ok(()) }
    }

    async fn read_frame(
        &self,
        receive: &mut RecvStream,
        header: FrameHeader,
    ) -> Result<(Frame, Memory), Ended> {
        let large = if header.payload_bytes > SMALL_PAYLOAD_BYTES_MAX {
            // The semaphore is never closed, so this waits until it succeeds.
            Arc::clone(&self.large).acquire_owned().await.ok()
        } else {
            None
        };
        let reservation =
            match self.reserve.get().filter(|_| header.payload_bytes >= RESERVED_BYTES_MIN) {
                Some(reserve) => tokio::select! {
                    reservation = reserve(header.payload_bytes) => Some(reservation),
                    () = self.events.closed() => return Err(Ended::Quietly),
                },
                None => None,
            };
        Ok((read_payload(receive, header, &self.limits).await?, Memory { large, reservation }))
    }

    async fn forward(&self, event: LinkEvent, memory: Memory) -> Result<(), Ended> {
        let slot = self.events.reserve().await.map_err(|_| Ended::Quietly)?;
        self.traffic.events.fetch_add(1, Ordering::Relaxed);
        slot.send(Queued { event, memory });
        Ok(())
    }
}
