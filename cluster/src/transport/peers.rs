//! Channels to the other nodes. Each is created once, connects lazily, and reconnects indefinitely.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::cluster_client::ClusterClient;
use peat_gateway_proto::cluster::raft_client::RaftClient;
use peat_gateway_proto::snapshot::snapshots_client::SnapshotsClient;
use thiserror::Error;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Request, Status};

use super::address::PeerAddress;
use super::connection::{PeerStream, TcpStream, set_user_timeout};
use super::routes::Routes;
use super::tls::PeerCertificates;
use super::{MESSAGE_BYTES_MAX, admission};
use crate::identity::Identity;

/// Timeout for opening a connection, after which the call fails as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval between keepalive pings on an idle connection.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// A connection whose keepalive ping isn't acknowledged within this time is closed, and its calls fail.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a lane with bulk data, where a ping waits behind that data on a narrow link.
const BULK_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(120);
/// A connection is closed once TCP has had no acknowledgment for this long, so any progress counts as life.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(5);
/// HTTP/2 flow control window: the number of in-flight bytes that the receiver hasn't consumed yet.
const WINDOW_BYTES: u32 = 4 << 20;

/// A kind of traffic with its own connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lane {
    /// Heartbeats, votes and leadership transfers, which are small and must not be delayed.
    Urgent,
    /// Append streams, which replicate the log.
    Log,
    /// Snapshot transfers, whose bulk must not delay other calls.
    Snapshot,
    /// Forwarded proposals, read index, status.
    Requests,
}

const LANES: usize = 4;
/// The ID that stands for no node.
const NO_NODE: u64 = 0;

impl Lane {
    fn keepalive_timeout(self) -> Duration {
        // Simulated sockets have no timeouts of their own.
        #[cfg(test)]
        if crate::simulation::active() {
            return KEEPALIVE_TIMEOUT;
        }
        match self {
            Lane::Urgent | Lane::Requests => KEEPALIVE_TIMEOUT,
            Lane::Log | Lane::Snapshot => BULK_KEEPALIVE_TIMEOUT,
        }
    }
}

/// A peer address that is not a valid `host:port`.
#[derive(Debug, Error)]
#[error("could not use the peer address '{address}': {error}; it must be host:port")]
pub(crate) struct InvalidAddress {
    address: String,
    error: tonic::transport::Error,
}

impl From<InvalidAddress> for Status {
    fn from(error: InvalidAddress) -> Self {
        Status::invalid_argument(error.to_string())
    }
}

/// All nodes that this node has contacted.
pub(crate) struct Peers {
    identity: Arc<Identity>,
    certificates: Option<Arc<PeerCertificates>>,
    known: Mutex<BTreeMap<u64, Arc<Peer>>>,
    routes: Arc<Routes>,
    round_trip_ms: AtomicU64,
    is_silent: AtomicBool,
}

impl Peers {
    pub(crate) fn new(
        identity: Arc<Identity>,
        certificates: Option<Arc<PeerCertificates>>,
    ) -> Self {
        Self {
            identity,
            certificates,
            known: Mutex::default(),
            routes: Arc::default(),
            round_trip_ms: AtomicU64::new(0),
            is_silent: AtomicBool::new(false),
        }
    }

    /// Returns the round trip time to the farthest voter that responds, by which short timeouts are extended.
    pub(crate) fn round_trip(&self) -> Duration {
        Duration::from_millis(self.round_trip_ms.load(Ordering::Relaxed))
    }

    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip_ms.store(round_trip.as_millis() as u64, Ordering::Relaxed);
    }

    /// Whether this node withholds heartbeats and appends. See `node::quorum_loss`.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    pub(crate) fn set_silent(&self, is_silent: bool) {
        self.is_silent.store(is_silent, Ordering::Relaxed);
    }

    pub(crate) fn routes(&self) -> &Routes {
        &self.routes
    }

    /// Returns the channels to a node, creating new ones if its recorded address has changed.
    pub(crate) fn peer(&self, node_id: u64, address: &str) -> Arc<Peer> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match known.get(&node_id) {
            Some(peer) if peer.recorded.as_str() == address => peer.clone(),
            _ => {
                let peer = Arc::new(Peer {
                    identity: self.identity.clone(),
                    certificates: self.certificates.clone(),
                    node_id,
                    recorded: PeerAddress::new(address),
                    routes: self.routes.clone(),
                    channels: Default::default(),
                    is_missing: AtomicBool::new(false),
                    foreign: admission::LogRateLimiter::default(),
                    snapshot_failures: admission::LogRateLimiter::default(),
                });
                known.insert(node_id, peer.clone());
                peer
            }
        }
    }

    /// Returns a client for an address whose node isn't known yet.
    ///
    /// # Errors
    /// The address is not a valid `host:port`.
    pub(crate) fn unidentified_client(
        &self,
        address: &str,
    ) -> Result<ClusterClient<Channel>, InvalidAddress> {
        channel(&PeerAddress::new(address), Lane::Requests, self.certificates.clone())
            .map(cluster_client)
    }

    /// Returns the ID of the node at an address, if it belongs to this cluster. Needs no cluster token, because a
    /// node names itself when it rejects a call that isn't addressed to it.
    pub(crate) async fn node_at(&self, address: &str) -> Option<u64> {
        let request =
            admission::address(&self.identity, NO_NODE, proto::PromisedRequest {}).ok()?;
        let status = self.unidentified_client(address).ok()?.promised(request).await.err()?;
        admission::reached_node(&status)
    }
}

/// A channel, and the address that it connects to.
struct OpenChannel {
    address: PeerAddress,
    channel: Channel,
}

/// The channels to one node.
pub(crate) struct Peer {
    identity: Arc<Identity>,
    certificates: Option<Arc<PeerCertificates>>,
    node_id: u64,
    /// The node's address in the membership.
    recorded: PeerAddress,
    routes: Arc<Routes>,
    channels: [Mutex<Option<OpenChannel>>; LANES],
    is_missing: AtomicBool,
    foreign: admission::LogRateLimiter,
    snapshot_failures: admission::LogRateLimiter,
}

impl Peer {
    pub(crate) fn node_id(&self) -> u64 {
        self.node_id
    }

    /// Whether the node failed to respond to the last periodic ping.
    pub(crate) fn is_missing(&self) -> bool {
        self.is_missing.load(Ordering::Relaxed)
    }

    pub(crate) fn set_missing(&self, is_missing: bool) {
        self.is_missing.store(is_missing, Ordering::Relaxed);
    }

    /// Returns where calls go. openraft keeps a peer until the membership changes, so each call looks up the route.
    fn address(&self) -> PeerAddress {
        let found = self.routes.get(self.node_id, self.recorded.as_str());
        found.unwrap_or_else(|| self.recorded.clone())
    }

    /// Logs a rate-limited warning, because openraft retries a snapshot without logging the cause.
    pub(super) fn log_snapshot_failure(&self, status: &Status) {
        if self.snapshot_failures.due() {
            let node = format!("{:016x}", self.node_id);
            tracing::warn!(node, error = status.message(), "could not send a snapshot; retrying");
        }
    }

    /// Logs a rate-limited warning if a node of another cluster responds at this peer's address.
    pub(crate) fn log_foreign_cluster(&self, status: &Status) {
        if let Some(theirs) = admission::foreign_cluster(status)
            && self.foreign.due()
        {
            let own = self.identity.cluster_id().map(hex::encode).unwrap_or_default();
            tracing::warn!(
                node = format!("{:016x}", self.node_id),
                address = self.address().as_str(),
                cluster = theirs,
                own,
                "the node at this address belongs to another cluster and rejects this node's calls; if \
                 this cluster was restored or recovered into that one, stop this node, move its data \
                 directory aside, and join it to that one (`peat-gateway cluster join`); otherwise remove that \
                 member from this one (`peat-gateway cluster remove`)"
            );
        }
    }

    /// Addresses a message to this peer.
    ///
    /// # Errors
    /// The local node doesn't belong to a cluster yet.
    pub(crate) fn request<T>(&self, message: T) -> Result<Request<T>, Status> {
        admission::address(&self.identity, self.node_id, message)
    }

    /// Returns a client for the node's Raft service.
    ///
    /// # Errors
    /// The member's address is not a valid `host:port`.
    pub(crate) fn raft(&self, lane: Lane) -> Result<RaftClient<Channel>, Status> {
        Ok(RaftClient::new(self.channel(lane)?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Returns a client for the node's Snapshots service.
    ///
    /// # Errors
    /// The member's address is not a valid `host:port`.
    pub(crate) fn snapshots(&self) -> Result<SnapshotsClient<Channel>, Status> {
        Ok(SnapshotsClient::new(self.channel(Lane::Snapshot)?)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Returns a client for the node's Cluster service.
    ///
    /// # Errors
    /// The member's address is not a valid `host:port`.
    pub(crate) fn cluster(&self) -> Result<ClusterClient<Channel>, Status> {
        self.channel(Lane::Requests).map(cluster_client)
    }

    /// Checks that the node's address accepts connections.
    ///
    /// # Errors
    /// The connection or its TLS handshake failed.
    pub(crate) async fn check_reachable(&self) -> Result<(), Status> {
        let connected = connect(&self.address(), self.certificates.clone()).await;
        connected.map(drop).map_err(|error| Status::unavailable(error.to_string()))
    }

    /// Makes the cheapest call that there is, which also opens the lane.
    ///
    /// # Errors
    /// The node can't be reached, or another node responds at its address.
    pub(crate) async fn ping(&self, lane: Lane) -> Result<(), Status> {
        let request = self.request(proto::PromisedRequest {})?;
        match cluster_client(self.channel(lane)?).promised(request).await {
            // An older build doesn't know the call, but it has responded.
            Err(status) if status.code() != Code::Unimplemented => {
                // An outdated result of a lookup may have led to another node, whose connections would last.
                if admission::reached_node(&status).is_some()
                    || admission::foreign_cluster(&status).is_some()
                {
                    self.channels.iter().for_each(|slot| drop(lock(slot).take()));
                }
                Err(status)
            }
            _ => Ok(()),
        }
    }

    /// Makes the next call on a lane open a new connection.
    pub(crate) fn reconnect(&self, lane: Lane) {
        lock(&self.channels[lane as usize]).take();
    }

    fn channel(&self, lane: Lane) -> Result<Channel, Status> {
        let address = self.address();
        let mut slot = lock(&self.channels[lane as usize]);
        if let Some(open) = &*slot
            && open.address.as_str() == address.as_str()
        {
            return Ok(open.channel.clone());
        }
        let channel = channel(&address, lane, self.certificates.clone())?;
        *slot = Some(OpenChannel { address, channel: channel.clone() });
        Ok(channel)
    }
}

fn lock(slot: &Mutex<Option<OpenChannel>>) -> std::sync::MutexGuard<'_, Option<OpenChannel>> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cluster_client(channel: Channel) -> ClusterClient<Channel> {
    ClusterClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// Creates a channel that resolves its address on every connect, so that a node can move, and that uses the
/// certificates that are current at that time.
fn channel(
    address: &PeerAddress,
    lane: Lane,
    certificates: Option<Arc<PeerCertificates>>,
) -> Result<Channel, InvalidAddress> {
    let text = address.as_str();
    // The scheme is always `http`, because the connector handles TLS below the channel.
    let endpoint = Endpoint::from_shared(format!("http://{text}"))
        .map_err(|error| InvalidAddress { address: text.to_owned(), error })?
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(lane.keepalive_timeout())
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES);
    let address = address.clone();
    let connector = tower::service_fn(move |_: Uri| {
        let address = address.clone();
        let certificates = certificates.clone();
        async move { connect(&address, certificates).await.map(TokioIo::new) }
    });
    Ok(endpoint.connect_with_connector_lazy(connector))
}

/// Connects to a node. Its certificate must match the DNS name by which the node was discovered, or
/// else the host of `address`.
pub(super) async fn connect(
    address: &PeerAddress,
    certificates: Option<Arc<PeerCertificates>>,
) -> io::Result<PeerStream> {
    let Some(certificates) = certificates else {
        return open(address).await.map(PeerStream::Plain);
    };
    let mut tls_stream = None;
    if let Some(name) = certificates.name_of(address.as_str()) {
        tls_stream = certificates.connect(&name, open(address).await?).await.ok();
    }
    let stream = match tls_stream {
        Some(stream) => stream,
        None => certificates.connect(address.as_str(), open(address).await?).await?,
    };
    Ok(PeerStream::Tls(Box::new(stream.into())))
}

async fn open(address: &PeerAddress) -> io::Result<TcpStream> {
    let candidates = address.resolve().await?;
    let connecting = async {
        let mut connected = Err(io::ErrorKind::AddrNotAvailable.into());
        for candidate in &candidates {
            connected = TcpStream::connect(candidate.as_str()).await;
            if connected.is_ok() {
                break;
            }
        }
        connected
    };
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
    let stream = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
    set_user_timeout(&stream, UNACKNOWLEDGED_TIMEOUT)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
