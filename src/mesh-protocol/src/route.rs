//! A formation's side of a shared endpoint: the queue on which its connections arrive.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use iroh::EndpointId;
use iroh::endpoint::Connection;
use tokio::sync::{mpsc, watch};

use crate::admission::ReceivedRequest;

/// A connection that has been attributed to a formation.
pub(crate) enum Routed {
    /// A peer that has yet to authenticate. `is_ambiguous` is set if several formations have certified its key,
    /// until each of them has been tried once.
    Member { connection: Connection, is_ambiguous: bool },
    /// A device that requests enrollment.
    Applicant(Box<ReceivedRequest>),
}

impl Routed {
    pub(crate) fn close_for_retry(&self) {
        close_for_retry(match self {
            Self::Member { connection, .. } => connection,
            Self::Applicant(request) => request.connection(),
        });
    }
}

/// Closes a connection with a code after which devices redial.
pub(crate) fn close_for_retry(connection: &Connection) {
    connection.close(0_u32.into(), b"formation is busy or unavailable; try again");
}

/// One formation's membership in a shared endpoint.
#[derive(Debug)]
pub(crate) struct Route {
    /// Keeps the shared endpoint accepting for as long as the route exists.
    pub(crate) _owner: Arc<dyn Debug + Send + Sync>,
    pub(crate) table: Arc<RoutingTable>,
    pub(crate) mesh_id: String,
    pub(crate) own_queue: mpsc::WeakSender<Routed>,
    pub(crate) routed: tokio::sync::Mutex<mpsc::Receiver<Routed>>,
}

impl Route {
    /// Returns the formation's next connection, or `None` once it has left. Cancel-safe.
    pub(crate) async fn next(&self) -> Option<Routed> {
        self.routed.lock().await.recv().await
    }

    /// Restarts a key's rotation, so that its next connection goes to its most likely formation.
    pub(crate) fn record_authenticated(&self, key: EndpointId) {
        self.table.rotations().remove(&key);
    }

    /// Stops routing to the formation. Returns whether no formation is left, in which case none can join.
    pub(crate) fn leave(&self) -> bool {
        let own = self.own_queue.upgrade();
        let mut is_closed = false;
        self.table.queues.send_modify(|queues| {
            // A formation that was imported again may already have taken over the mesh ID.
            let current = queues.by_mesh.get(&self.mesh_id).zip(own.as_ref());
            if current.is_some_and(|(current, own)| current.same_channel(own)) {
                queues.by_mesh.remove(&self.mesh_id);
            }
            queues.is_closed = queues.by_mesh.is_empty();
            is_closed = queues.is_closed;
        });
        is_closed
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        self.leave();
    }
}

/// The queues of the formations that have joined.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    pub(crate) by_mesh: HashMap<String, mpsc::Sender<Routed>>,
    pub(crate) is_closed: bool,
}

/// The state that a shared endpoint's router and its routes have in common.
#[derive(Debug, Default)]
pub(crate) struct RoutingTable {
    pub(crate) queues: watch::Sender<Queues>,
    /// For keys with several formations: the number of connections since the key last authenticated.
    rotations: Mutex<HashMap<EndpointId, usize>>,
}

impl RoutingTable {
    pub(crate) fn rotations(&self) -> MutexGuard<'_, HashMap<EndpointId, usize>> {
        self.rotations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
