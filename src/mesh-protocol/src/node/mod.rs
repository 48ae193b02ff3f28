//! A simulated device for the gateway to observe, used by tests and by `peat-gateway mesh-node`.
//!
//! ```text
//!   Workload / NodeHandle::write ──► Replica: documents, tombstones, a session per link
//!                                       │ outbox: syncs to initiate, replies to send
//!   dial, accept ──► Link ──────────────┤
//!        ▲ receive ─────────────────────┘ ──► send, one frame per stream
//! ```
//!
//! The device runs the stock Automerge sync protocol with the pacing of released peat-mesh versions. Initiated
//! syncs go through a token bucket and the excess is dropped, so the first push stops after 100 documents, and
//! only a negentropy request returns all of them. A document's sync state is reset on every local change. All
//! tombstones are sent on every poll. Other quirks of released versions are optional; see [`profile`].

pub mod certificates;
mod change;
pub mod collections;
mod config;
mod connections;
pub mod document;
mod event;
mod failures;
mod handle;
mod limiter;
mod negotiate;
pub mod profile;
mod reconcile;
mod released;
mod replica;
mod saved;
mod session;
mod status;
pub mod workload;
mod writing;

use std::io;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use iroh::{EndpointId, SecretKey};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::endpoint::{BindError, MeshEndpoint, PeerAddress};
use crate::formation_key::{FormationKey, FormationKeyError};
use crate::frame::{FRAME_FIXED_BYTES, Frame};
use crate::identity;
pub use change::Change;
pub use config::{History, NodeConfig, Pacing};
pub use failures::LinkFailure;
pub use handle::NodeHandle;
use profile::PeerProfile;
use replica::Replica;
use saved::Saver;
pub use status::{DocumentState, Status};

/// Retry limit and delay for rebinding the UDP port when a device comes back online.
const REBIND_ATTEMPTS_MAX: u32 = 50;
const REBIND_DELAY: Duration = Duration::from_millis(100);

/// A device failed to start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// No formation key can be derived for the configured formation ID.
    #[error(transparent)]
    Key(#[from] FormationKeyError),
    /// The device's endpoint could not be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The device's saved documents cannot be read.
    #[error("failed to start device: its saved state in {directory} cannot be read")]
    Saved {
        /// The device's state directory.
        directory: PathBuf,
        /// The error from reading the directory.
        #[source]
        source: io::Error,
    },
}

/// A running device. Dropping the value stops it immediately, without waiting for peers, and loses unsaved
/// changes.
#[derive(Debug)]
pub struct MeshNode {
    handle: NodeHandle,
    config: Arc<NodeConfig>,
    key: FormationKey,
    secret: SecretKey,
    /// The address on which the device listens, or last listened.
    address: SocketAddr,
    online: Option<Online>,
    has_been_online: bool,
    writing: Option<JoinHandle<()>>,
    saving: Option<JoinHandle<()>>,
    shutdown: CancellationToken,
    saver: Option<Saver>,
}

/// The resources that a device holds while it is online.
#[derive(Debug)]
struct Online {
    endpoint: MeshEndpoint,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

/// Exposes the handle's methods on the device.
impl Deref for MeshNode {
    type Target = NodeHandle;

    fn deref(&self) -> &NodeHandle {
        &self.handle
    }
}

impl MeshNode {
    /// Starts a device and brings it online.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let key = FormationKey::from_secret(&*config.formation_id, &config.formation_secret)?;
        let secret = config.endpoint_key.clone().unwrap_or_else(|| {
            identity::endpoint_secret(config.formation_secret.as_slice(), &config.node_name)
        });
        let mut replica = Replica::new(&config);
        let saver = match &config.state_directory {
            None => None,
            Some(directory) => Some(
                Saver::load(directory.clone(), &mut replica)
                    .map_err(|source| NodeError::Saved { directory: directory.clone(), source })?,
            ),
        };
        let handle = NodeHandle::new(replica);
        let shutdown = CancellationToken::new();
        let mut node = Self {
            address: config.bind,
            config: Arc::new(config),
            handle,
            key,
            secret,
            online: None,
            has_been_online: false,
            writing: None,
            saving: None,
            shutdown,
            saver,
        };
        node.go_online().await?;
        node.start_background();
        Ok(node)
    }

    fn start_background(&mut self) {
        if let Some(workload) = self.config.workload.clone() {
            let handle = self.handle.clone();
            self.writing =
                Some(self.spawn(workload.run(move |change| handle.write(change).map(drop))));
        }
        if let Some(saver) = self.saver.clone() {
            self.saving = Some(self.spawn(saver.run(self.handle.clone())));
        }
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let shutdown = self.shutdown.clone();
        tokio::spawn(async move {
            shutdown.run_until_cancelled(work).await;
        })
    }

    /// Returns a shareable handle to the device.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Returns the device's endpoint ID.
    #[must_use]
    pub fn id(&self) -> EndpointId {
        self.secret.public()
    }

    /// Returns the address at which local peers reach the device. It is stable across offline periods.
    #[must_use]
    pub fn address(&self) -> PeerAddress {
        PeerAddress { id: self.id(), sockets: vec![self.address] }
    }

    /// Takes the device offline, or brings it back online on the same port. It keeps writing while offline.
    ///
    /// # Errors
    /// The device's port was taken while it was offline, so it stays offline.
    pub async fn set_online(&mut self, online: bool) -> Result<(), NodeError> {
        match (online, self.online.is_some()) {
            (true, false) => self.go_online().await,
            (false, true) => {
                self.go_offline().await;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Reconnects with another secret and other peers. The device keeps its documents, its port and its endpoint ID.
    ///
    /// # Errors
    /// Same as [`MeshNode::set_online`].
    pub async fn rejoin(
        &mut self,
        formation_secret: Zeroizing<[u8; 32]>,
        peers: Vec<PeerAddress>,
    ) -> Result<(), NodeError> {
        let was_online = self.online.is_some();
        self.go_offline().await;
        self.key = FormationKey::from_secret(&*self.config.formation_id, &formation_secret)?;
        self.config = Arc::new(NodeConfig { formation_secret, peers, ..(*self.config).clone() });
        self.set_online(was_online).await
    }

    /// Stops the workload, if any. The device keeps running.
    pub async fn stop_writing(&mut self) {
        if let Some(writing) = self.writing.take() {
            writing.abort();
            // The task is aborted; a panic has been printed where it happened.
            drop(writing.await);
        }
    }

    /// Stops the device, closing its links and saving its documents.
    pub async fn stop(mut self) {
        self.go_offline().await;
        self.stop_writing().await;
        self.shutdown.cancel();
        if let Some(saving) = self.saving.take() {
            // The task exits on its own; a panic has been printed where it happened.
            drop(saving.await);
        }
        if let Some(saver) = self.saver.take() {
            saver.save_now(&self.handle).await;
        }
    }

    async fn go_online(&mut self) -> Result<(), NodeError> {
        let endpoint = self.bind().await?;
        self.has_been_online = true;
        self.address = endpoint.local_addrs().first().copied().unwrap_or(self.address);
        let shutdown = self.shutdown.child_token();
        let running = keep_links(
            self.handle.clone(),
            endpoint.clone(),
            self.key.clone(),
            Arc::clone(&self.config),
        );
        let until = shutdown.clone();
        let task = tokio::spawn(async move {
            until.run_until_cancelled(running).await;
        });
        self.online = Some(Online { endpoint, shutdown, task });
        Ok(())
    }

    /// Binds the endpoint. After an offline period, retries until the previous port is free.
    async fn bind(&self) -> Result<MeshEndpoint, NodeError> {
        let mut attempt = 1;
        loop {
            let limits = self
                .config
                .peer_profile
                .transport()
                .unwrap_or_else(|| crate::transport::of_member().build());
            match MeshEndpoint::bind_with(self.secret.clone(), self.address, limits).await {
                Err(_) if self.has_been_online && attempt < REBIND_ATTEMPTS_MAX => {
                    attempt += 1;
                    tokio::time::sleep(REBIND_DELAY).await;
                }
                outcome => return Ok(outcome?),
            }
        }
    }

    async fn go_offline(&mut self) {
        let Some(Online { endpoint, shutdown, task }) = self.online.take() else { return };
        shutdown.cancel();
        // The task is canceled; a panic has been printed where it happened.
        drop(task.await);
        endpoint.close().await;
    }
}

impl Drop for MeshNode {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// Syncs with peers according to the device's behavior profile, until dropped.
async fn keep_links(
    node: NodeHandle,
    endpoint: MeshEndpoint,
    key: FormationKey,
    config: Arc<NodeConfig>,
) {
    match config.peer_profile {
        PeerProfile::Gentle => connections::run(node, endpoint, key, config).await,
        PeerProfile::PeatMesh(profile) => {
            released::run_library(node, endpoint, key, config, profile).await;
        }
        PeerProfile::PeatProtocol(profile) => {
            released::run_device(node, endpoint, key, config, profile).await;
        }
    }
}

/// Returns a frame's length on the wire.
fn frame_bytes(frame: &Frame) -> usize {
    FRAME_FIXED_BYTES + frame.key.len() + frame.payload.len()
}
