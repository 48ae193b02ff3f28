//! Connects simulated devices to a mesh. Each has its own key and UDP socket, and one peer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use automerge::sync::Message;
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
    getrandom::fill(&mut secret).context("could not generate a key")?;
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
    tasks: JoinSet<()>,
}

impl MeshDevices {
    /// Has a device accept the members of a formation.
    pub(super) fn add(&mut self, device: Arc<Device>, endpoint: &MeshEndpoint, key: FormationKey) {
        self.tasks.spawn(accept(Arc::clone(&device), self.prefix(&device), endpoint.acceptor(key)));
        self.all.push(device);
    }

    /// Has a device dial a member of a formation.
    pub(super) fn add_dialing(
        &mut self,
        device: Arc<Device>,
        endpoint: MeshEndpoint,
        peer: (PeerAddress, FormationKey),
    ) {
        self.tasks.spawn(dial(Arc::clone(&device), self.prefix(&device), endpoint, peer));
        self.all.push(device);
    }

    fn prefix(&self, next: &Device) -> String {
        format!(
            "{}:unit{}-",
            if next.sends_history() { "tracks" } else { "readings" },
            self.all.len()
        )
    }
}

async fn dial(
    device: Arc<Device>,
    prefix: String,
    endpoint: MeshEndpoint,
    (peer, key): (PeerAddress, FormationKey),
) {
    loop {
        // A failure that persists shows up as a device without a peer, or as lost changes.
        if let Ok(link) = Box::pin(endpoint.connect(&peer, &key, Dialect::Versioned)).await {
            Session { device: Arc::clone(&device), prefix: prefix.clone(), list: Notify::new() }
                .run(link)
                .await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Serves the newest connection. As in peat-mesh, it replaces the previous one, which may be to a dead leader.
async fn accept(device: Arc<Device>, prefix: String, mut acceptor: Acceptor) {
    let mut current = JoinSet::new();
    while let Some(accepted) = acceptor.accept().await {
        // The peer dials again after a failed handshake.
        let Ok(link) = accepted else { continue };
        current.shutdown().await;
        let session =
            Session { device: Arc::clone(&device), prefix: prefix.clone(), list: Notify::new() };
        current.spawn(session.run(link));
    }
}

/// A device's side of one link.
struct Session {
    device: Arc<Device>,
    /// The start of the documents' keys, which end with the document's index.
    prefix: String,
    /// Signals that the peer has requested all documents.
    list: Notify,
}

impl Session {
    async fn run(self, link: Link) {
        self.device.record_connection();
        let sender = link.sender();
        tokio::select! {
            () = self.receive(link) => {}
            _ = self.send(&sender) => {}
            _ = self.send_lists(&sender) => {}
            () = self.poll() => {}
        }
    }

    async fn receive(&self, mut link: Link) {
        while let Some(event) = link.recv().await {
            let (LinkEvent::Frame(frame) | LinkEvent::Listed(frame)) = event else { continue };
            if frame.kind == FrameKind::NegentropyInit {
                self.list.notify_one();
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
            sender.send(self.frame(self.device.next_message().await)).await?;
        }
    }

    async fn send_lists(&self, sender: &LinkSender) -> anyhow::Result<()> {
        loop {
            self.list.notified().await;
            let offers = self.device.offer_all().into_iter().enumerate();
            let entries: Vec<Frame> = offers.map(|offer| self.frame(offer)).collect();
            let ids: Vec<_> = entries.iter().map(|entry| negentropy::item_id(&entry.key)).collect();
            if !entries.is_empty() {
                let batch = SyncBatch { batch_id: 0, created_at_ms: 0, ttl: BATCH_TTL, entries };
                sender.send(batch.into_frame()?).await?;
            }
            let (key, kind) = (NEGENTROPY_KEY.to_owned(), FrameKind::NegentropyResponse);
            sender.send(Frame { key, kind, payload: negentropy::id_list(&ids) }).await?;
        }
    }

    async fn poll(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            self.device.offer_unacknowledged();
        }
    }

    fn frame(&self, (index, message): (usize, Vec<u8>)) -> Frame {
        let key = format!("{}{index}", self.prefix);
        let kind = if self.device.sends_history() {
            FrameKind::StateSnapshot
        } else {
            FrameKind::DeltaSync
        };
        Frame { key, kind, payload: message.into() }
    }
}
