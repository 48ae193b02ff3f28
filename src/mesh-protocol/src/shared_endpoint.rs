//! One QUIC endpoint for many formations (ADR 0030).
//!
//! ```text
//!   QUIC ─┬► sync: the formation that certified the peer's key ─┬► the formation's queue ──► its Acceptor
//!         ├► enrollment: the mesh ID in the request ────────────┘
//!         └► neither: rejected
//! ```
//!
//! The formations have one endpoint ID in common. A connection counts against the endpoint's limits only until
//! it is routed, and against its formation's limits after that.
//!
//! Several formations can certify the same key, and the acceptor has to name a formation before the peer
//! proves anything. Successive connections of such a key therefore try its formations in turn, until one
//! authenticates. Only the holder of the private key can advance that rotation.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use iroh::endpoint::{Connection, Incoming};
use iroh::{Endpoint, EndpointId, SecretKey};
use peat_gateway_crypto::random;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::admission::{Enroll, ReceivedRequest};
use crate::endpoint::mesh_endpoint::{BindError, MeshEndpoint, SYNC_ALPN};
use crate::enrollment::ENROLL_ALPN;
use crate::handshake_slots::HandshakeSlots;
use crate::link::remote_address;
use crate::link_error::{CERTIFICATE_REQUIRED_REASON, CLOSE_CERTIFICATE_REQUIRED};
use crate::route::{Route, Routed, RoutingTable, close_for_retry};

/// Maximum number of connections that are being routed. Further peers wait until one completes.
pub const ROUTING_MAX: usize = 512;
/// Maximum number of connections from one address or one IPv6 /64 that are being routed. A further peer is
/// ignored, and retransmits.
pub const ROUTING_PER_ADDRESS_MAX: usize = 64;
/// Timeout for routing a connection, from its first packet. The connection is then closed.
pub const ROUTING_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of routed connections that wait for one formation. Further ones are closed.
pub const QUEUED_PER_FORMATION_MAX: usize = 256;
/// How long a connection waits for its formation to join, as after a leader change.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of keys whose position in the rotation is tracked. Further keys get a random position.
const ROTATIONS_MAX: usize = 65_536;

/// Knows which formations use a shared endpoint. As an [`Enroll`], it handles the enrollment requests that are
/// malformed or name a mesh that hasn't joined the endpoint.
pub trait Directory: Enroll {
    /// Returns the mesh IDs of the formations that have certified `key`, the most likely one first. An empty
    /// list rejects the peer. `None` means that the lookup failed, and the peer should retry.
    fn meshes_of(
        &self,
        key: EndpointId,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, Option<Vec<String>>>;
}

/// An endpoint that formations share. It closes when the last formation leaves.
#[derive(Debug)]
pub struct SharedEndpoint {
    endpoint: MeshEndpoint,
    router: Arc<Router>,
    _accepting: AbortOnDropHandle<()>,
}

impl SharedEndpoint {
    /// Binds the endpoint, like [`MeshEndpoint::bind`], and starts routing connections.
    ///
    /// # Errors
    /// The address is in use or not local.
    pub async fn bind(
        secret: SecretKey,
        bind: SocketAddr,
        directory: Arc<dyn Directory>,
    ) -> Result<Arc<Self>, BindError> {
        let endpoint = MeshEndpoint::bind(secret, bind).await?;
        endpoint.quic().set_alpns(vec![SYNC_ALPN.to_vec(), ENROLL_ALPN.to_vec()]);

        let router = Arc::new(Router { directory, table: Arc::default() });
        let accepting = tokio::spawn(Arc::clone(&router).accept_all(endpoint.quic().clone()));
        Ok(Arc::new(Self { endpoint, router, _accepting: AbortOnDropHandle::new(accepting) }))
    }

    /// Returns a formation's view of the endpoint: its acceptor yields only that formation's peers, and closing
    /// it leaves the other formations connected. Returns `None` if the endpoint has closed; bind a new one.
    #[must_use]
    pub fn join(self: &Arc<Self>, mesh_id: &str) -> Option<MeshEndpoint> {
        let (queue, routed) = mpsc::channel(QUEUED_PER_FORMATION_MAX);
        let own_queue = queue.downgrade();
        let has_joined = self.router.table.queues.send_if_modified(|queues| {
            if !queues.is_closed {
                queues.by_mesh.insert(mesh_id.to_owned(), queue);
            }
            !queues.is_closed
        });
        has_joined.then(|| {
            self.endpoint.with_route(Route {
                _owner: Arc::<Self>::clone(self),
                table: Arc::clone(&self.router.table),
                mesh_id: mesh_id.to_owned(),
                own_queue,
                routed: tokio::sync::Mutex::new(routed),
            })
        })
    }
}

#[derive(Debug)]
struct Router {
    directory: Arc<dyn Directory>,
    table: Arc<RoutingTable>,
}

impl Router {
    async fn accept_all(self: Arc<Self>, endpoint: Endpoint) {
        let mut slots = HandshakeSlots::new(ROUTING_MAX, ROUTING_PER_ADDRESS_MAX);
        let mut tasks = JoinSet::new();
        loop {
            tokio::select! {
                Some(done) = tasks.join_next_with_id() => {
                    slots.free(done.map_or_else(|error| error.id(), |(id, _)| id));
                }
                incoming = endpoint.accept(), if slots.has_capacity() => {
                    let Some(incoming) = incoming else { return };
                    let Some((incoming, source)) = slots.admit(incoming) else { continue };
                    let routing = timeout(ROUTING_TIMEOUT, Arc::clone(&self).route(incoming));
                    slots.take(tasks.spawn(routing).id(), source);
                }
            }
        }
    }

    async fn route(self: Arc<Self>, incoming: Incoming) {
        match incoming.await {
            Ok(connection) if connection.alpn() == ENROLL_ALPN => {
                self.route_applicant(connection).await;
            }
            Ok(connection) => self.route_member(connection).await,
            Err(error) => tracing::debug!(%error, "failed to accept device connection"),
        }
    }

    async fn route_applicant(&self, connection: Connection) {
        let Some(request) = ReceivedRequest::read(connection).await else { return };
        let queue =
            request.mesh_id().and_then(|id| self.table.queues.borrow().by_mesh.get(id).cloned());
        match queue {
            Some(queue) => enqueue(&queue, Routed::Applicant(Box::new(request))),
            None => request.serve(&*self.directory).await,
        }
    }

    async fn route_member(&self, connection: Connection) {
        let key = connection.remote_id();
        let Some(meshes) = self.directory.meshes_of(key, remote_address(&connection)).await else {
            return close_for_retry(&connection);
        };
        let (mesh_id, is_ambiguous) = match meshes.as_slice() {
            [] => {
                let code = CLOSE_CERTIFICATE_REQUIRED.into();
                return connection.close(code, CERTIFICATE_REQUIRED_REASON);
            }
            [only] => (only, false),
            several => {
                let turn = self.next_turn(key);
                (&several[turn % several.len()], turn < several.len())
            }
        };
        let routed = Routed::Member { connection, is_ambiguous };
        match timeout(JOIN_TIMEOUT, self.wait_for_queue(mesh_id)).await {
            Ok(Some(queue)) => enqueue(&queue, routed),
            Ok(None) | Err(_) => routed.close_for_retry(),
        }
    }

    async fn wait_for_queue(&self, mesh_id: &str) -> Option<mpsc::Sender<Routed>> {
        let mut queues = self.table.queues.subscribe();
        let queues = queues.wait_for(|queues| queues.by_mesh.contains_key(mesh_id)).await.ok()?;
        queues.by_mesh.get(mesh_id).cloned()
    }

    /// Returns a key's position in its rotation, and advances it.
    fn next_turn(&self, key: EndpointId) -> usize {
        let mut rotations = self.table.rotations();
        if rotations.len() >= ROTATIONS_MAX && !rotations.contains_key(&key) {
            // Evicting entries instead would let one tenant keep resetting the rotation of another's device.
            let mut random = [0; 2];
            return random::fill(&mut random).map_or(0, |()| u16::from_le_bytes(random).into());
        }
        let next = rotations.entry(key).or_default();
        let turn = *next;
        *next = turn.wrapping_add(1);
        turn
    }
}

/// Never waits, because a saturated formation must not hold the slots that all formations share.
fn enqueue(queue: &mpsc::Sender<Routed>, routed: Routed) {
    if let Err(error) = queue.try_send(routed) {
        error.into_inner().close_for_retry();
    }
}
