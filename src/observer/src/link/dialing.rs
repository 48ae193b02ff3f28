//! Maintains connections to a formation's devices: static peers, and previously seen devices that accept
//! incoming connections.
//!
//! A device isn't dialed while it has an inbound connection to the gateway. Released peat-mesh versions keep
//! one connection per peer, and may close or lose track of the one that works.
//!
//! An attempt sends several kilobytes into a link that other devices may share, so attempts get rarer the longer a
//! device stays away, and rarer still once another identity has its address. A passing client is dialed only for a
//! moment, in case the gateway itself has ended the connection.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use futures_util::FutureExt as _;
use peat_gateway_host::causes::chain;
use peat_gateway_mesh::admission::Enroll;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{
    CLOSE_CERTIFICATE_REQUIRED, LinkError, MeshEndpoint, PeerAddress,
};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::handshake::HandshakeError;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::link::Link;
use peat_gateway_net::guard::Guard;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::connection::{CloseReason, Direction, LinkServer, reject_link};
use super::credentials::Credentials;
use super::crossing::{Crossing, Crossings};
use super::occupants::Occupants;
use super::own_certificate::OwnCertificate;
use super::peer_errors::FormationPeerErrors;
use super::targets::{PassingClients, Target, Targets};
use crate::device::timing::POLL_INTERVAL;

/// Initial backoff before redialing a device. Doubles with each attempt.
const REDIAL_DELAY_MIN: Duration = Duration::from_millis(200);
/// Maximum backoff before redialing a device that was lost recently.
const REDIAL_DELAY_MAX: Duration = POLL_INTERVAL;
/// The delays between attempts to dial a device.
const REDIAL_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(REDIAL_DELAY_MIN)
    .with_max_delay(REDIAL_DELAY_MAX)
    .without_max_times();
/// Later, the delay is one part in this many of the time since the device was lost.
const ABSENCE_DIVISOR: u32 = 10;
/// Maximum delay for an absent device.
const ABSENT_DELAY_MAX: RedialDelay =
    RedialDelay { static_peer: Duration::from_secs(30), other: Duration::from_secs(300) };
/// The same once another identity has responded at the address. The device may still return, because addresses are reused.
const DISPLACED_DELAY: RedialDelay =
    RedialDelay { static_peer: Duration::from_secs(60), other: Duration::from_secs(3600) };
/// How long a device that isn't a static peer is dialed after it was lost.
const ABSENCE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long a passing client is dialed after it was lost. An unanswered attempt takes 10 s.
const PASSING_REDIAL_TIME: Duration = Duration::from_secs(10);
/// How long a device that has dialed the gateway gets to do so again. peat-node tries every 5 s.
const OWN_REDIAL_TIME: Duration = POLL_INTERVAL.saturating_add(Duration::from_secs(2));
/// Delay between closing a link and redialing the device. Without it, the device may mistake the new
/// connection for the closed one.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of devices that are reported for connecting without authenticating. Bounded because
/// anyone can connect.
const SILENT_REPORTED_MAX: usize = 64;

/// A delay that depends on whether the device is a static peer.
struct RedialDelay {
    static_peer: Duration,
    other: Duration,
}

impl RedialDelay {
    fn of(&self, is_static: bool) -> Duration {
        if is_static { self.static_peer } else { self.other }
    }
}

/// An incoming link that has closed.
#[derive(Clone, Copy)]
struct ClosedLink {
    address: SocketAddr,
    dialect: Dialect,
    /// Why the gateway closed it, if it did.
    reason: Option<CloseReason>,
}

/// What is known about a device's incoming links.
#[derive(Clone, Default)]
struct Inbound {
    open: usize,
    latest: Option<ClosedLink>,
}

/// The devices that have a dialing task, each with its incoming links. Cheap to clone.
#[derive(Clone, Default)]
struct Dialed {
    inbound: Arc<Mutex<HashMap<EndpointId, watch::Sender<Inbound>>>>,
    crossings: Crossings,
    occupants: Occupants,
}

impl Dialed {
    fn lock(&self) -> MutexGuard<'_, HashMap<EndpointId, watch::Sender<Inbound>>> {
        self.inbound.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard that counts one incoming link until dropped.
struct InboundGuard(watch::Sender<Inbound>);

impl InboundGuard {
    fn enter(inbound: watch::Sender<Inbound>) -> Self {
        inbound.send_modify(|inbound| inbound.open += 1);
        Self(inbound)
    }
}

impl Drop for InboundGuard {
    fn drop(&mut self) {
        self.0.send_modify(|inbound| inbound.open -= 1);
    }
}

/// The state shared by a formation's dialing tasks. Cheap to clone.
#[derive(Clone)]
pub(crate) struct DialContext {
    pub(crate) credentials: Credentials,
    pub(crate) server: LinkServer,
    pub(crate) peer_errors: FormationPeerErrors,
    pub(crate) certificate: OwnCertificate,
    pub(crate) access: Access,
    pub(crate) passing: PassingClients,
    pub(crate) outbound: Guard,
    pub(crate) shutdown: CancellationToken,
}

/// Dials all targets and accepts incoming connections until shutdown. Devices that aren't members are passed
/// to `enrollment`.
pub(crate) async fn run(context: DialContext, targets: Targets, enrollment: Arc<dyn Enroll>) {
    let dialed = Dialed::default();
    let mut tasks = JoinSet::new();
    let mut silent = BTreeSet::new();
    for (id, target) in targets {
        let inbound = dialed.lock().entry(id).or_default().subscribe();
        tasks.spawn(dial(context.clone(), dialed.clone(), id, target, inbound));
    }
    let DialContext { credentials, shutdown, .. } = &context;
    let mut acceptor = credentials
        .acceptor()
        .with_enrollment(enrollment)
        .with_screen(Arc::new(dialed.crossings.clone()));
    loop {
        let accepted = tokio::select! {
            () = shutdown.cancelled() => break,
            accepted = acceptor.accept_with_secret() => accepted,
        };
        match accepted {
            None => break,
            Some(Ok((link, has_previous_secret))) => {
                credentials.record(link.peer_id(), has_previous_secret);
                let id = link.peer_id();
                let mut all = dialed.lock();
                let is_new = !all.contains_key(&id);
                let guard = InboundGuard::enter(all.entry(id).or_default().clone());
                if is_new {
                    let inbound = guard.0.subscribe();
                    tasks.spawn(dial(
                        context.clone(),
                        dialed.clone(),
                        id,
                        Target::default(),
                        inbound,
                    ));
                }
                let occupancy = dialed.occupants.enter(id, link.remote_address());
                let serving = serve_inbound(context.clone(), guard, link);
                tasks.spawn(serving.map(|()| drop(occupancy)));
            }
            Some(Err((_, LinkError::NotCertified { peer }))) => {
                context.access.report_ended_secret(peer).await;
            }
            // A peer that sends nothing is either an old device that must be dialed, or an outsider. A dialed
            // peer receives the response to a challenge of its choice, which would let an outsider into the
            // mesh. The peer is therefore dialed only if an operator configures it.
            Some(Err((_, error @ LinkError::Mute { peer, .. })))
                if !dialed.lock().contains_key(&peer) && silent.len() < SILENT_REPORTED_MAX =>
            {
                silent.insert(peer);
                context.peer_errors.note(peer, &error);
            }
            Some(Err((Some(peer), error))) if is_timeout(&error) => {
                tracing::info!(%peer, error = chain(&error), "a device's handshake timed out");
            }
            // Old devices can only be dialed, so their own attempts always fail.
            Some(Err((Some(peer), error))) if !matches!(error, LinkError::Mute { .. }) => {
                context.peer_errors.handshake_failed(peer, &error);
            }
            Some(Err((_, error))) => tracing::debug!(%error, "failed to accept device connection"),
        }
        while tasks.try_join_next().is_some() {}
    }
    while tasks.join_next().await.is_some() {}
}

/// Serves an incoming link, and leaves its address for redialing, because peat-node 0.1.1 never redials.
async fn serve_inbound(context: DialContext, guard: InboundGuard, mut link: Link) {
    let id = link.peer_id();
    let address = link.remote_address();
    let dialect = link.dialect();
    let Some(received) = context.access.admit_link(&mut link).await else {
        return reject_link(&link.sender());
    };
    context.peer_errors.record_connected(id);
    let reason = context.server.serve(link, received, Direction::Inbound, &context.shutdown).await;
    // See `targets` for why devices with the named dialect aren't dialed.
    let address =
        address.filter(|_| dialect != Dialect::Named && reason != Some(CloseReason::Rejected));
    let latest = address.map(|address| ClosedLink { address, dialect, reason });
    guard.0.send_modify(|inbound| inbound.latest = latest.or(inbound.latest));
}

/// Maintains one connection to one device, until shutdown or until it is no longer worth dialing.
async fn dial(
    context: DialContext,
    dialed: Dialed,
    id: EndpointId,
    mut target: Target,
    mut inbound: watch::Receiver<Inbound>,
) {
    let crossing = dialed.crossings.register(id);
    let maintain = async {
        loop {
            dial_with_backoff(
                &context,
                &dialed.occupants,
                id,
                &mut target,
                &crossing,
                &mut inbound,
            )
            .await;
            let mut all = dialed.lock();
            if inbound.borrow().open == 0 {
                return drop(all.remove(&id));
            }
        }
    };
    context.shutdown.run_until_cancelled(maintain).await;
}

/// Waits until the device has no incoming link, and takes the address of its latest one. Returns whether it had one.
async fn wait_for_inbound(inbound: &mut watch::Receiver<Inbound>, target: &mut Target) -> bool {
    let mut had_link = false;
    while inbound.has_changed().unwrap_or(false) || inbound.borrow().open > 0 {
        had_link = true;
        let closed = inbound.wait_for(|inbound| inbound.open == 0).await;
        let Ok(Some(ClosedLink { address, dialect, reason })) =
            closed.map(|inbound| inbound.latest)
        else {
            break;
        };
        if !target.is_static {
            target.addresses = vec![address.to_string()];
        }
        target.dialect = Some(dialect);
        let redials = reason.is_none_or(|reason| reason == CloseReason::Duplicate);
        sleep(if redials { OWN_REDIAL_TIME } else { RECONNECT_DELAY }).await;
    }
    had_link
}

async fn dial_with_backoff(
    context: &DialContext,
    occupants: &Occupants,
    id: EndpointId,
    target: &mut Target,
    crossing: &Crossing,
    inbound: &mut watch::Receiver<Inbound>,
) {
    let mut delays = REDIAL_BACKOFF.build();
    let mut lost_at = Instant::now();
    let mut redials_if_empty = true;
    loop {
        if wait_for_inbound(inbound, target).await {
            delays = REDIAL_BACKOFF.build();
            lost_at = Instant::now();
            target.had_link = true;
        }
        if !target.is_static && (target.addresses.is_empty() || lost_at.elapsed() > ABSENCE_MAX) {
            return;
        }
        let Some((endpoint, key)) = context.credentials.for_dialing(id) else {
            if target.is_static {
                sleep(REDIAL_DELAY_MAX).await
            } else {
                return;
            }
            continue;
        };
        let was_just_lost = target.had_link && lost_at.elapsed() < PASSING_REDIAL_TIME;
        if !target.is_static && !was_just_lost && context.passing.contains(id).await {
            // A certificate, a heartbeat or an operator may still make it a device.
            pause(REDIAL_DELAY_MAX.max(absent_delay(lost_at.elapsed(), false)), inbound).await;
            continue;
        }
        // An absent device's certificate may expire, which matters only once it is back.
        if !context.access.may_dial(id, target.is_static).await {
            sleep(REDIAL_DELAY_MAX).await;
            continue;
        }
        let mut sockets = target.resolve(id, &context.outbound, &context.peer_errors).await;
        let taken = sockets.extract_if(.., |socket| occupants.has_other(*socket, id)).count();
        if taken > 0 && sockets.is_empty() {
            // A static peer takes over as soon as its address is free, as when it moves to a new secret.
            let delay = if target.is_static { REDIAL_DELAY_MAX } else { DISPLACED_DELAY.other };
            pause(delay, inbound).await;
            continue;
        }
        let peer = PeerAddress { id, sockets };
        let mut rival = inbound.clone();
        let mut is_displaced = false;
        // The dials of devices with other dialects fail, or those devices close one of two connections themselves.
        let yields = target.dialect == Some(Dialect::Versioned);
        let connected = tokio::select! {
            biased;
            () = crossing.until_authenticating(true), if yields => {
                crossing.until_authenticating(false).await;
                sleep(REDIAL_DELAY_MIN).await;
                continue;
            }
            connected = connect(endpoint, key, &peer, target) => connected,
            _ = async { drop(rival.wait_for(|inbound| inbound.open > 0).await) } => continue,
        };
        match connected {
            Ok(mut link) => {
                crossing.set_outbound(
                    link.remote_address().filter(|_| link.dialect() != Dialect::Named),
                );
                let Some(received) = context.access.admit_link(&mut link).await else {
                    crossing.set_outbound(None);
                    reject_link(&link.sender());
                    sleep(REDIAL_DELAY_MAX).await;
                    continue;
                };
                context.peer_errors.record_connected(id);
                target.dialect = Some(link.dialect());
                let direction = Direction::Outbound { redials_if_empty };
                let occupancy = occupants.enter(id, link.remote_address());
                let reason =
                    context.server.serve(link, received, direction, &context.shutdown).await;
                drop(occupancy);
                crossing.set_outbound(None);
                delays = REDIAL_BACKOFF.build();
                lost_at = Instant::now();
                target.had_link = true;
                redials_if_empty = reason != Some(CloseReason::Silent);
                if let Some(reason) = reason {
                    tracing::info!(peer = %id, ?reason, "reconnecting to device");
                    sleep(RECONNECT_DELAY).await;
                    continue;
                }
            }
            Err(error) => {
                is_displaced = error.is_identity_mismatch();
                report_failure(context, id, target, &error);
            }
        }
        let backoff = delays.next().unwrap_or(REDIAL_DELAY_MAX);
        let delay = if is_displaced {
            DISPLACED_DELAY.of(target.is_static)
        } else {
            backoff.max(absent_delay(lost_at.elapsed(), target.is_static))
        };
        pause(delay, inbound).await;
    }
}

/// Waits before the next attempt, unless the device connects.
async fn pause(delay: Duration, inbound: &watch::Receiver<Inbound>) {
    let mut inbound = inbound.clone();
    tokio::select! { () = sleep(delay) => {}, Ok(()) = inbound.changed() => {} }
}

/// Reports a failed attempt, and prepares the next one.
fn report_failure(context: &DialContext, id: EndpointId, target: &mut Target, error: &LinkError) {
    // Only a guess waits until the device is known to be reachable. Other timeouts may be the link's.
    let is_unexplained = target.dialect.is_some() && is_timeout(error);
    if suggests_other_dialect(error) {
        // The device may have been replaced by one of another kind.
        target.dialect = None;
    }
    if matches!(error, LinkError::Rejected { code, .. } if *code == u64::from(CLOSE_CERTIFICATE_REQUIRED))
    {
        context.certificate.request_issuance();
    }
    // A named peer's ID is derived from the secret, so this is how a wrong secret fails.
    // During a rotation, it is dialed under the IDs of both secrets.
    if target.is_named && !context.credentials.is_rotating() && error.is_identity_mismatch() {
        context.peer_errors.handshake_failed(id, error);
    }
    if is_unexplained {
        tracing::debug!(%error, peer = %id, "timed out connecting to device; retrying")
    } else {
        context.peer_errors.note(id, error)
    }
}

fn absent_delay(absence: Duration, is_static: bool) -> Duration {
    (absence / ABSENCE_DIVISOR).min(ABSENT_DELAY_MAX.of(is_static))
}

/// Whether a handshake failed without either side rejecting it.
fn is_timeout(error: &LinkError) -> bool {
    matches!(
        error,
        LinkError::TooSlow
            | LinkError::Connection(_)
            | LinkError::Handshake(HandshakeError::Timeout { .. } | HandshakeError::Lost { .. })
    )
}

async fn connect(
    endpoint: &MeshEndpoint,
    key: &FormationKey,
    peer: &PeerAddress,
    target: &Target,
) -> Result<Link, LinkError> {
    match target.dialect {
        Some(dialect) => endpoint.connect(peer, key, dialect).await,
        None => endpoint.connect_guessing(peer, key, target.is_named).await,
    }
}

/// Whether the error suggests that the device uses another protocol dialect.
fn suggests_other_dialect(error: &LinkError) -> bool {
    matches!(
        error,
        LinkError::Rejected { .. }
            | LinkError::Handshake(
                HandshakeError::Timeout { .. }
                    | HandshakeError::Malformed { .. }
                    | HandshakeError::Rejected
            )
    )
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn device_is_dialed_at_its_last_address_once_it_has_had_time_to_redial() {
        let (sender, mut inbound) = watch::channel(Inbound::default());
        let first = InboundGuard::enter(sender.clone());
        let second = InboundGuard::enter(sender.clone());
        drop(first);
        let mut target = Target::default();
        let mut waiting = Box::pin(wait_for_inbound(&mut inbound, &mut target));
        assert!(timeout(ABSENCE_MAX, &mut waiting).await.is_err());
        let address = "192.0.2.1:5".parse().unwrap();
        let latest = ClosedLink { address, dialect: Dialect::Versioned, reason: None };
        sender.send_modify(|inbound| inbound.latest = Some(latest));
        drop(second);
        let lost_at = Instant::now();
        assert!(waiting.await);
        assert_eq!(
            (lost_at.elapsed(), target.addresses),
            (OWN_REDIAL_TIME, vec![address.to_string()])
        );
    }
}
