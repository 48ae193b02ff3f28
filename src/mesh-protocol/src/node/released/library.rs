//! Imitates peat-mesh 0.6, and peat-node on top of it.

use std::sync::Arc;
use std::time::Duration;

use iroh::endpoint::{Connection, Incoming};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::{Event, ReleasedPeer, authentication};
use crate::clock::now_ms;
use crate::dialect::Dialect;
use crate::endpoint::{
    CLOSE_AUTH_FAILED, CLOSE_CERTIFICATE_REQUIRED, LinkError, MeshEndpoint, PeerAddress,
};
use crate::formation_key::FormationKey;
use crate::handshake::{HANDSHAKE_STEP_TIMEOUT, HandshakeError};
use crate::node::NodeConfig;
use crate::node::profile::PeatMesh;

/// Delay before redialing a peer.
const REDIAL_DELAY: Duration = Duration::from_secs(1);
/// How often peat-node looks for peers that it has lost.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(5);

/// A device that imitates peat-mesh 0.6. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Library {
    pub(super) published: ReleasedPeer,
    pub(super) endpoint: MeshEndpoint,
    pub(super) key: FormationKey,
    pub(super) profile: PeatMesh,
    pub(super) config: Arc<NodeConfig>,
}

/// The device's entry for a peer. Dropping the value removes the peer's entry even if a newer
/// connection has taken over; the newer connection is then read, but never written.
struct Entry(ReleasedPeer, Connection);

impl Drop for Entry {
    fn drop(&mut self) {
        self.0.node.lock().peers.remove(&self.1.remote_id());
    }
}

impl Library {
    pub(super) async fn run(self) {
        for peer in &self.config.peers {
            self.published.spawn(self.clone().dial(peer.clone()));
        }
        tokio::join!(self.accept(), self.poll(), self.follow_changes());
    }

    /// Keeps redialing a peer. Only peat-node waits while that peer has dialed this device.
    async fn dial(self, peer: PeerAddress) {
        let is_peat_node = self.profile.is_peat_node();
        loop {
            while is_peat_node && self.published.node.connected_peers().contains(&peer.id) {
                sleep(WATCHDOG_INTERVAL).await;
            }
            match self.connect(&peer).await {
                Ok(connection) => {
                    self.keep(connection.clone()).await;
                    self.published.node.failures.record_closed(&connection);
                }
                Err(error) => {
                    self.published.node.failures.record_error(peer.id, &error);
                    tracing::debug!(%error, "failed to connect to peer");
                }
            }
            sleep(if is_peat_node { WATCHDOG_INTERVAL } else { REDIAL_DELAY }).await;
        }
    }

    async fn connect(&self, peer: &PeerAddress) -> Result<Connection, LinkError> {
        if self.profile.dialect != Dialect::Unversioned {
            return self.endpoint.connect_once(peer, &self.key, self.profile.dialect).await;
        }
        let connection = self.endpoint.connect_once(peer, &self.key, Dialect::Keyless).await?;
        let (_send, mut receive) = connection.open_bi().await?;
        // Nothing was written, so the peer can't see this stream.
        drop(timeout(HANDSHAKE_STEP_TIMEOUT, receive.read(&mut [0])).await);
        connection.close(CLOSE_AUTH_FAILED.into(), b"formation auth failed");
        Err(HandshakeError::Timeout { step: "challenge" }.into())
    }

    async fn accept(&self) {
        while let Some(incoming) = self.endpoint.quic().accept().await {
            let node = self.clone();
            self.published.spawn(async move {
                if let Some(connection) = node.authenticate(incoming).await {
                    node.keep(connection).await;
                }
            });
        }
    }

    async fn authenticate(&self, incoming: Incoming) -> Option<Connection> {
        let connection = incoming.await.ok()?;
        let peer = connection.remote_id();
        let certified = self.config.certified.as_ref();
        if certified.is_some_and(|all| all.validate_peer(peer.as_bytes(), now_ms()).is_none()) {
            connection.close(CLOSE_CERTIFICATE_REQUIRED.into(), b"certificate required");
            return None;
        }
        if let Err(error) =
            authentication::accept(&connection, &self.key, self.profile.dialect).await
        {
            tracing::debug!(%error, "failed to accept peer");
            connection.close(CLOSE_AUTH_FAILED.into(), b"formation auth failed");
            return None;
        }
        Some(connection)
    }

    /// Uses a connection until it closes.
    async fn keep(&self, connection: Connection) {
        let peer = connection.remote_id();
        self.published.node.lock().peers.enter(connection.clone(), true);
        let _entry = Entry(self.published.clone(), connection.clone());
        if self.profile.pushes {
            let published = self.published.clone();
            self.published.spawn(async move {
                published.offer_all(&peer).await;
                published.send_tombstones(&peer).await;
            });
        }
        self.published.read_streams(&connection).await;
    }

    /// Offers all documents to each peer in turn, so a peer that accepts no streams blocks the remaining peers.
    async fn poll(&self) {
        if !self.profile.polls {
            return;
        }
        let mut ticks = interval(self.config.pacing.poll_interval());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            for peer in self.published.node.connected_peers() {
                self.published.offer_all(&peer).await;
                self.published.send_tombstones(&peer).await;
            }
        }
    }

    async fn follow_changes(&self) {
        let mut events = self.published.events();
        loop {
            match events.recv().await {
                Ok(Event::Stored { key, is_own: true }) if self.profile.pushes => {
                    self.published.offer_to_all(&key).await;
                }
                Ok(Event::Deleted(tombstone)) if self.profile.pushes => {
                    self.published.propagate(&tombstone, None).await;
                }
                Ok(Event::FullSyncRequested) => self.published.request_full_sync().await,
                // The next poll covers missed events.
                _ => {}
            }
        }
    }
}
