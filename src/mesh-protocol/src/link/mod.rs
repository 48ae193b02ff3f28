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

mod held;
mod inbound;

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use iroh::endpoint::{Connection, ConnectionError, RecvStream, SendStream, WriteError};
use iroh::{EndpointId, TransportAddr};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use crate::dialect::Dialect;
use crate::frame::{Frame, FrameError, FrameLimits};
pub use crate::link_stats::LinkStats;
use crate::link_stats::{Expected, Traffic};
use crate::reservation::{Reservation, Reserve};
use held::HeldStreams;
use inbound::{Inbound, read_all};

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
    reserve: Arc<OnceLock<Reserve>>,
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
    held: Arc<HeldStreams>,
}

impl Link {
    /// Takes over a connection after its handshake.
    pub(crate) fn start(connection: Connection, dialect: Dialect) -> Self {
        let (events_in, events) = mpsc::channel(INBOUND_EVENTS_MAX);
        let (streams, own_streams) = mpsc::channel(OUTBOUND_STREAMS_MAX);
        let traffic = Arc::new(Traffic::default());
        let (reserve, held) = Default::default();
        let inbound = Inbound {
            reserve: Arc::clone(&reserve),
            // On a slow link, a stream may wait minutes for its turn. Only the link as a whole can stall.
            limits: FrameLimits { stall_max: Duration::MAX, ..FrameLimits::default() },
            large: Arc::new(Semaphore::new(1)),
            events: events_in,
            traffic: Arc::clone(&traffic),
            held: Arc::clone(&held),
        };
        tokio::spawn(read_all(connection.clone(), inbound, own_streams));
        let sender = LinkSender {
            connection,
            readers: Readers { streams },
            outbound: Arc::new(Semaphore::new(OUTBOUND_STREAMS_MAX)),
            traffic,
            held,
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

    /// Like [`Link::recv`], with the payload's reservation.
    pub async fn receive_reserved(&mut self) -> Option<(LinkEvent, Option<Reservation>)> {
        let Queued { event, memory: Memory { large, reservation } } = self.events.recv().await?;
        drop(large);
        self.events_received += 1;
        Some((event, reservation))
    }

    /// Makes the link reserve memory for each further payload before it reads it. Only the first call has an effect.
    pub fn reserve_payloads(&self, reserve: Reserve) {
        self.reserve.get_or_init(|| reserve);
    }

    /// Makes the link close the peer's finished streams together with its next frame, or else after `delay_max`.
    pub fn hold_streams(&self, delay_max: Duration) {
        self.sender.held.set_delay_max(delay_max);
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
        self.held.close();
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

/// Returns the peer's current address, if any.
pub(crate) fn remote_address(connection: &Connection) -> Option<SocketAddr> {
    let paths = connection.paths();
    let selected = paths.iter().find(|path| path.is_selected());
    match selected.or_else(|| paths.iter().next())?.remote_addr() {
        TransportAddr::Ip(address) => Some(*address),
        _ => None,
    }
}
