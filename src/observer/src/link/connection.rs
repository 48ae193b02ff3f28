//! The tasks of one connection. One forwards received frames to the formation, and the other sends frames
//! from the outbox. Neither blocks the other.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::CLOSE_CERTIFICATE_REQUIRED;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::link::{Link, LinkEvent, LinkSender, SendError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::document_counter::DocumentCounter;
use super::duplicate_keys::KeyUsage;
use super::monitor::{LinkActivity, LinkMonitor};
use super::outbox::Outbox;
use super::peers::ConnectedPeer;
use crate::document_message::DocumentMessage;
use crate::reply::LinkId;

/// Maximum payload bytes of a formation's received but unprocessed frames. At the limit, its links block.
pub(crate) const IN_FLIGHT_BYTES_MAX: usize = 128 << 20;
/// The unit in which the bytes of waiting frames are counted, because a semaphore has 32-bit
/// requests.
const PERMIT_BYTES: usize = 1 << 10;
/// Maximum number of link events queued for the formation. At the limit, its links block.
pub(crate) const ARRIVALS_MAX: usize = 128;
/// Close code for a link that the observer closes.
const CLOSE_CODE: u32 = 0;

/// An event on a link, passed to the formation. A frame's permit reserves its memory.
pub(crate) enum Arrival {
    /// A new link is authenticated and ready.
    Connected {
        link: LinkId,
        peer: ConnectedPeer,
        handle: Box<LinkHandle>,
        monitor: Box<LinkMonitor>,
    },
    /// A frame arrived. `is_listed` is set if the frame was part of a batch.
    Frame { link: LinkId, frame: Frame, is_listed: bool, permit: OwnedSemaphorePermit },
    /// The remaining document messages of a partly processed frame.
    Partial { link: LinkId, messages: VecDeque<DocumentMessage>, permit: OwnedSemaphorePermit },
    /// Received bytes could not be decoded as a frame.
    Malformed { link: LinkId, reason: String },
    /// The link has closed.
    Closed { link: LinkId },
}

/// The formation's side of a link. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LinkHandle {
    pub(crate) outbox: Outbox,
    pub(crate) close: Closer,
    pub(crate) tracker: ActivityTracker,
    /// The endpoint ID of the remote device.
    pub(crate) id: EndpointId,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) started: Instant,
}

impl LinkHandle {
    /// Returns the link's key, address and timestamps, for duplicate key detection.
    pub(crate) fn key_usage(&self) -> KeyUsage {
        let last_received = self.tracker.last_received();
        KeyUsage { key: self.id, address: self.address, started: self.started, last_received }
    }
}

/// Why the formation closed a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum CloseReason {
    /// The device sent malformed frames, or a replica diverged from the committed state.
    SyncError,
    /// The device didn't respond.
    Unresponsive,
    /// Nothing was ever received from the device.
    Silent,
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
}

/// A link's activity, as recorded by the link's reading task. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ActivityTracker {
    started: Instant,
    inner: Arc<ActivityCounters>,
    sender: LinkSender,
}

#[derive(Default)]
struct ActivityCounters {
    /// Time of the last received frame, in ms since the link opened, plus one. 0 means never.
    last_received: AtomicU64,
    /// The number of frames that the device sent individually, outside of a list.
    frames: AtomicU64,
    /// Whether a received frame is waiting for the formation.
    is_blocked: AtomicBool,
    documents: DocumentCounter,
}

impl ActivityTracker {
    fn new(sender: LinkSender) -> Self {
        Self { started: Instant::now(), inner: Arc::default(), sender }
    }

    fn record_activity(&self) {
        let elapsed = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX - 1);
        self.inner.last_received.store(elapsed + 1, Ordering::Relaxed);
    }

    /// Returns the link's current activity for the link monitor.
    pub(crate) fn activity(
        &self,
        has_dropped_replies: bool,
        has_outstanding_changes: bool,
        replies: u64,
    ) -> LinkActivity {
        if self.inner.is_blocked.load(Ordering::Relaxed) {
            // The gateway doesn't read while it is busy, so that time doesn't count as device inactivity.
            self.record_activity();
        }
        LinkActivity {
            last_received: self.last_received(),
            listed: self.sender.entries_announced(),
            distinct_documents: self.inner.documents.count() + self.entries_left(),
            frames: self.inner.frames.load(Ordering::Relaxed),
            has_dropped_replies,
            has_outstanding_changes,
            is_processing: self.sender.is_peer_processing(),
            replies,
        }
    }

    /// Records that a full sync was requested, which resets the device's document count.
    pub(crate) fn expect_list(&self) {
        self.inner.documents.restart();
    }

    /// Returns when the device last sent anything.
    fn last_received(&self) -> Option<Instant> {
        let elapsed_ms = self.inner.last_received.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.started + Duration::from_millis(elapsed_ms))
    }

    /// Returns the number of documents that the device has listed and that haven't been processed yet.
    pub(crate) fn entries_left(&self) -> u64 {
        self.sender.entries_left()
    }
}

/// Numbers new links and connects them to the formation's queue. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LinkServer {
    arrivals: mpsc::Sender<Arrival>,
    in_flight: Arc<Semaphore>,
    next_link: Arc<AtomicU64>,
    /// When this node took the formation over from a leader that had devices connected.
    failover: Option<Instant>,
}

impl LinkServer {
    pub(crate) fn new(arrivals: mpsc::Sender<Arrival>) -> Self {
        Self {
            arrivals,
            in_flight: Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES)),
            next_link: Arc::new(AtomicU64::new(1)),
            failover: None,
        }
    }

    /// Records that devices may still hold connections to the previous leader.
    pub(crate) fn record_failover(&mut self) {
        self.failover = Some(Instant::now());
    }

    /// Serves a link until it closes or `shutdown` is canceled. Returns the reason if the formation closed it.
    /// `reconnects_if_silent` is set if a link that never receives anything should be reconnected. `received` is
    /// what was read from the link before it was admitted.
    pub(crate) async fn serve(
        &self,
        (link, received): (Link, Vec<LinkEvent>),
        reconnects_if_silent: bool,
        shutdown: &CancellationToken,
    ) -> Option<CloseReason> {
        let number = self.next_link.fetch_add(1, Ordering::Relaxed);
        let peer = ConnectedPeer {
            peer_id: link.peer_id().to_string(),
            address: link.remote_address().map(|address| address.to_string()),
            connected_since: unix_ms(),
            dialect: link.dialect(),
            documents_behind: 0,
        };
        let sender = link.sender();
        let (outbox, tracker) = (Outbox::default(), ActivityTracker::new(sender.clone()));
        let close = Closer { token: shutdown.child_token(), reason: Arc::default() };
        // Devices that use peat-protocol don't lose track of connections, and they offer a document to all
        // their peers whenever any peer requests it.
        let probes_enabled = link.dialect() != Dialect::Named;
        let monitor = Box::new(
            LinkMonitor::new(Instant::now(), probes_enabled, reconnects_if_silent)
                .with_failover(self.failover)
                .with_jitter(link.peer_id().as_bytes()[0]),
        );
        let handle = Box::new(LinkHandle {
            outbox: outbox.clone(),
            close: close.clone(),
            tracker: tracker.clone(),
            id: link.peer_id(),
            address: link.remote_address(),
            started: Instant::now(),
        });
        if self
            .arrivals
            .send(Arrival::Connected { link: number, peer, handle, monitor })
            .await
            .is_err()
        {
            return None;
        }
        tokio::select! {
            () = close.token.cancelled() => {}
            () = self.read(number, link, received, &tracker) => {}
            error = write(&sender, &outbox) => {
                tracing::debug!(%error, "failed to write to device link");
            }
        }
        match close.reason.get() {
            Some(CloseReason::Rejected) => reject_link(&sender),
            _ => sender.close(CLOSE_CODE, ""),
        }
        // Sending fails only if the formation has already stopped.
        let sent = self.arrivals.send(Arrival::Closed { link: number }).await;
        drop(sent);
        close.reason.get().copied()
    }

    async fn read(
        &self,
        number: LinkId,
        mut link: Link,
        received: Vec<LinkEvent>,
        tracker: &ActivityTracker,
    ) {
        let mut received = received.into_iter();
        while let Some(event) = match received.next() {
            None => link.recv().await,
            earlier => earlier,
        } {
            tracker.inner.is_blocked.store(true, Ordering::Relaxed);
            let is_listed = matches!(event, LinkEvent::Listed(_));
            let arrival = match event {
                LinkEvent::Frame(frame) | LinkEvent::Listed(frame) => {
                    tracker.inner.frames.fetch_add(u64::from(!is_listed), Ordering::Relaxed);
                    tracker.inner.documents.note(&frame.key);
                    let permits = (frame.payload.len() / PERMIT_BYTES + 1)
                        .min(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES)
                        as u32;
                    let permit = Arc::clone(&self.in_flight).acquire_many_owned(permits).await;
                    let Ok(permit) = permit else { return };
                    Arrival::Frame { link: number, frame, is_listed, permit }
                }
                LinkEvent::Malformed(error) => {
                    Arrival::Malformed { link: number, reason: error.to_string() }
                }
            };
            if self.arrivals.send(arrival).await.is_err() {
                return;
            }
            tracker.record_activity();
            tracker.inner.is_blocked.store(false, Ordering::Relaxed);
        }
    }
}

/// Closes the link of a rejected device, with the close code that the mesh protocol defines for it.
pub(crate) fn reject_link(sender: &LinkSender) {
    sender.close(CLOSE_CERTIFICATE_REQUIRED, "certificate required");
}

/// Sends the outbox's frames until the link fails, and returns that failure.
async fn write(sender: &LinkSender, outbox: &Outbox) -> SendError {
    loop {
        match sender.send(outbox.pop().await).await {
            // An old device that doesn't support the request stops the stream. Others may read only one frame.
            Ok(()) | Err(SendError::Stopped | SendError::Frame(_)) => {}
            Err(error) => return error,
        }
    }
}
