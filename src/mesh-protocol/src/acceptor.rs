//! Accepts one formation's incoming connections, from its own endpoint or from a shared one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use iroh::endpoint::{Connection, Incoming, IncomingAddr};
use iroh::{Endpoint, EndpointId};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::admission::{self, ENROLLMENTS_MAX, Enroll};
use crate::bundle::CertificateBundle;
use crate::clock::now_ms;
use crate::dialect::Dialect;
use crate::endpoint::mesh_endpoint::{MeshEndpoint, SYNC_ALPN, close_on_error};
use crate::enrollment::ENROLL_ALPN;
use crate::formation_key::FormationKey;
use crate::handshake::{self, HANDSHAKE_STEP_TIMEOUT, HandshakeError};
use crate::handshake_slots::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX, HandshakeSlots, Source};
use crate::link::{Link, remote_address};
use crate::link_error::{
    AUTHENTICATION_TIMEOUT, CERTIFICATE_REQUIRED_REASON, CLOSE_CERTIFICATE_REQUIRED, LinkError,
};
use crate::previous_secret::PreviousSecret;
use crate::route::{Route, Routed, close_for_retry};
use crate::silence::unless_silent;

/// An incoming peer that sends nothing for this long is assumed to be waiting for this side to send first
/// ([`LinkError::Mute`]).
pub const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Why a [`Screen`] closes a connection.
const ALREADY_CONNECTED: &str = "already connected";

/// Decides whether an incoming connection may authenticate. By then, TLS has proved the peer's endpoint ID.
pub trait Screen: std::fmt::Debug + Send + Sync {
    /// Returns `None` to close the connection, or else a guard that is held until the handshake has ended.
    fn admit(&self, peer: EndpointId, address: Option<SocketAddr>) -> Option<Box<dyn Send>>;
}

/// What an incoming peer has to pass.
#[derive(Clone, Debug)]
struct Checks {
    key: FormationKey,
    certified: Option<Arc<CertificateBundle>>,
    screen: Option<Arc<dyn Screen>>,
    previous: Option<Arc<PreviousSecret>>,
}

/// Accepts peers, with up to [`HANDSHAKES_MAX`] concurrent handshakes so that a slow peer doesn't delay
/// others. Dropping the acceptor aborts in-flight handshakes and enrollments.
#[derive(Debug)]
pub struct Acceptor {
    endpoint: Endpoint,
    route: Option<Arc<Route>>,
    checks: Checks,
    enroll: Option<Arc<dyn Enroll>>,
    handshakes: JoinSet<Result<HandshakeOutcome, LinkError>>,
    slots: HandshakeSlots,
    enrollments: JoinSet<()>,
}

/// An accepted connection, from an authenticated member or from a device that wants to enroll.
enum HandshakeOutcome {
    /// A peer that proved in the handshake that it knows the formation's secret, or the previous one.
    Member(Connection, Dialect, bool),
    /// A device that requests enrollment.
    Applicant(Connection),
    /// A peer that connected and failed to authenticate.
    Failed(EndpointId, LinkError),
}

impl MeshEndpoint {
    /// Returns an acceptor for this endpoint. One is enough; several would split the incoming peers.
    #[must_use]
    pub fn acceptor(&self, key: FormationKey) -> Acceptor {
        Acceptor::new(self.quic().clone(), self.route(), key)
    }
}

impl Acceptor {
    fn new(endpoint: Endpoint, route: Option<Arc<Route>>, key: FormationKey) -> Self {
        Self {
            endpoint,
            route,
            checks: Checks { key, certified: None, screen: None, previous: None },
            enroll: None,
            handshakes: JoinSet::new(),
            slots: HandshakeSlots::new(HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX),
            enrollments: JoinSet::new(),
        }
    }

    /// Also accepts enrollment requests, which `enroll` decides.
    #[must_use]
    pub fn with_enrollment(mut self, enroll: Arc<dyn Enroll>) -> Self {
        self.endpoint.set_alpns(vec![SYNC_ALPN.to_vec(), ENROLL_ALPN.to_vec()]);
        self.enroll = Some(enroll);
        self
    }

    /// Accepts only members whose endpoint ID has a valid certificate in this bundle. Peers don't present
    /// certificates on the connection, so the bundle must already contain them. Enrolling devices don't need
    /// a certificate.
    #[must_use]
    pub fn require_certificates(mut self, certified: Arc<CertificateBundle>) -> Self {
        self.checks.certified = Some(certified);
        self
    }

    /// Lets only those connections authenticate that `screen` admits.
    #[must_use]
    pub fn with_screen(mut self, screen: Arc<dyn Screen>) -> Self {
        self.checks.screen = Some(screen);
        self
    }

    /// Also serves the devices that have the formation's previous secret.
    #[must_use]
    pub fn with_previous_secret(mut self, previous: Arc<PreviousSecret>) -> Self {
        self.checks.previous = Some(previous);
        self
    }

    /// Returns the next authenticated peer or handshake error, or `None` once the endpoint is closed.
    /// Enrollments continue in the meantime. Cancel-safe.
    pub async fn accept(&mut self) -> Option<Result<Link, LinkError>> {
        Some(self.accept_identified().await?.map_err(|(_, error)| error))
    }

    /// Like [`Acceptor::accept`], but an error includes the peer's endpoint ID if the QUIC connection was
    /// established.
    pub async fn accept_identified(
        &mut self,
    ) -> Option<Result<Link, (Option<EndpointId>, LinkError)>> {
        Some(self.accept_with_secret().await?.map(|(link, _)| link))
    }

    /// Like [`Acceptor::accept_identified`], and also returns whether the peer used the previous secret. Once that
    /// has ended, such a peer fails with [`LinkError::NotCertified`].
    pub async fn accept_with_secret(
        &mut self,
    ) -> Option<Result<(Link, bool), (Option<EndpointId>, LinkError)>> {
        let previous = self.checks.previous.clone();
        // A device that was dialed with the previous ID may dial back to that port.
        let other_port = previous.as_ref().and_then(|previous| previous.endpoint());
        loop {
            let has_room = self.slots.has_capacity();
            let route = self.route.clone();
            let routed = async { route.as_ref()?.next().await };
            tokio::select! {
                Some(done) = self.handshakes.join_next_with_id() => {
                    let (id, outcome) =
                        done.unwrap_or_else(|error| (error.id(), Err(LinkError::Broken(error))));
                    self.slots.free(id);
                    match outcome {
                        Ok(HandshakeOutcome::Member(connection, dialect, is_previous)) => {
                            return Some(Ok((Link::start(connection, dialect), is_previous)));
                        }
                        Ok(HandshakeOutcome::Applicant(connection)) => {
                            if let Some(enroll) = self.enroller(&connection) {
                                self.enrollments.spawn(async move { admission::admit(connection, &*enroll).await });
                            }
                        }
                        Ok(HandshakeOutcome::Failed(peer, error)) => return Some(Err((Some(peer), error))),
                        Err(error) => return Some(Err((None, error))),
                    }
                }
                Some(_) = self.enrollments.join_next() => {}
                routed = routed, if has_room && route.is_some() => self.take_routed(routed?),
                incoming = self.endpoint.accept(), if has_room && route.is_none() => {
                    let Some((incoming, address)) = self.slots.admit(incoming?) else { continue };
                    let outcome = authenticate(incoming, self.checks.clone(), false);
                    self.start_handshake(address, outcome);
                }
                Some(incoming) = async { other_port?.quic().accept().await }, if has_room => {
                    let Some((incoming, address)) = self.slots.admit(incoming) else { continue };
                    let outcome = authenticate(incoming, self.checks.clone(), true);
                    self.start_handshake(address, outcome);
                }
            }
        }
    }

    fn start_handshake(
        &mut self,
        source: Source,
        outcome: impl Future<Output = Result<HandshakeOutcome, LinkError>> + Send + 'static,
    ) {
        let handshake = self.handshakes.spawn(async {
            timeout(AUTHENTICATION_TIMEOUT, outcome).await.unwrap_or(Err(LinkError::TooSlow))
        });
        self.slots.take(handshake.id(), source);
    }

    /// Starts serving a connection from a shared endpoint.
    fn take_routed(&mut self, routed: Routed) {
        match routed {
            Routed::Applicant(request) => {
                if let Some(enroll) = self.enroller(request.connection()) {
                    self.enrollments.spawn(async move { request.serve(&*enroll).await });
                }
            }
            Routed::Member { connection, is_ambiguous } => {
                let peer = connection.remote_id();
                if !self.slots.has_capacity_for(Source::Key(peer)) {
                    return close_for_retry(&connection);
                }
                let outcome = challenge(connection, self.checks.clone(), false);
                let route = self.route.clone();
                self.start_handshake(Source::Key(peer), async move {
                    match (outcome.await?, route) {
                        // The peer may belong to another formation, so this one must not report it.
                        (HandshakeOutcome::Failed(_, error), _) if is_ambiguous => Err(error),
                        (member @ HandshakeOutcome::Member(..), Some(route)) => {
                            route.record_authenticated(peer);
                            Ok(member)
                        }
                        (outcome, _) => Ok(outcome),
                    }
                });
            }
        }
    }

    /// Returns the handler for one more enrollment. At the limit, closes the connection instead.
    fn enroller(&self, connection: &Connection) -> Option<Arc<dyn Enroll>> {
        let enroll = self.enroll.clone().filter(|_| self.enrollments.len() < ENROLLMENTS_MAX);
        if enroll.is_none() {
            connection.close(0_u32.into(), b"too many enrolments at once; try again");
        }
        enroll
    }
}

/// Authenticates one incoming peer. `has_previous_id` is set if it has dialed the previous ID's own port.
async fn authenticate(
    incoming: Incoming,
    checks: Checks,
    has_previous_id: bool,
) -> Result<HandshakeOutcome, LinkError> {
    let guessing = match (incoming.remote_addr(), &checks.previous) {
        (IncomingAddr::Ip(from), Some(previous)) if !has_previous_id => {
            Some((from, previous, previous.guess(from)))
        }
        _ => None,
    };
    let identity = guessing.as_ref().and_then(|(.., guess)| guess.identity.clone());
    let has_previous_id = has_previous_id || identity.is_some();
    let accepting = match identity {
        Some(identity) => incoming.accept_with(identity),
        None => incoming.accept(),
    };
    let timed_out = |step| LinkError::Handshake(HandshakeError::Timeout { step });
    let connected =
        timeout(HANDSHAKE_STEP_TIMEOUT, accepting?).await.map_err(|_| timed_out("connection"))?;
    if let Some((from, previous, guess)) = guessing {
        previous.record(from, &guess, connected.is_ok());
    }
    let connection = connected.map_err(|error| LinkError::Connection(Box::new(error)))?;
    if connection.alpn() == ENROLL_ALPN {
        return Ok(HandshakeOutcome::Applicant(connection));
    }
    challenge(connection, checks, has_previous_id).await
}

/// Runs the formation handshake on an established sync connection.
async fn challenge(
    connection: Connection,
    Checks { key, certified, screen, previous }: Checks,
    has_previous_id: bool,
) -> Result<HandshakeOutcome, LinkError> {
    let peer = connection.remote_id();
    let previous = previous.as_deref();
    let (key, other) = if has_previous_id {
        (previous.and_then(PreviousSecret::key), None)
    } else {
        (Some(&key), previous.and_then(PreviousSecret::key_for_current_id))
    };
    let is_certified =
        certified.is_none_or(|bundle| bundle.validate_peer(peer.as_bytes(), now_ms()).is_some());
    let Some(key) = key.filter(|_| is_certified) else {
        connection.close(CLOSE_CERTIFICATE_REQUIRED.into(), CERTIFICATE_REQUIRED_REASON);
        return Err(LinkError::NotCertified { peer });
    };
    let admitted = screen.map(|screen| screen.admit(peer, remote_address(&connection)));
    if matches!(admitted, Some(None)) {
        connection.close(0_u32.into(), ALREADY_CONNECTED.as_bytes());
        return Err(LinkError::Connection(ALREADY_CONNECTED.into()));
    }
    let mut dialect = Dialect::default();
    let mut used_other = false;
    let started = Instant::now();
    let authenticated = async {
        let mute = || {
            let address = remote_address(&connection);
            let address = address.map_or_else(|| "nowhere".to_owned(), |found| found.to_string());
            LinkError::Mute { peer, address }
        };
        let stream = unless_silent(&connection, FIRST_MESSAGE_TIMEOUT, connection.accept_bi());
        let (mut send, mut receive) = stream.await.ok_or_else(mute)??;
        (dialect, used_other) =
            match handshake::accept_either(&mut send, &mut receive, key, other).await {
                Err(HandshakeError::Malformed { step: "preamble", .. }) => return Err(mute()),
                result => result?,
            };
        // The stream can't already be closed, because nothing else holds this half.
        drop(send.finish());
        Ok(())
    };
    let authenticated = authenticated.await;
    Ok(match close_on_error(connection, started, authenticated) {
        Ok(connection) => {
            HandshakeOutcome::Member(connection, dialect, has_previous_id || used_other)
        }
        Err(error) => HandshakeOutcome::Failed(peer, error),
    })
}
