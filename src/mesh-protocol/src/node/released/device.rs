//! Imitates peat-protocol 0.9.0-rc.1: dialing, accepting, and resolving duplicate connections.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use iroh::endpoint::{Connection, ConnectionError};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{ReleasedPeer, authentication, changes};
use crate::dialect::Dialect;
use crate::endpoint::{CLOSE_AUTH_FAILED, LinkError, MeshEndpoint, PeerAddress};
use crate::formation_key::FormationKey;
use crate::handshake;
use crate::node::profile::PeatProtocol;

/// Minimum and maximum delay between dialing rounds. The minimum applies while new connections succeed.
const DIAL_DELAY_MIN: Duration = Duration::from_secs(1);
const DIAL_DELAY_MAX: Duration = Duration::from_secs(5);
/// Number of rounds without a new connection after which the device backs off.
const QUIET_ROUNDS_MAX: u32 = 3;
/// The delays while the device backs off: 2 s, 4 s, then 5 s.
const DIAL_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(DIAL_DELAY_MIN.saturating_mul(2))
    .with_max_delay(DIAL_DELAY_MAX)
    .without_max_times();
/// The delay between dialing and authenticating, during which the connection may be closed in favor of the
/// peer's own.
const CONFLICT_DELAY: Duration = Duration::from_millis(10);

/// Close codes and reasons for a duplicate connection. In order: the peer's existing connection
/// yields to our new connection; our new connection yields to the peer's; our existing connection
/// yields to an incoming connection; the incoming connection yields.
const CONFLICTS: [(u32, &[u8]); 4] = [
    (100, b"conflict_connect_lower_wins"),
    (101, b"conflict_connect_yield"),
    (102, b"conflict_accept_closing_outgoing"),
    (103, b"conflict_accept_reject_incoming"),
];

/// The side that opened a connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum DialedBy {
    Us,
    Peer,
}

/// A device. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Device {
    pub(super) published: ReleasedPeer,
    pub(super) endpoint: MeshEndpoint,
    pub(super) key: FormationKey,
    pub(super) profile: PeatProtocol,
    /// Notified when a connection closes.
    pub(super) ended: Arc<Notify>,
}

impl Device {
    pub(super) async fn run(&self, peers: &[PeerAddress]) {
        if self.profile.batches_changes {
            self.published.spawn(changes::batch(self.published.clone()));
        }
        self.published.spawn(changes::relay(self.published.clone()));
        self.published.spawn(changes::send_heartbeats(self.published.clone()));
        tokio::join!(self.dial(peers), self.accept());
    }

    /// Dials each unconnected peer in turn. Starts a new round immediately when a connection closes.
    async fn dial(&self, peers: &[PeerAddress]) {
        let mut backoff = DIAL_BACKOFF.build();
        let mut quiet_rounds = 0;
        loop {
            let mut is_new = false;
            for peer in peers {
                is_new |= self.connect(peer).await;
            }
            quiet_rounds = if is_new { 0 } else { quiet_rounds + 1 };
            let delay = if quiet_rounds < QUIET_ROUNDS_MAX {
                backoff = DIAL_BACKOFF.build();
                DIAL_DELAY_MIN
            } else {
                backoff.next().unwrap_or(DIAL_DELAY_MAX)
            };
            if timeout(delay, self.ended.notified()).await.is_ok() {
                quiet_rounds = 0;
            }
        }
    }

    /// Dials a peer unless a connection exists, even an unauthenticated one. Returns whether the peer is newly
    /// connected.
    async fn connect(&self, peer: &PeerAddress) -> bool {
        if self.published.node.lock().peers.entered(&peer.id).is_some() {
            return false;
        }
        // The connection is registered before the handshake, which follows below.
        let dialed = self.endpoint.connect_once(peer, &self.key, Dialect::Keyless).await;
        let failures = &self.published.node.failures;
        let dialed = dialed.inspect_err(|error| failures.record_error(peer.id, error));
        let Ok(connection) = dialed else { return false };
        if !self.enter(&connection, DialedBy::Us) {
            return false;
        }
        if self.profile.speaks_early {
            changes::send_all(&self.published, peer.id).await;
        }
        sleep(CONFLICT_DELAY).await;
        match self.authenticate(&connection).await {
            Ok(()) => self.begin(connection),
            Err(error) => {
                if connection.close_reason().is_none() {
                    failures.record_error(peer.id, &error);
                }
                reject(&connection, &error)
            }
        }
    }

    async fn authenticate(&self, connection: &Connection) -> Result<(), LinkError> {
        let (mut send, mut receive) = connection.open_bi().await?;
        handshake::connect(&mut send, &mut receive, &self.key, Dialect::Named).await?;
        Ok(())
    }

    /// Accepts peers one at a time: a peer that doesn't authenticate in the device's own dialect
    /// blocks all other peers while connected.
    async fn accept(&self) {
        while let Some(incoming) = self.endpoint.quic().accept().await {
            let Ok(connection) = incoming.await else { continue };
            if !self.enter(&connection, DialedBy::Peer) {
                continue;
            }
            match authentication::accept(&connection, &self.key, Dialect::Named).await {
                Ok(()) => self.begin(connection),
                Err(error) => reject(&connection, &error),
            };
        }
    }

    /// Of two connections to a peer, keeps the one dialed by the lower endpoint ID. Returns
    /// whether the new connection was kept.
    fn enter(&self, connection: &Connection, dialed_by: DialedBy) -> bool {
        let peer = connection.remote_id();
        let is_lower = self.endpoint.id().as_bytes() < peer.as_bytes();
        let stays = is_lower == (dialed_by == DialedBy::Us);
        let (code, reason) = CONFLICTS[match (dialed_by, stays) {
            (DialedBy::Us, true) => 0,
            (DialedBy::Us, false) => 1,
            (DialedBy::Peer, true) => 2,
            (DialedBy::Peer, false) => 3,
        }];
        let mut node = self.published.node.lock();
        if let Some(other) = node.peers.entered(&peer) {
            let loser = if stays { other } else { connection };
            loser.close(code.into(), reason);
            if !stays {
                return false;
            }
        }
        node.peers.enter(connection.clone(), self.profile.speaks_early);
        drop(node);
        self.published.spawn(self.clone().watch(connection.clone(), dialed_by));
        true
    }

    /// Waits for a connection to close, and closes it at its maximum age.
    async fn watch(self, connection: Connection, dialed_by: DialedBy) {
        if timeout(self.profile.connection_age_max, connection.closed()).await.is_err() {
            connection.close(0_u32.into(), b"disconnecting");
        }
        // A failed handshake closes the connection from this side, and has recorded a better reason.
        let is_closed_by_us = connection.close_reason() == Some(ConnectionError::LocallyClosed);
        if dialed_by == DialedBy::Us && !is_closed_by_us {
            self.published.node.failures.record_closed(&connection);
        }
        self.published.node.lock().peers.remove_only(&connection);
        self.ended.notify_one();
    }

    /// Starts syncing with an authenticated peer.
    fn begin(&self, connection: Connection) -> bool {
        let peer = connection.remote_id();
        self.published.node.lock().peers.mark_authenticated(&connection);
        self.published.spawn(changes::initial_push(self.published.clone(), peer));
        let published = self.published.clone();
        self.published.spawn(async move { published.read_streams(&connection).await });
        true
    }
}

fn reject(connection: &Connection, error: &(dyn Error + 'static)) -> bool {
    tracing::debug!(error, "failed to authenticate peer");
    connection.close(CLOSE_AUTH_FAILED.into(), b"authentication failed");
    false
}
