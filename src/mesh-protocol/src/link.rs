//! An authenticated sync connection that sends and receives frames.
//!
//! ```text
//!   peer's streams ──┐                                    ┌── one stream per frame ──► peer
//!   our streams'     ├─► a reader each ─► bounded queue   │
//!   receiving halves ┘                        │           │
//!                                        Link::recv   LinkSender::send
//! ```
//!
//! Released peat-mesh versions use streams in three ways: one frame per stream; several frames on one stream,
//! of which old receivers read only the first; or one persistent bidirectional stream, which *this* side may
//! have opened. Reading every stream to its end and writing one frame per stream interoperates with all three.
//!
//! Receive and send in different tasks, and never block receiving on sending. Released versions respond to
//! each frame on a stream of their own, and keep the original stream open until that succeeds. A side that
//! stops reading soon can't send either, and the two deadlock.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use iroh::endpoint::{Connection, ConnectionError, RecvStream, SendStream, WriteError};
use iroh::{EndpointId, TransportAddr};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;

use crate::batch;
use crate::dialect::Dialect;
use crate::frame::{
    Frame, FrameError, FrameHeader, FrameKind, FrameLimits, read_header, read_payload,
};
use crate::internal::{RESERVED_BYTES_MIN, Reservation, Reserve};
pub use crate::link_stats::LinkStats;
use crate::link_stats::{Expected, Traffic};

/// Maximum number of events queued for the receiver. At the limit, readers block and QUIC applies backpressure.
pub const INBOUND_EVENTS_MAX: usize = 64;
/// Payloads above this size in bytes are read one at a time per link, each only after the previous one was
/// consumed, so that a peer cannot exhaust memory with partially sent frames.
pub const SMALL_PAYLOAD_BYTES_MAX: usize = 256 << 10;
/// Maximum number of in-flight outbound frames, including those whose streams are still open for responses.
/// Further frames wait. Released peat-mesh versions accept 100 concurrent streams.
pub const OUTBOUND_STREAMS_MAX: usize = 64;

/// Input received from a peer.
#[derive(Debug)]
pub enum LinkEvent {
    /// The peer sent a frame.
    Frame(Frame),
    /// One entry of a multi-entry batch. Entries are delivered one by one, and the peer doesn't expect a reply
    /// to each.
    Listed(Frame),
    /// The peer sent an invalid frame. The rest of that stream is ignored, and other streams continue.
    Malformed(FrameError),
}

/// Why a link closed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum LinkClosed {
    /// The peer closed the connection.
    ByPeer {
        /// The application code with which the peer closed the connection.
        code: u64,
        /// The text that the peer sent with its close code.
        reason: String,
    },
    /// This side closed the connection.
    ByUs,
    /// The connection was lost, for the given reason.
    Lost(String),
}

/// A frame was not sent, or was sent only partially.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The frame cannot be sent at all.
    #[error("failed to send frame: the frame is invalid")]
    Frame(#[source] FrameError),
    /// The peer stopped the stream.
    #[error("failed to send frame: the peer stopped the stream")]
    Stopped,
    /// The link is closed.
    #[error("failed to send frame: the link is closed")]
    Closed,
}

/// A queued event, with the memory permit that a large one holds.
struct Queued {
    event: LinkEvent,
    memory: Memory,
}

/// What a payload needed before it was read.
#[derive(Default)]
struct Memory {
    /// Released when the event is received.
    large: Option<OwnedSemaphorePermit>,
    reservation: Option<Reservation>,
}

/// An authenticated connection. Dropping it closes the connection with code 0.
pub struct Link {
    sender: LinkSender,
    events: mpsc::Receiver<Queued>,
    events_received: u64,
    dialect: Dialect,
    pub(crate) reserve: Arc<OnceLock<Reserve>>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Link")
            .field("sender", &self.sender)
            .field("dialect", &self.dialect)
            .finish_non_exhaustive()
    }
}

/// The sending half of a link. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LinkSender {
    connection: Connection,
    readers: Readers,
    outbound: Arc<Semaphore>,
    traffic: Arc<Traffic>,
}

impl Link {
    /// Takes over a connection after its handshake.
    pub(crate) fn start(connection: Connection, dialect: Dialect) -> Self {
        let (events_in, events) = mpsc::channel(INBOUND_EVENTS_MAX);
        let (streams, own_streams) = mpsc::channel(OUTBOUND_STREAMS_MAX);
        let traffic = Arc::new(Traffic::default());
        let reserve = Arc::default();
        let inbound = Inbound {
            reserve: Arc::clone(&reserve),
            // On a slow link, a stream may wait minutes for its turn. Only the link as a whole can stall.
            limits: FrameLimits { stall_max: Duration::MAX, ..FrameLimits::default() },
            large: Arc::new(Semaphore::new(1)),
            events: events_in,
            traffic: Arc::clone(&traffic),
        };
        tokio::spawn(read_all(connection.clone(), inbound, own_streams));
        let sender = LinkSender {
            connection,
            readers: Readers { streams },
            outbound: Arc::new(Semaphore::new(OUTBOUND_STREAMS_MAX)),
            traffic,
        };
        Self { sender, events, events_received: 0, dialect, reserve }
    }

    /// Returns how the peer authenticated.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Returns the peer's endpoint ID, as authenticated by TLS.
    #[must_use]
    pub fn peer_id(&self) -> EndpointId {
        self.sender.peer_id()
    }

    /// Returns the peer's current address, if any.
    #[must_use]
    pub fn remote_address(&self) -> Option<SocketAddr> {
        remote_address(&self.sender.connection)
    }

    /// Waits for the next event. Returns `None` once the connection is closed and the queue is drained. Events
    /// are ordered within a stream, but not across streams. Cancel-safe.
    pub async fn recv(&mut self) -> Option<LinkEvent> {
        self.receive_reserved().await.map(|(event, _)| event)
    }

    pub(crate) async fn receive_reserved(&mut self) -> Option<(LinkEvent, Option<Reservation>)> {
        let Queued { event, memory: Memory { large, reservation } } = self.events.recv().await?;
        drop(large);
        self.events_received += 1;
        Some((event, reservation))
    }

    /// Returns the number of events that [`Link::recv`] has returned.
    #[must_use]
    pub fn events_received(&self) -> u64 {
        self.events_received
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.sender.connection
    }

    /// Returns the sending half.
    #[must_use]
    pub fn sender(&self) -> LinkSender {
        self.sender.clone()
    }

    /// Sends a frame; see [`LinkSender::send`].
    ///
    /// # Errors
    /// See [`SendError`].
    pub async fn send(&self, frame: Frame) -> Result<(), SendError> {
        self.sender.send(frame).await
    }

    /// Closes the connection. Data that is still in flight may be lost.
    pub fn close(&self, code: u32, reason: &str) {
        self.sender.close(code, reason);
    }

    /// Waits until the connection is closed.
    pub async fn closed(&self) -> LinkClosed {
        self.sender.closed().await
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.sender.close(0, "");
    }
}

impl LinkSender {
    /// Returns the peer's endpoint ID, as authenticated by TLS.
    #[must_use]
    pub fn peer_id(&self) -> EndpointId {
        self.connection.remote_id()
    }

    /// Returns the total number of entries that the peer's batches have declared so far.
    #[must_use]
    pub fn entries_announced(&self) -> u64 {
        self.traffic.entries_announced.load(Ordering::Relaxed)
    }

    /// Returns how many announced batch entries are still to be received.
    #[must_use]
    pub fn entries_left(&self) -> u64 {
        self.entries_announced().saturating_sub(self.traffic.entries_ended.load(Ordering::Relaxed))
    }

    /// Returns the link's counters.
    #[must_use]
    pub fn stats(&self) -> LinkStats {
        let open_requests = OUTBOUND_STREAMS_MAX - self.outbound.available_permits();
        LinkStats::read(&self.connection, &self.traffic, open_requests)
    }

    /// Returns the link's load: the sent frames that the peer is still processing, plus the frames and batches that
    /// it has begun to send.
    #[must_use]
    pub fn load(&self) -> watch::Receiver<usize> {
        self.traffic.load.subscribe()
    }

    /// Sets how many streams the peer may have open. A lower limit takes effect as the streams that it was already
    /// granted are used up.
    pub fn limit_peer_streams(&self, count: u32) {
        self.connection.set_max_concurrent_bi_streams(count.into());
    }

    /// Returns whether the peer is still processing a sent frame, meaning that its side of the stream is open.
    #[must_use]
    pub fn is_peer_processing(&self) -> bool {
        self.outbound.available_permits() < OUTBOUND_STREAMS_MAX
    }

    /// Sends a frame on its own stream, and returns once QUIC has accepted all of it. Frames may be reordered.
    /// Blocks for as long as the peer doesn't read, so the caller must detect an unresponsive peer. Not
    /// cancel-safe: a canceled frame may arrive truncated.
    ///
    /// # Errors
    /// See [`SendError`]. Unless the frame was invalid, the peer may or may not have received it.
    pub async fn send(&self, frame: Frame) -> Result<(), SendError> {
        let kind = frame.kind;
        let (header, payload) = split(frame)?;
        let permit = tokio::select! {
            permit = Arc::clone(&self.outbound).acquire_owned() => permit.map_err(|_| SendError::Closed)?,
            _ = self.connection.closed() => return Err(SendError::Closed),
        };
        let load = self.traffic.send(kind);
        let (mut send, receive) = self.connection.open_bi().await.map_err(|_| SendError::Closed)?;
        for part in [header, payload] {
            send.write_chunk(part).await.map_err(|error| match error {
                WriteError::Stopped(_) => SendError::Stopped,
                _ => SendError::Closed,
            })?;
        }
        // A peer that has the whole frame may already have stopped the stream, which isn't an error.
        drop(send.finish());
        self.readers.read(Stream { send, receive, permit: Some((permit, load)) }).await
    }

    /// Closes the connection. Data that is still in flight may be lost.
    pub fn close(&self, code: u32, reason: &str) {
        self.connection.close(code.into(), reason.as_bytes());
    }

    /// Waits until the connection is closed.
    pub async fn closed(&self) -> LinkClosed {
        match self.connection.closed().await {
            ConnectionError::ApplicationClosed(close) => LinkClosed::ByPeer {
                code: close.error_code.into_inner(),
                reason: String::from_utf8_lossy(&close.reason).into_owned(),
            },
            ConnectionError::LocallyClosed => LinkClosed::ByUs,
            error => LinkClosed::Lost(error.to_string()),
        }
    }
}

/// Returns a frame's encoded header and its payload, without copying the payload.
fn split(frame: Frame) -> Result<(Bytes, Bytes), SendError> {
    let mut header = BytesMut::new();
    frame.encode_header(&mut header).map_err(SendError::Frame)?;
    Ok((header.freeze(), frame.payload))
}

/// A stream that is read to its end. The unused sending half of a peer's stream stays open until then, because
/// dropping it early would close a persistent stream that the peer may still use.
struct Stream {
    send: SendStream,
    receive: RecvStream,
    permit: Option<(OwnedSemaphorePermit, Expected)>,
}

/// Passes locally opened streams to the readers.
#[derive(Clone, Debug)]
struct Readers {
    streams: mpsc::Sender<Stream>,
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.receive.id().fmt(formatter)
    }
}

impl Readers {
    async fn read(&self, stream: Stream) -> Result<(), SendError> {
        // The channel has capacity for all outbound streams, so this never blocks.
        self.streams.send(stream).await.map_err(|_| SendError::Closed)
    }
}

/// The queue and the limits that all stream readers of a link share.
#[derive(Clone)]
struct Inbound {
    limits: FrameLimits,
    large: Arc<Semaphore>,
    reserve: Arc<OnceLock<Reserve>>,
    events: mpsc::Sender<Queued>,
    traffic: Arc<Traffic>,
}

/// Reads every stream of a connection until it closes. The number of readers is bounded, by QUIC for the
/// peer's streams and by permits for outbound streams.
async fn read_all(
    connection: Connection,
    inbound: Inbound,
    mut own_streams: mpsc::Receiver<Stream>,
) {
    let mut readers = JoinSet::new();
    loop {
        tokio::select! {
            accepted = connection.accept_bi() => {
                let Ok((send, receive)) = accepted else { break };
                let stream = Stream { send, receive, permit: None };
                readers.spawn(inbound.clone().read_stream(stream));
            }
            Some(stream) = own_streams.recv() => {
                readers.spawn(inbound.clone().read_stream(stream));
            }
            heartbeats = connection.accept_uni() => {
                let Ok(mut heartbeats) = heartbeats else { break };
                // The stream was just opened and nothing else holds it, so it can be stopped.
                drop(heartbeats.stop(0_u32.into()));
            }
            Some(_) = readers.join_next() => {}
        }
    }
    // Complete frames are still delivered. The readers then exit, because their streams have failed.
    drop(inbound);
    while readers.join_next().await.is_some() {}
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
    async fn read_stream(self, mut stream: Stream) {
        let ended = self.read_frames(&mut stream.receive).await;
        if let Err(Ended::Malformed(error)) = ended {
            // Delivery fails only if the link's receiver was dropped.
            drop(self.forward(LinkEvent::Malformed(error), Memory::default()).await);
        }
        let Stream { send, receive, permit } = stream;
        drop((send, receive, permit));
    }

    async fn read_frames(&self, receive: &mut RecvStream) -> Result<(), Ended> {
        while let Some(header) = read_header(receive, &self.limits).await? {
            let mut expected = self.traffic.expect(1);
            let read = self.read_body(receive, header, &mut expected).await;
            if matches!(read, Err(Ended::Quietly)) {
                expected.abandon();
            }
            read?;
        }
        Ok(())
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

/// Returns the peer's current address, if any.
pub(crate) fn remote_address(connection: &Connection) -> Option<SocketAddr> {
    let paths = connection.paths();
    let selected = paths.iter().find(|path| path.is_selected());
    match selected.or_else(|| paths.iter().next())?.remote_addr() {
        TransportAddr::Ip(address) => Some(*address),
        _ => None,
    }
}
