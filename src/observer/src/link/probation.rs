//! Reads documents about membership from a link that is not admitted yet.
//!
//! The mesh protocol presents no certificate on a connection. A device publishes it as the document
//! `certificates:<key>`, so the gateway probes for that document and syncs only it. Nothing is
//! journaled, acknowledged or revealed in the meantime.

use std::sync::OnceLock;
use std::time::Duration;

use peat_gateway_control::enrollment::adoption::{DOCUMENT_BYTES_MAX, document_key, published};
use peat_gateway_mesh::announcement::{REVOCATIONS, revocation_key};
use peat_gateway_mesh::batch::SyncBatch;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::link::{Link, LinkEvent};
use peat_gateway_state::ids::PublicKey;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::device::timing::POLL_INTERVAL;
use crate::document::standalone::{self, Reading};
use crate::observation::probe;

/// How long a device has to deliver its certificate, on a local network. After that, it is rejected.
const TIMEOUT: Duration = POLL_INTERVAL;
/// The round trips that are added to the timeout. The exchange takes two, behind the device's first push.
const TIMEOUT_ROUND_TRIPS: u32 = 60;
/// Maximum bytes of frames that are kept for the observation. Further frames are dropped, and the check that
/// every admitted link begins with requests them again.
const KEPT_BYTES_MAX: usize = 1 << 20;
/// Maximum number of messages about the certificate's document. After that, the device is rejected.
const MESSAGES_MAX: usize = 16;

/// How long the first devices after a restore are held, on a local network.
const FIRST_CONTACT_TIME: Duration = POLL_INTERVAL;
/// The round trips that are added to that time.
const FIRST_CONTACT_ROUND_TRIPS: u32 = 10;
/// Maximum number of held devices that each is asked about, and of revocations that are read from it. Others are
/// relearned once they are journaled.
const FIRST_CONTACT_DEVICES_MAX: usize = 32;

/// A link that is not admitted yet.
pub(super) struct Probation<'l> {
    link: &'l mut Link,
    received: Vec<LinkEvent>,
    /// Bytes that `received` can still take.
    room: usize,
    /// The frames of the last event that haven't been looked at.
    entries: Vec<Frame>,
}

impl<'l> Probation<'l> {
    pub(super) fn new(link: &'l mut Link) -> Self {
        Self { link, received: Vec::new(), room: KEPT_BYTES_MAX, entries: Vec::new() }
    }

    /// Returns what the device has sent, for the observation.
    pub(super) fn into_received(self) -> Vec<LinkEvent> {
        self.received
    }

    /// Returns the certificate that the device publishes.
    pub(super) async fn certificate(&mut self) -> Option<MeshCertificate> {
        let timeout = TIMEOUT + self.link.sender().stats().round_trip * TIMEOUT_ROUND_TRIPS;
        let device = PublicKey(*self.link.peer_id().as_bytes());
        let key = document_key(device);
        let receive = async {
            self.link.send(probe(&key)).await.ok()?;
            for _ in 0..MESSAGES_MAX {
                let content = self.next_message(|found| found == key).await?;
                if let Some(certificate) = content.and_then(|content| published(&content, device)) {
                    return Some(certificate);
                }
            }
            None
        };
        tokio::time::timeout(timeout, receive).await.ok().flatten()
    }

    /// Waits for a message about a wanted document, and returns the content if the message has it. Returns `None` if
    /// the link closes.
    async fn next_message(&mut self, is_wanted: impl Fn(&str) -> bool) -> Option<Option<Value>> {
        let entry = loop {
            self.entries
                .retain(|entry| is_wanted(&entry.key) && entry.payload.len() <= DOCUMENT_BYTES_MAX);
            if let Some(entry) = self.entries.pop() {
                break entry;
            }
            let event = self.link.recv().await?;
            let (LinkEvent::Frame(frame) | LinkEvent::Listed(frame)) = &event else { continue };
            self.entries = match frame.kind {
                FrameKind::SyncBatch => {
                    SyncBatch::decode(&frame.payload).map(|batch| batch.entries).unwrap_or_default()
                }
                _ => vec![frame.clone()],
            };
            let bytes = size_of::<LinkEvent>() + frame.key.len() + frame.payload.len();
            if let Some(left) = self.room.checked_sub(bytes) {
                self.room = left;
                self.received.push(event);
            }
        };
        let kind = entry.kind;
        let payload = entry.payload.clone();
        let read = move || match kind {
            FrameKind::StateSnapshot => standalone::read_snapshot(&payload),
            FrameKind::DeltaSync => standalone::read_sync(&payload),
            _ => None,
        };
        match tokio::task::spawn_blocking(read).await.ok()? {
            Some(Reading::Content(content)) => return Some(Some(content)),
            Some(Reading::Request(payload)) => {
                self.link.send(Frame { payload, ..entry }).await.ok()?
            }
            None => {}
        }
        Some(None)
    }
}

/// The first seconds in which devices connect to a restored cluster. They all return at once, and one that was revoked
/// after the backup must not deliver before another has shown that revocation.
#[derive(Default)]
pub(crate) struct FirstContact {
    deadline: OnceLock<Instant>,
    held: watch::Sender<Vec<[u8; 32]>>,
}

impl FirstContact {
    /// Holds a link until those seconds are over, and passes the revocations that its device has to `relearn`.
    pub(super) async fn hold<F: Future<Output = ()>>(
        &self,
        probation: &mut Probation<'_>,
        relearn: impl Fn(Value) -> F,
    ) {
        let sender = probation.link.sender();
        let own = *probation.link.peer_id().as_bytes();
        let time = FIRST_CONTACT_TIME + sender.stats().round_trip * FIRST_CONTACT_ROUND_TRIPS;
        let deadline = *self.deadline.get_or_init(|| Instant::now() + time);
        if deadline <= Instant::now() {
            return;
        }
        self.held.send_modify(|held| {
            if held.len() < FIRST_CONTACT_DEVICES_MAX && !held.contains(&own) {
                held.push(own);
            }
        });
        let ask = async {
            let mut held = self.held.subscribe();
            for position in 0.. {
                let key = held.wait_for(|held| held.len() > position).await.ok()?[position];
                if key != own {
                    sender.send(probe(&revocation_key(&key))).await.ok()?;
                }
            }
            Some(())
        };
        let listen = async {
            let is_revocation =
                |key: &str| key.split_once(':').is_some_and(|(name, _)| name == REVOCATIONS);
            for _ in 0..FIRST_CONTACT_DEVICES_MAX * MESSAGES_MAX {
                match timeout_at(deadline, probation.next_message(is_revocation)).await {
                    Ok(Some(Some(content))) => relearn(content).await,
                    Ok(Some(None)) => {}
                    Ok(None) | Err(_) => break,
                }
            }
        };
        let (_asked, (), ()) =
            tokio::join!(timeout_at(deadline, ask), listen, tokio::time::sleep_until(deadline));
    }
}
