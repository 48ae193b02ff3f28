//! The tasks of one connection. One forwards received frames to the formation, and the other sends frames
//! from the outbox. Neither blocks the other.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{CLOSE_CERTIFICATE_REQUIRED, KEEP_ALIVE_INTERVAL};
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::link::{Link, LinkEvent, LinkSender, LinkStats, SendError};
use peat_gateway_mesh::{RESERVED_BYTES_MIN, Reservation, Reserve};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::duplicate_keys::KeyUsage;
use super::outbox::{Outbox, OutboxCounts};
use super::peers::ConnectedPeer;
use crate::device::{LinkTraits, Sample};
use crate::document_message::DocumentMessage;
use crate::memory::MemoryBudget;
use crate::reply::LinkId;

/// Maximum payload bytes of a formation's received but unprocessed frames. At the limit, its links block.
pub(crate) const IN_FLIGHT_BYTES_MAX: usize = 128 << 20;
/// The unit in which the bytes of waiting frames are counted, because a semaphore has 32-bit
/// requests.
const PERMIT_BYTES: usize = 1 << 10;
/// Maximum number of link events queued for the formation. At the limit, its links block.
pub(crate) const ARRIVALS_MAX: usize = 128;
/// How long the closing of a device's stream waits for a frame to share a packet with. Without one, it takes the place
/// of the next keep-alive.
const STREAM_CLOSE_DELAY_MAX: Duration =
    KEEP_ALIVE_INTERVAL.saturating_sub(Duration::from_millis(250));
/// Close code for a link that the observer closes.
const CLOSE_CODE: u32 = 0;

/// An event on a link, passed to the formation.
pub(crate) enum Arrival {
    /// A new link is authenticated and ready.
    Connected { link: LinkId, peer: ConnectedPeer, handle: Box<LinkHandle> },
    /// A frame arrived. `is_listed` is set if the frame was part of a batch.
    Frame { link: LinkId, frame: Frame, is_listed: bool, receipt: Receipt },
    /// The remaining document messages of a partly processed frame.
    Partial { link: LinkId, messages: VecDeque<DocumentMessage>, receipt: Receipt },
    /// Received bytes could not be decoded as a frame.
    Malformed { link: LinkId, reason: String },
    /// The link has closed.
    Closed { link: LinkId },
}

/// Reserves a received frame's memory, and counts the frame as unprocessed until it is dropped.
pub(crate) struct Receipt {
    permit: OwnedSemaphorePermit,
    reservation: Option<Reservation>,
    inbound: Arc<Inbound>,
}

impl Receipt {
    /// Whether the frame is large enough to have needed a reservation.
    pub(crate) fn is_large(&self) -> bool {
        self.reservation.is_some()
    }

    /// Returns the frame's approximate size.
    pub(crate) fn bytes(&self) -> usize {
        self.permit.num_permits() * PERMIT_BYTES
    }

    /// Returns a receipt that belongs to no link.
    #[cfg(test)]
    pub(crate) fn new(permit: OwnedSemaphorePermit) -> Self {
        Self { permit, reservation: None, inbound: Arc::default() }
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.inbound.processed.fetch_add(1, Ordering::Relaxed);
    }
}

/// What has become of a link's frames.
#[derive(Default)]
struct Inbound {
    /// Time of the last received frame, in ms since the link opened, plus one. 0 means never.
    last_received: AtomicU64,
    /// The number of the link's events that need no more processing.
    processed: AtomicU64,
}

/// Which side opened a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Direction {
    Inbound,
    /// See [`LinkTraits::redials_if_empty`].
    Outbound {
        redials_if_empty: bool,
    },
}

/// The connection beneath a link, which the simulation replaces with a model.
pub(crate) trait Transport: Send + Sync {
    /// See [`LinkSender::stats`].
    fn stats(&self) -> LinkStats;

    /// See [`LinkSender::limit_peer_streams`].
    fn limit_peer_streams(&self, count: u32);
}

impl Transport for LinkSender {
    fn stats(&self) -> LinkStats {
        Self::stats(self)
    }

    fn limit_peer_streams(&self, count: u32) {
        Self::limit_peer_streams(self, count);
    }
}

/// The formation's side of a link. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LinkHandle {
    pub(crate) outbox: Outbox,
    pub(crate) close: Closer,
    pub(crate) traits: LinkTraits,
    /// The endpoint ID of the remote device.
    pub(crate) id: EndpointId,
    pub(crate) address: Option<SocketAddr>,
    started: Instant,
    transport: Arc<dyn Transport>,
    inbound: Arc<Inbound>,
}

impl LinkHandle {
    /// Returns the handle of a link that has no tasks.
    #[cfg(test)]
    pub(crate) fn new(
        id: EndpointId,
        address: SocketAddr,
        traits: LinkTraits,
        transport: Arc<dyn Transport>,
    ) -> Self {
        Self {
            outbox: Outbox::default(),
            close: Closer { token: CancellationToken::new(), reason: Arc::default() },
            traits,
            id,
            address: Some(address),
            started: Instant::now(),
            transport,
            inbound: Arc::default(),
        }
    }

    /// Returns the receipt for one of this link's frames.
    pub(crate) fn receipt(
        &self,
        permit: OwnedSemaphorePermit,
        reservation: Option<Reservation>,
    ) -> Receipt {
        Receipt { permit, reservation, inbound: Arc::clone(&self.inbound) }
    }

    /// Returns the link's key, address and timestamps, for duplicate key detection.
    pub(crate) fn key_usage(&self) -> KeyUsage {
        let elapsed_ms = self.inbound.last_received.load(Ordering::Relaxed).checked_sub(1);
        let last_received = elapsed_ms.map(|ms| self.started + Duration::from_millis(ms));
        KeyUsage { key: self.id, address: self.address, started: self.started, last_received }
    }

    /// See [`LinkSender::limit_peer_streams`].
    pub(crate) fn limit_peer_streams(&self, count: u32) {
        self.transport.limit_peer_streams(count);
    }

    /// Returns the link's current state.
    pub(crate) fn sample(&self) -> Sample {
        let processed = self.inbound.processed.load(Ordering::Relaxed);
        let stats = self.transport.stats();
        let OutboxCounts { queued_replies, frames_sent } = self.outbox.counts();
        Sample {
            stats,
            unprocessed: stats.events.saturating_sub(processed),
            queued_replies,
            frames_sent,
        }
    }
}

/// Why the formation closed a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum CloseReason {
    /// The device sent malformed frames, or a replica diverged from the committed state.
    SyncError,
    /// The device didn't respond in time.
    TimedOut,
    /// The device may have lost track of the link.
    Silent,
    /// The device has two links from the same address.
    Duplicate,
    /// The device is no longer admitted.
    Rejected,
}

/// Closes a link from the formation's side. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Closer {
    token: CancellationToken,
    reason: Arc<OnceLock<CloseReason>>,
}

impl Closer {
    /// Closes the link. Only the first reason is kept.
    pub(crate) fn close(&self, reason: CloseReason) {
        self.reason.get_or_init(|| reason);
        self.token.cancel();
    }

    /// Returns why the formation has closed the link; `None` if it hasn't.
    pub(crate) fn reason(&self) -> Option<CloseReason> {
        self.reason.get().copied()
    }
}

/// Numbers new links and connects them to the formation's queue. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LinkServer {
    arrivals: mpsc::Sender<Arrival>,
    in_flight: Arc<Semaphore>,
    reserve: Reserve,
    next_link: Arc<AtomicU64>,
    /// When this node took the formation over from a leader that had devices connected.
    failover: Option<std::time::Instant>,
}

impl LinkServer {
    pub(crate) fn new(arrivals: mpsc::Sender<Arrival>, budget: MemoryBudget) -> Self {
        let in_flight = Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES));
        let permits = Arc::clone(&in_flight);
        let reserve: Reserve = Arc::new(move |bytes| {
            let budget = budget.clone();
            let permits = Arc::clone(&permits);
            let has_backlog = move || {
                permits.available_permits()
                    < (IN_FLIGHT_BYTES_MAX - RESERVED_BYTES_MIN) / PERMIT_BYTES
            };
            Box::pin(async move {
                Box::new(budget.reserve_frame(bytes, has_backlog).await) as Reservation
            })
        });
        Self {
            arrivals,
            in_flight,
            reserve,
            next_link: Arc::new(AtomicU64::new(1)),
            failover: None,
        }
    }

    /// Records that devices may still hold connections to the previous leader.
    pub(crate) fn record_failover(&mut self) {
        self.failover = Some(std::time::Instant::now());
    }

    /// Serves a link until it closes or `shutdown` is canceled. Returns the reason if the formation closed it.
    /// `received` is what was read from the link before it was admitted.
    pub(crate) async fn serve(
        &self,
        link: Link,
        received: Vec<LinkEvent>,
        direction: Direction,
        shutdown: &CancellationToken,
    ) -> Option<CloseReason> {
        link.reserve_payloads(Arc::clone(&self.reserve));
        link.hold_streams(STREAM_CLOSE_DELAY_MAX);
        let number = self.next_link.fetch_add(1, Ordering::Relaxed);
        let peer = ConnectedPeer {
            peer_id: link.peer_id().to_string(),
            address: link.remote_address().map(|address| address.to_string()),
            connected_since: unix_ms(),
            dialect: link.dialect(),
            documents_behind: 0,
        };
        let sender = link.sender();
        let outbox = Outbox::default();
        let close = Closer { token: shutdown.child_token(), reason: Arc::default() };
        let processed = AtomicU64::new(link.events_received() - received.len() as u64);
        let handle = LinkHandle {
            outbox: outbox.clone(),
            close: close.clone(),
            traits: LinkTraits {
                may_be_forgotten: link.dialect() != Dialect::Named,
                redials_if_empty: direction == Direction::Outbound { redials_if_empty: true },
                failover_at: self.failover,
            },
            id: link.peer_id(),
            address: link.remote_address(),
            started: Instant::now(),
            transport: Arc::new(sender.clone()),
            inbound: Arc::new(Inbound { processed, ..Inbound::default() }),
        };
        let connected = Arrival::Connected { link: number, peer, handle: Box::new(handle.clone()) };
        self.arrivals.send(connected).await.ok()?;
        tokio::select! {
            () = close.token.cancelled() => {}
            () = self.read(number, link, received, &handle) => {}
            never = write(number, &sender, &outbox) => match never {},
        }
        match close.reason() {
            Some(CloseReason::Rejected) => reject_link(&sender),
            _ => sender.close(CLOSE_CODE, ""),
        }
        // Sending fails only if the formation has already stopped.
        let sent = self.arrivals.send(Arrival::Closed { link: number }).await;
        drop(sent);
        close.reason()
    }

    async fn read(
        &self,
        number: LinkId,
        mut link: Link,
        received: Vec<LinkEvent>,
        handle: &LinkHandle,
    ) {
        let mut received = received.into_iter();
        while let Some((event, reservation)) = match received.next() {
            None => link.receive_reserved().await,
            Some(earlier) => Some((earlier, None)),
        } {
            let elapsed_ms = u64::try_from(handle.started.elapsed().as_millis()).unwrap_or(0);
            handle.inbound.last_received.store(elapsed_ms + 1, Ordering::Relaxed);
            let is_listed = matches!(event, LinkEvent::Listed(_));
            let arrival = match event {
                LinkEvent::Frame(frame) | LinkEvent::Listed(frame) => {
                    let kind = frame.kind;
                    let key = &frame.key;
                    let bytes = frame.payload.len();
                    tracing::trace!(link = number, ?kind, key, bytes, is_listed, "received frame");
                    let permits = (frame.payload.len() / PERMIT_BYTES + 1)
                        .min(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES)
                        as u32;
                    let permit = Arc::clone(&self.in_flight).acquire_many_owned(permits).await;
                    let Ok(permit) = permit else { return };
                    let receipt = handle.receipt(permit, reservation);
                    Arrival::Frame { link: number, frame, is_listed, receipt }
                }
                LinkEvent::Malformed(error) => {
                    handle.inbound.processed.fetch_add(1, Ordering::Relaxed);
                    Arrival::Malformed { link: number, reason: error.to_string() }
                }
            };
            if self.arrivals.send(arrival).await.is_err() {
                return;
            }
        }
    }
}

/// Closes the link of a rejected device, with the close code that the mesh protocol defines for it.
pub(crate) fn reject_link(sender: &LinkSender) {
    sender.close(CLOSE_CERTIFICATE_REQUIRED, "certificate required");
}

/// Sends the outbox's frames until the link fails. It then waits, so that the frames that were received are still read.
async fn write(link: LinkId, sender: &LinkSender, outbox: &Outbox) -> Infallible {
    let mut load = sender.load();
    loop {
        let frame = outbox.pop(&mut load).await;
        let kind = frame.kind;
        let key = &frame.key;
        let bytes = frame.payload.len();
        tracing::trace!(link, ?kind, key, bytes, "sending frame");
        match sender.send(frame).await {
            // An old device that doesn't support the request stops the stream. Others may read only one frame.
            Ok(()) | Err(SendError::Stopped | SendError::Frame(_)) => {}
            Err(error @ SendError::Closed) => {
                tracing::debug!(%error, "failed to write to device link");
                sender.close(CLOSE_CODE, "");
                std::future::pending::<()>().await;
            }
        }
    }
}
