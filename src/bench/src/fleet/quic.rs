//! Connects simulated devices to a mesh. Each has its own key and UDP socket, and one peer.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use automerge::sync::Message;
use peat_gateway_crypto::random;
use peat_gateway_mesh::batch::{BATCH_TTL, SyncBatch};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{Acceptor, MeshEndpoint, PeerAddress};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::identity::SecretKey;
use peat_gateway_mesh::link::{Link, LinkEvent, LinkSender};
use peat_gateway_mesh::negentropy::{self, NEGENTROPY_KEY};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::device::Device;

/// Interval at which a device offers its unacknowledged documents again, as in peat-mesh.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a stream stays open for the device's reply. peat-mesh closes it after it has replied, in the same packet.
const REPLY_TIME: Duration = Duration::from_millis(1);

/// Binds an endpoint with a random key to a free loopback port.
///
/// # Errors
/// No socket can be opened.
pub(super) async fn bind() -> anyhow::Result<MeshEndpoint> {
    let secret = SecretKey::from_bytes(&random_secret()?);
    let bound = Box::pin(MeshEndpoint::bind(secret, SocketAddr::from(([127, 0, 0, 1], 0)))).await;
    bound.context("could not open a device's endpoint; raise `ulimit -n` or lower --devices")
}

/// Returns 32 random bytes.
///
/// # Errors
/// The operating system provides no randomness.
pub(super) fn random_secret() -> anyhow::Result<[u8; 32]> {
    let mut secret = [0; 32];
    random::fill(&mut secret).context("could not generate a key")?;
    Ok(secret)
}

/// Returns an endpoint's entry for `static_peers`.
pub(super) fn address(endpoint: &MeshEndpoint) -> String {
    format!("{}@{}", endpoint.id(), endpoint.local_addrs()[0])
}

/// Devices that sync until this value is dropped.
#[derive(Default)]
pub(super) struct MeshDevices {
    pub(super) all: Vec<Arc<Device>>,
    links: Links,
    tasks: JoinSet<()>,
}

/// The newest link of each device, by the prefix of its documents.
type Links = Arc<Mutex<HashMap<String, LinkSender>>>;

impl MeshDevices {
    /// Has a device accept the members of a formation.
    pub(super) fn add(&mut self, device: Arc<Device>, endpoint: &MeshEndpoint, key: FormationKey) {
        self.tasks.spawn(accept(self.session(&device), endpoint.acceptor(key)));
        self.all.push(device);
    }

    /// Has a device dial a member of a formation.
    pub(super) fn add_dialing(
        &mut self,
        device: Arc<Device>,
        endpoint: MeshEndpoint,
        peer: PeerAddress,
        key: FormationKey,
    ) {
        self.tasks.spawn(dial(self.session(&device), endpoint, peer, key));
        self.all.push(device);
    }

    /// Returns the number of UDP datagrams that the devices have sent and received on their current links.
    pub(super) fn datagrams(&self) -> u64 {
        let links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        links
            .values()
            .map(LinkSender::stats)
            .map(|one| one.sent_packets + one.received_datagrams)
            .sum()
    }

    fn session(&self, next: &Arc<Device>) -> Session {
        let collection = if next.sends_history() { "tracks" } else { "readings" };
        let prefix = format!("{collection}:unit{}-", self.all.len());
        Session { device: Arc::clone(next), prefix, links: Arc::clone(&self.links) }
    }
}

async fn dial(session: Session, endpoint: MeshEndpoint, peer: PeerAddress, key: FormationKey) {
    loop {
        // A failure that persists shows up as a device without a peer, or as lost changes.
        if let Ok(link) = Box::pin(endpoint.connect(&peer, &key, Dialect::Versioned)).await {
            session.clone().run(link).await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Serves the newest connection. As in peat-mesh, it replaces the previous one, which may be to a dead leader.
async fn accept(session: Session, mut acceptor: Acceptor) {
    let mut current = JoinSet::new();
    while let Some(accepted) = acceptor.accept().await {
        // The peer dials again after a failed handshake.
        let Ok(link) = accepted else { continue };
        current.shutdown().await;
        current.spawn(session.clone().run(link));
    }
}

/// A device's side of one link.
#[derive(Clone)]
struct Session {
    device: Arc<Device>,
    /// The start of the documents' keys, which end with the document's index.
    prefix: String,
    links: Links,
}

impl Session {
    async fn run(self, link: Link) {
        self.device.record_connection();
        link.hold_streams(REPLY_TIME);
        let sender = link.sender();
        let list_requested = Notify::new();
        self.links
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(self.prefix.clone(), link.sender());
        tokio::select! {
            () = self.receive(link, &list_requested) => {}
            _ = self.send(&sender) => {}
            _ = self.send_lists(&sender, &list_requested) => {}
            () = self.poll() => {}
        }
    }

    async fn receive(&self, mut link: Link, list_requested: &Notify) {
        while let Some(event) = link.recv().await {
            let (LinkEvent::Frame(frame) | LinkEvent::Listed(frame)) = event else { continue };
            if frame.kind == FrameKind::NegentropyInit {
                list_requested.notify_one();
            } else if frame.kind == FrameKind::DeltaSync
                && let Some(Ok(index)) = frame.key.strip_prefix(&self.prefix).map(str::parse)
                && let Ok(message) = Message::decode(&frame.payload)
            {
                self.device.receive(index, message);
            }
        }
    }

    async fn send(&self, sender: &LinkSender) -> anyhow::Result<()> {
        loop {
            let (index, message) = self.device.next_message().await;
            sender.send(self.frame(index, message)).await?;
        }
    }

    async fn send_lists(&self, sender: &LinkSender, requested: &Notify) -> anyhow::Result<()> {
        loop {
            requested.notified().await;
            let offers = self.device.offer_all().into_iter().enumerate();
            let entries: Vec<Frame> =
                offers.map(|(index, offer)| self.frame(index, offer)).collect();
            let ids: Vec<_> = entries.iter().map(|entry| negentropy::item_id(&entry.key)).collect();
            if !entries.is_empty() {
                let batch = SyncBatch { batch_id: 0, created_at_ms: 0, ttl: BATCH_TTL, entries };
                sender.send(batch.into_frame()?).await?;
            }
            let key = NEGENTROPY_KEY.to_owned();
            let kind = FrameKind::NegentropyResponse;
            sender.send(Frame { key, kind, payload: negentropy::id_list(&ids) }).await?;
        }
    }

    async fn poll(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            self.device.offer_unacknowledged();
        }
    }

    fn frame(&self, index: usize, message: Vec<u8>) -> Frame {
        let key = format!("{}{index}", self.prefix);
        let kind = if self.device.sends_history() {
            FrameKind::StateSnapshot
        } else {
            FrameKind::DeltaSync
        };
        Frame { key, kind, payload: message.into() }
    }
}
