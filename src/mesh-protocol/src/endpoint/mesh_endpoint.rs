//! Binds a member's endpoint, and dials peers from it.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use iroh::endpoint::{Connection, ConnectionError, QuicTransportConfig, presets};
use iroh::{Endpoint, EndpointAddr, EndpointId, RelayMode, SecretKey, TransportAddr};
use peat_gateway_crypto::tls;
use tokio::time::{Instant, sleep, timeout};

use crate::admission::{self, NoResponse};
use crate::dialect::Dialect;
use crate::enrollment::{ENROLL_ALPN, EnrollmentRequest, EnrollmentResponse, ExplainedResponse};
use crate::formation_key::FormationKey;
use crate::handshake::{self, HandshakeError};
use crate::link::Link;
use crate::link_error::{CLOSE_AUTH_FAILED, LinkError};
use crate::route::Route;
use crate::silence::unless_silent;
use crate::transport::{self, CONNECTION_WINDOW_BYTES};

/// The application protocol of sync connections.
pub const SYNC_ALPN: &[u8] = b"cap/automerge/1";
/// Maximum number of attempts in [`MeshEndpoint::connect`]. Devices that are starting up reject the first.
pub const CONNECT_ATTEMPTS_MAX: u32 = 3;
/// Delay between connection attempts.
pub const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for connecting to a peer. An attempt that times out is not retried.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A peer that closes a handshake after this long has given up on it. Released versions use the same close code for
/// their timeout of 30 s as for a wrong secret, and start their clock earlier on a slow link.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(20);

const AUTH_FAILED_REASON: &[u8] = b"formation auth failed";

/// A peer's identity and addresses.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PeerAddress {
    /// The peer's endpoint ID; see [`crate::identity::endpoint_id`].
    pub id: EndpointId,
    /// The peer's UDP addresses, all of which are tried.
    pub sockets: Vec<SocketAddr>,
}

/// The endpoint could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("failed to bind the mesh endpoint to UDP {address}; choose a free local address")]
pub struct BindError {
    /// The UDP address that could not be bound.
    pub address: SocketAddr,
    /// The error of the socket or the QUIC library.
    #[source]
    pub source: Box<dyn Error + Send + Sync>,
}

/// The endpoint of one member of one formation. Cheap to clone; clones share the endpoint.
#[derive(Clone, Debug)]
pub struct MeshEndpoint {
    endpoint: Endpoint,
    /// Set if other formations share `endpoint`.
    route: Option<Arc<Route>>,
}

impl MeshEndpoint {
    /// Binds an endpoint to a UDP address. Port 0 selects a free port. An unspecified address, `0.0.0.0` or
    /// `[::]`, binds all local IPv4 and IPv6 addresses.
    ///
    /// # Errors
    /// The address is in use or not local.
    pub async fn bind(secret: SecretKey, bind: SocketAddr) -> Result<Self, BindError> {
        Self::bind_with(secret, bind, transport::of_gateway()).await
    }

    /// Like [`MeshEndpoint::bind`], with custom transport limits.
    pub(crate) async fn bind_with(
        secret: SecretKey,
        bind: SocketAddr,
        transport: QuicTransportConfig,
    ) -> Result<Self, BindError> {
        let failed = |source: Box<dyn Error + Send + Sync>| BindError { address: bind, source };
        let mut builder = Endpoint::builder(presets::Empty)
            .crypto_provider(tls::mesh_provider())
            .relay_mode(RelayMode::Disabled)
            .clear_address_lookup()
            .clear_ip_transports()
            .secret_key(secret)
            .alpns(vec![SYNC_ALPN.to_vec()])
            .transport_config(transport);
        for address in sockets(bind) {
            builder = builder.bind_addr(address).map_err(|error| failed(Box::new(error)))?;
        }
        let endpoint = builder.bind().await.map_err(|error| failed(Box::new(error)))?;
        Ok(Self { endpoint, route: None })
    }

    /// Returns one formation's view of a shared endpoint.
    pub(crate) fn with_route(&self, route: Route) -> Self {
        Self { endpoint: self.endpoint.clone(), route: Some(Arc::new(route)) }
    }

    /// Returns the raw QUIC endpoint, which does no formation handshake.
    pub(crate) fn quic(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Returns the formation's route, if other formations share the endpoint.
    pub(crate) fn route(&self) -> Option<Arc<Route>> {
        self.route.clone()
    }

    /// Returns this endpoint's ID.
    #[must_use]
    pub fn id(&self) -> EndpointId {
        self.endpoint.id()
    }

    /// Returns the bound UDP addresses. An unspecified IP stands for all local addresses.
    #[must_use]
    pub fn local_addrs(&self) -> Vec<SocketAddr> {
        self.endpoint.bound_sockets()
    }

    /// Connects to a peer and authenticates in the given dialect, with up to three quick attempts. Use
    /// [`MeshEndpoint::connect_guessing`] if the peer's dialect is unknown.
    ///
    /// Cancel-safe: a canceled attempt closes its connection.
    ///
    /// # Errors
    /// See [`LinkError`]. The caller should retry after a delay.
    pub async fn connect(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        dialect: Dialect,
    ) -> Result<Link, LinkError> {
        self.connect_with(peer, key, dialect, None).await
    }

    /// Like [`MeshEndpoint::connect`]. If the peer is reachable but doesn't finish the handshake within `patience`,
    /// fails with [`HandshakeError::Timeout`]. Any other timeout is then [`LinkError::TooSlow`].
    pub(crate) async fn connect_with(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        dialect: Dialect,
        patience: Option<Duration>,
    ) -> Result<Link, LinkError> {
        let mut attempt = 1;
        loop {
            match self.attempt(peer, key, dialect, patience).await {
                Err(error) if attempt < CONNECT_ATTEMPTS_MAX && error.is_worth_retrying() => {
                    tracing::debug!(%error, attempt, "connection attempt failed; retrying");
                    attempt += 1;
                    sleep(CONNECT_RETRY_DELAY).await;
                }
                outcome => return outcome.map(|connection| Link::start(connection, dialect)),
            }
        }
    }

    /// Makes one connection attempt, and returns the connection after its handshake.
    pub(crate) async fn connect_once(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        dialect: Dialect,
    ) -> Result<Connection, LinkError> {
        self.attempt(peer, key, dialect, None).await
    }

    async fn attempt(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        dialect: Dialect,
        patience: Option<Duration>,
    ) -> Result<Connection, LinkError> {
        let connection = self.dial(peer, SYNC_ALPN).await?;
        let started = Instant::now();
        if dialect == Dialect::Keyless {
            // The peer would treat the first stream as a document stream.
            return close_on_error(connection, started, Ok(()));
        }
        let handshake = async {
            let (mut send, mut receive) = connection.open_bi().await.map_err(LinkError::from)?;
            handshake::connect(&mut send, &mut receive, key, dialect).await.map_err(LinkError::from)
        };
        let authenticated = match patience {
            None => handshake.await,
            Some(patience) => match unless_silent(&connection, patience, handshake).await {
                None => Err(HandshakeError::Timeout { step: "challenge" }.into()),
                Some(Err(LinkError::Handshake(HandshakeError::Timeout { .. }))) => {
                    Err(LinkError::TooSlow)
                }
                Some(authenticated) => authenticated,
            },
        };
        close_on_error(connection, started, authenticated)
    }

    async fn dial(&self, peer: &PeerAddress, alpn: &[u8]) -> Result<Connection, LinkError> {
        let sockets = peer.sockets.iter().copied().map(TransportAddr::Ip);
        let address = EndpointAddr::from_parts(peer.id, sockets);
        timeout(CONNECT_TIMEOUT, self.endpoint.connect(address, alpn))
            .await
            .map_err(|_| LinkError::Unreachable { sockets: peer.sockets.clone() })?
            .map_err(|error| LinkError::Connection(Box::new(error)))
    }

    /// Requests enrollment in a peer's mesh. The endpoint doesn't have to be a member and can use any key.
    ///
    /// Cancel-safe: a canceled attempt closes its connection. The server may still have decided the request.
    ///
    /// # Errors
    /// See [`NoResponse`]. Released peat-mesh servers usually close the connection before their response
    /// arrives.
    pub async fn enroll(
        &self,
        at: &PeerAddress,
        request: &EnrollmentRequest,
    ) -> Result<EnrollmentResponse, NoResponse> {
        Ok(self.enroll_explained(at, request).await?.response)
    }

    /// Like [`MeshEndpoint::enroll`], but also returns why a request is pending.
    ///
    /// # Errors
    /// See [`NoResponse`].
    pub async fn enroll_explained(
        &self,
        at: &PeerAddress,
        request: &EnrollmentRequest,
    ) -> Result<ExplainedResponse, NoResponse> {
        let connection = self.dial(at, ENROLL_ALPN).await.map_err(NoResponse::NotReached)?;
        admission::send_request(connection, request).await
    }

    /// Closes every connection and waits up to a few seconds for the peers to be notified. While other
    /// formations share the endpoint, this only stops accepting, and the caller must drop its links.
    pub async fn close(&self) {
        if self.route.as_ref().is_none_or(|route| route.leave()) {
            self.endpoint.close().await;
        }
    }
}

/// Returns the sockets to bind for an address. An unspecified address yields one per available IP family.
fn sockets(bind: SocketAddr) -> Vec<SocketAddr> {
    if !bind.ip().is_unspecified() {
        return vec![bind];
    }
    let both: [IpAddr; 2] = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    // Every address family that the host has must be bound, or its devices would reach another
    // program on this port.
    let is_available = |ip: &IpAddr| *ip == bind.ip() || UdpSocket::bind((*ip, 0)).is_ok();
    both.into_iter().filter(is_available).map(|ip| SocketAddr::new(ip, bind.port())).collect()
}

/// Returns the connection if the handshake succeeded, and closes it otherwise.
pub(crate) fn close_on_error(
    connection: Connection,
    started: Instant,
    authenticated: Result<(), LinkError>,
) -> Result<Connection, LinkError> {
    let Err(error) = authenticated else {
        connection.set_receive_window(CONNECTION_WINDOW_BYTES.into());
        return Ok(connection);
    };
    // A peer that rejects the handshake closes immediately, which can overtake its verdict. The close reason
    // is more informative than the read error.
    if let Some(ConnectionError::ApplicationClosed(close)) = connection.close_reason() {
        if started.elapsed() >= PEER_TIMEOUT_MIN {
            return Err(LinkError::TooSlow);
        }
        return Err(LinkError::Rejected {
            code: close.error_code.into_inner(),
            reason: String::from_utf8_lossy(&close.reason).into_owned(),
        });
    }
    match error {
        LinkError::TooSlow | LinkError::Handshake(HandshakeError::Timeout { .. }) => {
            connection.close(0_u32.into(), b"handshake timed out");
        }
        _ => connection.close(CLOSE_AUTH_FAILED.into(), AUTH_FAILED_REASON),
    }
    Err(error)
}

impl From<ConnectionError> for LinkError {
    fn from(error: ConnectionError) -> Self {
        Self::Connection(Box::new(error))
    }
}
