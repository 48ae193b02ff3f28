//! Accepts one formation's incoming connections, from its own endpoint or from a shared one.

use std::net::SocketAddr;
use std::sync::Arc;

use iroh::endpoint::{Connection, Incoming};
use iroh::{Endpoint, EndpointId};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::admission::{self, ENROLLMENTS_MAX, Enroll};
use crate::bundle::CertificateBundle;
use crate::clock::now_ms;
use crate::dialect::Dialect;
use crate::endpoint::{
    CERTIFICATE_REQUIRED_REASON, FIRST_MESSAGE_TIMEOUT, SYNC_ALPN, close_on_error,
};
use crate::enrollment::ENROLL_ALPN;
use crate::formation_key::FormationKey;
use crate::handshake::{self, HANDSHAKE_STEP_TIMEOUT, HandshakeError};
use crate::handshake_slots::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX, HandshakeSlots, Source};
use crate::link::{Link, remote_address};
use crate::link_error::{AUTHENTICATION_TIMEOUT, CLOSE_CERTIFICATE_REQUIRED, LinkError};
use crate::shared_endpoint::{Route, Routed, close_for_retry};
use crate::silence::unless_silent;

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
    /// A peer that proved in the handshake that it knows the formation's secret.
    Member(Connection, Dialect),
    /// A device that requests enrollment.
    Applicant(Connection),
    /// A peer that connected and failed to authenticate.
    Failed(EndpointId, LinkError),
}

impl Acceptor {
    pub(crate) fn new(endpoint: Endpoint, route: Option<Arc<Route>>, key: FormationKey) -> Self {
        Self {
            endpoint,
            route,
            checks: Checks { key, certified: None, screen: None },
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
        let accepted = self.next_handshake().await?;
        Some(accepted.map(|(connection, dialect)| Link::start(connection, dialect)))
    }

    async fn next_handshake(
        &mut self,
    ) -> Option<Result<(Connection, Dialect), (Option<EndpointId>, LinkError)>> {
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
                        Ok(HandshakeOutcome::Member(connection, dialect)) => {
                            return Some(Ok((connection, dialect)));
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
                    let outcome = authenticate(incoming, self.checks.clone());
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
                let outcome = challenge(connection, self.checks.clone());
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

/// Authenticates one incoming peer.
async fn authenticate(incoming: Incoming, checks: Checks) -> Result<HandshakeOutcome, LinkError> {
    let timed_out = |step| LinkError::Handshake(HandshakeError::Timeout { step });
    let connection = timeout(HANDSHAKE_STEP_TIMEOUT, incoming.into_future())
        .await
        .map_err(|_| timed_out("connection"))?
        .map_err(|error| LinkError::Connection(Box::new(error)))?;
    if connection.alpn() == ENROLL_ALPN {
        return Ok(HandshakeOutcome::Applicant(connection));
    }
    challenge(connection, checks).await
}

/// Runs the formation handshake on an established sync connection.
async fn challenge(
    connection: Connection,
    Checks { key, certified, screen }: Checks,
) -> Result<HandshakeOutcome, LinkError> {
    let peer = connection.remote_id();
    if certified.is_some_and(|bundle| bundle.validate_peer(peer.as_bytes(), now_ms()).is_none()) {
        connection.close(CLOSE_CERTIFICATE_REQUIRED.into(), CERTIFICATE_REQUIRED_REASON);
        return Err(LinkError::NotCertified { peer });
    }
    let admitted = screen.map(|screen| screen.admit(peer, remote_address(&connection)));
    if matches!(admitted, Some(None)) {
        connection.close(0_u32.into(), ALREADY_CONNECTED.as_bytes());
        return Err(LinkError::Connection(ALREADY_CONNECTED.into()));
    }
    let (mut dialect, started) = (Dialect::default(), Instant::now());
    let authenticated = async {
        let mute = || {
            let address = remote_address(&connection);
            let address = address.map_or_else(|| "nowhere".to_owned(), |found| found.to_string());
            LinkError::Mute { peer, address }
        };
        let stream = unless_silent(&connection, FIRST_MESSAGE_TIMEOUT, connection.accept_bi());
        let (mut send, mut receive) = stream.await.ok_or_else(mute)??;
        dialect = match handshake::accept(&mut send, &mut receive, &key).await {
            Err(HandshakeError::Malformed { step: "preamble", .. }) => return Err(mute()),
            result => result?,
        };
        // The stream can't already be closed, because nothing else holds this half.
        drop(send.finish());
        Ok(())
    };
    let authenticated = authenticated.await;
    Ok(match close_on_error(connection, started, authenticated) {
        Ok(connection) => HandshakeOutcome::Member(connection, dialect),
        Err(error) => HandshakeOutcome::Failed(peer, error),
    })
}
