//! The tasks of one connection: one reads into the formation, one writes from its outbox. Neither waits for the other.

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

use super::census::Census;
use super::outbox::Outbox;
use super::peers::ConnectedPeer;
use super::twins::Use;
use super::vigil::{Signs, Vigil};
use crate::answer::LinkId;
use crate::sighting::Sighting;

/// Payload bytes of one formation's frames that were read and not yet taken; then its links wait.
pub(crate) const IN_FLIGHT_BYTES_MAX: usize = 128 << 20;
/// The unit in which the bytes of waiting frames are counted, because a semaphore has 32-bit
/// requests.
const PERMIT_BYTES: usize = 1 << 10;
/// Events of all links that wait for the formation; then its links wait.
pub(crate) const ARRIVALS_MAX: usize = 128;
/// Close code of a link that the observer gives up.
const CLOSE_CODE: u32 = 0;

/// An event on a link, passed to the formation. A frame's permit reserves its memory.
pub(crate) enum Arrival {
    /// A new link is authenticated and ready.
    Connected { link: LinkId, peer: ConnectedPeer, ours: Box<Ours>, vigil: Box<Vigil> },
    /// A frame arrived. `is_listed` is set if the frame was part of a batch.
    Frame { link: LinkId, frame: Frame, is_listed: bool, share: OwnedSemaphorePermit },
    /// The remaining sightings of a partly processed frame.
    Begun { link: LinkId, said: VecDeque<Sighting>, share: OwnedSemaphorePermit },
    /// Received bytes could not be decoded as a frame.
    Malformed { link: LinkId, reason: String },
    /// The link has ended.
    Closed { link: LinkId },
}

/// The formation's side of a link. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Ours {
    pub(crate) outbox: Outbox,
    pub(crate) close: Closer,
    pub(crate) pulse: Pulse,
    /// The endpoint id of the mesh node at the other end.
    pub(crate) id: EndpointId,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) began: Instant,
}

impl Ours {
    /// Returns the link's key, address and times, for the detection of copied keys.
    pub(crate) fn shows(&self) -> Use {
        let heard = self.pulse.heard();
        Use { key: self.id, address: self.address, began: self.began, heard }
    }
}

/// Why the formation closed a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum GivenUp {
    /// The node sent malformed frames, or a replica diverged from the committed state.
    Confused,
    /// The node didn't answer.
    Unanswered,
    /// Nothing was ever heard of the node.
    Unheard,
    /// The node is no longer admitted.
    Refused,
}

/// Closes a link from the formation's side. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Closer {
    token: CancellationToken,
    why: Arc<OnceLock<GivenUp>>,
}

impl Closer {
    /// Closes the link; the first reason counts.
    pub(crate) fn close(&self, why: GivenUp) {
        self.why.get_or_init(|| why);
        self.token.cancel();
    }
}

/// A link's activity, as recorded by the link's reading task. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Pulse {
    began: Instant,
    inner: Arc<Beats>,
    sender: LinkSender,
}

#[derive(Default)]
struct Beats {
    /// When the node was last heard, in ms since the link began, plus one; 0 means never.
    heard: AtomicU64,
    /// Frames that the node sent by themselves, not in a list.
    frames: AtomicU64,
    /// Whether a received frame is waiting for the formation.
    waits: AtomicBool,
    census: Census,
}

impl Pulse {
    fn new(sender: LinkSender) -> Self {
        Self { began: Instant::now(), inner: Arc::default(), sender }
    }

    fn beat(&self) {
        let elapsed = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX - 1);
        self.inner.heard.store(elapsed + 1, Ordering::Relaxed);
    }

    /// Returns the link's current activity for the vigil.
    pub(crate) fn signs(&self, left_out: bool, owes: bool, answers: u64) -> Signs {
        if self.inner.waits.load(Ordering::Relaxed) {
            // The gateway isn't reading while it is busy, so that time doesn't count as the node's
            // silence.
            self.beat();
        }
        Signs {
            heard: self.heard(),
            listed: self.sender.entries_announced(),
            named: self.inner.census.count() + self.entries_left(),
            frames: self.inner.frames.load(Ordering::Relaxed),
            left_out,
            owes,
            works: self.sender.is_worked_on(),
            answers,
        }
    }

    /// Notes that the node is asked for everything: its documents are counted anew.
    pub(crate) fn expect_list(&self) {
        self.inner.census.restart();
    }

    /// Returns when something last came from the node.
    fn heard(&self) -> Option<Instant> {
        let elapsed_ms = self.inner.heard.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.began + Duration::from_millis(elapsed_ms))
    }

    /// Returns how many documents the node has listed that haven't been looked at.
    pub(crate) fn entries_left(&self) -> u64 {
        self.sender.entries_left()
    }
}

/// Numbers new links and connects them to the formation's queue. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Entrance {
    arrivals: mpsc::Sender<Arrival>,
    in_flight: Arc<Semaphore>,
    next_link: Arc<AtomicU64>,
    /// When this node took the formation over from a leader that had devices connected.
    failover: Option<Instant>,
}

impl Entrance {
    pub(crate) fn new(arrivals: mpsc::Sender<Arrival>) -> Self {
        Self {
            arrivals,
            in_flight: Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES)),
            next_link: Arc::new(AtomicU64::new(1)),
            failover: None,
        }
    }

    /// Records that devices may still hold connections to the previous leader.
    pub(crate) fn note_failover(&mut self) {
        self.failover = Some(Instant::now());
    }

    /// Serves a link until its end or `shutdown`. Returns the reason where the formation gave the
    /// link up. `renews` says whether a link on which nothing is ever heard is worth making anew.
    pub(crate) async fn serve(
        &self,
        link: Link,
        renews: bool,
        shutdown: &CancellationToken,
    ) -> Option<GivenUp> {
        let number = self.next_link.fetch_add(1, Ordering::Relaxed);
        let peer = ConnectedPeer {
            peer_id: link.peer_id().to_string(),
            address: link.remote_address().map(|address| address.to_string()),
            connected_since: unix_ms(),
            dialect: link.dialect(),
            documents_behind: 0,
        };
        let sender = link.sender();
        let (outbox, pulse) = (Outbox::default(), Pulse::new(sender.clone()));
        let close = Closer { token: shutdown.child_token(), why: Arc::default() };
        // Devices with peat-protocol don't forget connections, and offer a document to all their peers whenever
        // somebody asks for it.
        let questions = link.dialect() != Dialect::Named;
        let vigil = Box::new(Vigil::new(Instant::now(), questions, renews).after(self.failover));
        let ours = Box::new(Ours {
            outbox: outbox.clone(),
            close: close.clone(),
            pulse: pulse.clone(),
            id: link.peer_id(),
            address: link.remote_address(),
            began: Instant::now(),
        });
        if self.arrivals.send(Arrival::Connected { link: number, peer, ours, vigil }).await.is_err()
        {
            return None;
        }
        tokio::select! {
            () = close.token.cancelled() => {}
            () = self.read(number, link, &pulse) => {}
            error = write(&sender, &outbox) => {
                tracing::debug!(%error, "a link to a mesh node can't be written to");
            }
        }
        match close.why.get() {
            Some(GivenUp::Refused) => refuse(&sender),
            _ => sender.close(CLOSE_CODE, ""),
        }
        // Sending fails only if the formation has already ended.
        let told = self.arrivals.send(Arrival::Closed { link: number }).await;
        drop(told);
        close.why.get().copied()
    }

    async fn read(&self, number: LinkId, mut link: Link, pulse: &Pulse) {
        while let Some(event) = link.recv().await {
            pulse.inner.waits.store(true, Ordering::Relaxed);
            let is_listed = matches!(event, LinkEvent::Listed(_));
            let arrival = match event {
                LinkEvent::Frame(frame) | LinkEvent::Listed(frame) => {
                    pulse.inner.frames.fetch_add(u64::from(!is_listed), Ordering::Relaxed);
                    pulse.inner.census.note(&frame.key);
                    let permits = (frame.payload.len() / PERMIT_BYTES + 1)
                        .min(IN_FLIGHT_BYTES_MAX / PERMIT_BYTES)
                        as u32;
                    let share = Arc::clone(&self.in_flight).acquire_many_owned(permits).await;
                    let Ok(share) = share else { return };
                    Arrival::Frame { link: number, frame, is_listed, share }
                }
                LinkEvent::Malformed(error) => {
                    Arrival::Malformed { link: number, reason: error.to_string() }
                }
            };
            if self.arrivals.send(arrival).await.is_err() {
                return;
            }
            pulse.beat();
            pulse.inner.waits.store(false, Ordering::Relaxed);
        }
    }
}

/// Closes the link of a node that isn't admitted, with the mesh protocol's own close code.
pub(crate) fn refuse(sender: &LinkSender) {
    sender.close(CLOSE_CERTIFICATE_REQUIRED, "certificate required");
}

/// Sends the outbox's frames until the link fails, and returns that failure.
async fn write(sender: &LinkSender, outbox: &Outbox) -> SendError {
    loop {
        match sender.send(outbox.pop().await).await {
            // An old node that doesn't know the request stops the stream; others may read one frame only.
            Ok(()) | Err(SendError::Stopped | SendError::Frame(_)) => {}
            Err(error) => return error,
        }
    }
}
