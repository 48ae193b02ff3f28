//! Maintains connections to a formation's devices: static peers, and previously seen devices that accept
//! incoming connections.
//!
//! A device isn't dialed while it has an inbound connection to the gateway. Released peat-mesh versions keep
//! one connection per peer, and may close or lose track of the one that works.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_mesh::admission::Enroll;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{
    CLOSE_CERTIFICATE_REQUIRED, LinkError, MeshEndpoint, PeerAddress,
};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::handshake::HandshakeError;
use peat_gateway_mesh::identity::{self, EndpointId};
use peat_gateway_mesh::link::Link;
use peat_gateway_net::guard::{Guard, ResolveError};
use peat_gateway_state::record::{Peer, PeerDialect};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::connection::{CloseReason, LinkServer, reject_link};
use super::own_certificate::OwnCertificate;
use super::peer_errors::FormationPeerErrors;

/// Initial backoff before redialing a device. Doubles with each attempt.
const REDIAL_DELAY_MIN: Duration = Duration::from_millis(200);
/// Maximum backoff before redialing a device.
const REDIAL_DELAY_MAX: Duration = Duration::from_secs(5);
/// The delays between attempts to dial a device.
const REDIAL_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(REDIAL_DELAY_MIN)
    .with_max_delay(REDIAL_DELAY_MAX)
    .without_max_times();
/// Delay between closing a link and redialing the device. Without it, the device may mistake the new
/// connection for the closed one.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// Timeout for resolving a device's hostname.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of devices that are reported for connecting without authenticating. Bounded because
/// anyone can connect.
const SILENT_REPORTED_MAX: usize = 64;

/// A device to dial.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Target {
    /// The device's candidate addresses, as `host:port`.
    pub(crate) addresses: Vec<String>,
    /// How the device authenticates, if known.
    pub(crate) dialect: Option<Dialect>,
    /// Whether its endpoint ID was derived from the formation's secret and its name.
    pub(crate) is_named: bool,
    /// Whether an organization entered it, which makes it subject to the outbound policy. Other devices are dialed only
    /// at the address that they connected from.
    pub(crate) is_static: bool,
}

/// Devices to dial, by endpoint ID.
pub(crate) type Targets = BTreeMap<EndpointId, Target>;

/// Returns the devices to dial. A static peer is `name@host:port` or `<64 hex>@host:port`.
///
/// Entries without a name or ID are returned separately, because dialing requires an endpoint ID. Devices
/// that use peat-protocol and initiated the connection aren't dialed, because that would block their other
/// incoming connections.
pub(crate) fn targets(
    static_peers: &[String],
    stored_peers: &[Peer],
    secret: &[u8],
    own: EndpointId,
) -> (Targets, Vec<String>) {
    let mut found = Targets::new();
    let mut unnamed = Vec::new();
    for text in static_peers {
        let named = text.split_once('@').filter(|(name, _)| !name.is_empty());
        let Some((name, address)) = named else {
            unnamed.push(text.clone());
            continue;
        };
        // 64 hex characters are an ID. Anything else is a name from which the ID is derived.
        let (id, is_named) = match (name.len(), name.parse::<EndpointId>()) {
            (64, Ok(id)) => (id, false),
            _ => (identity::endpoint_id(secret, name), true),
        };
        let target = found.entry(id).or_default();
        target.addresses.push(address.to_owned());
        target.is_named |= is_named;
        target.is_static = true;
    }
    for peer in stored_peers {
        let Ok(id) = peer.peer_id.parse::<EndpointId>() else { continue };
        let dialect = peer.dialect.map(from_record);
        if dialect == Some(Dialect::Named) && !found.contains_key(&id) {
            continue;
        }
        let target = found.entry(id).or_default();
        target.addresses.extend(peer.addresses.iter().cloned());
        target.dialect = dialect;
    }
    found.remove(&own);
    (found, unnamed)
}

fn from_record(dialect: PeerDialect) -> Dialect {
    match dialect {
        PeerDialect::Versioned => Dialect::Versioned,
        PeerDialect::Unversioned => Dialect::Unversioned,
        PeerDialect::Named => Dialect::Named,
        PeerDialect::Keyless => Dialect::Keyless,
    }
}

/// The number of incoming links from each device. Cheap to clone.
#[derive(Clone, Default)]
struct InboundLinks(Arc<watch::Sender<HashMap<EndpointId, usize>>>);

/// A guard that counts one incoming link until dropped.
struct InboundLinkGuard {
    inbound: InboundLinks,
    id: EndpointId,
}

impl InboundLinks {
    fn enter(&self, id: EndpointId) -> InboundLinkGuard {
        self.0.send_modify(|links| *links.entry(id).or_default() += 1);
        InboundLinkGuard { inbound: self.clone(), id }
    }

    /// Waits until the device has no incoming link. Cancel-safe.
    async fn wait_until_closed(&self, id: EndpointId) {
        let mut links = self.0.subscribe();
        // The sender lives as long as `self`.
        drop(links.wait_for(|links| !links.contains_key(&id)).await);
    }
}

impl Drop for InboundLinkGuard {
    fn drop(&mut self) {
        self.inbound.0.send_modify(|links| {
            if let Some(count) = links.get_mut(&self.id) {
                *count -= 1;
                if *count == 0 {
                    links.remove(&self.id);
                }
            }
        });
    }
}

/// The state shared by a formation's dialing tasks. Cheap to clone.
#[derive(Clone)]
pub(crate) struct DialContext {
    pub(crate) endpoint: MeshEndpoint,
    pub(crate) key: Arc<FormationKey>,
    pub(crate) server: LinkServer,
    pub(crate) peer_errors: FormationPeerErrors,
    pub(crate) certificate: OwnCertificate,
    pub(crate) access: Access,
    pub(crate) outbound: Guard,
    pub(crate) shutdown: CancellationToken,
}

/// Dials all targets and accepts incoming connections until shutdown. Devices that aren't members are passed
/// to `enrollment`.
pub(crate) async fn run(context: DialContext, targets: Targets, enrollment: Arc<dyn Enroll>) {
    let inbound = InboundLinks::default();
    let mut tasks = JoinSet::new();
    let dialed = Arc::new(Mutex::new(targets.keys().copied().collect::<BTreeSet<_>>()));
    let mut silent = BTreeSet::new();
    for (id, target) in targets {
        tasks.spawn(dial(context.clone(), inbound.clone(), id, target));
    }
    let DialContext { endpoint, key, shutdown, .. } = &context;
    let mut acceptor = endpoint.acceptor((**key).clone()).with_enrollment(enrollment);
    loop {
        let accepted = tokio::select! {
            () = shutdown.cancelled() => break,
            accepted = acceptor.accept_identified() => accepted,
        };
        match accepted {
            None => break,
            Some(Ok(link)) => {
                let guard = inbound.enter(link.peer_id());
                tasks.spawn(serve_inbound(context.clone(), guard, link, Arc::clone(&dialed)));
            }
            // A peer that sends nothing is either an old device that must be dialed, or an outsider. A dialed
            // peer receives the response to a challenge of its choice, which would let an outsider into the
            // mesh. The peer is therefore dialed only if an operator configures it.
            Some(Err((_, error @ LinkError::Mute { peer, .. })))
                if !dialed.lock().unwrap_or_else(PoisonError::into_inner).contains(&peer)
                    && silent.len() < SILENT_REPORTED_MAX =>
            {
                silent.insert(peer);
                context.peer_errors.note(peer, &error);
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

/// Serves an incoming link. If the gateway closes it to start over, the device is dialed from then on, because
/// peat-node 0.1.1 never redials. `dialed` holds the devices that already have a dialing task.
async fn serve_inbound(
    context: DialContext,
    guard: InboundLinkGuard,
    mut link: Link,
    dialed: Arc<Mutex<BTreeSet<EndpointId>>>,
) {
    let (id, address, dialect) = (guard.id, link.remote_address(), link.dialect());
    let Some(received) = context.access.admit_link(&mut link).await else {
        return reject_link(&link.sender());
    };
    context.peer_errors.record_connected(id);
    let close_reason = context.server.serve((link, received), false, &context.shutdown).await;
    let inbound = guard.inbound.clone();
    drop(guard);
    // See `targets` for why devices with the named dialect aren't dialed.
    if close_reason.is_some_and(|reason| reason != CloseReason::Rejected)
        && dialect != Dialect::Named
        && let Some(address) = address
        && dialed.lock().unwrap_or_else(PoisonError::into_inner).insert(id)
    {
        let addresses = vec![address.to_string()];
        let target = Target { addresses, dialect: Some(dialect), ..Target::default() };
        sleep(RECONNECT_DELAY).await;
        dial(context, inbound, id, target).await;
    }
}

/// Maintains one connection to one device until shutdown.
async fn dial(context: DialContext, inbound: InboundLinks, id: EndpointId, target: Target) {
    let shutdown = context.shutdown.clone();
    shutdown.run_until_cancelled(dial_with_backoff(context, inbound, id, target)).await;
}

async fn dial_with_backoff(
    context: DialContext,
    inbound: InboundLinks,
    id: EndpointId,
    mut target: Target,
) {
    let mut delays = REDIAL_BACKOFF.build();
    let mut reconnects_if_silent = true;
    loop {
        inbound.wait_until_closed(id).await;
        if !context.access.awaits_adoption(id).await && !context.access.admits(id, None).await {
            sleep(REDIAL_DELAY_MAX).await;
            continue;
        }
        match connect(&context, id, &target).await {
            Ok(mut link) => {
                let Some(received) = context.access.admit_link(&mut link).await else {
                    reject_link(&link.sender());
                    sleep(REDIAL_DELAY_MAX).await;
                    continue;
                };
                context.peer_errors.record_connected(id);
                target.dialect = Some(link.dialect());
                delays = REDIAL_BACKOFF.build();
                let close_reason = context
                    .server
                    .serve((link, received), reconnects_if_silent, &context.shutdown)
                    .await;
                reconnects_if_silent = close_reason != Some(CloseReason::Silent);
                if let Some(reason) = close_reason {
                    tracing::info!(peer = %id, ?reason, "reconnecting to device");
                    sleep(RECONNECT_DELAY).await;
                    continue;
                }
            }
            Err(error) => {
                if suggests_other_dialect(&error) {
                    // The device may have been replaced by one of another kind.
                    target.dialect = None;
                }
                if matches!(error, LinkError::Refused { code, .. } if code == u64::from(CLOSE_CERTIFICATE_REQUIRED))
                {
                    context.certificate.request_issuance();
                }
                // A named peer's ID is derived from the secret, so this is how a wrong secret fails.
                if target.is_named && error.is_identity_mismatch() {
                    context.peer_errors.handshake_failed(id, &error);
                }
                context.peer_errors.note(id, &error);
            }
        }
        let delay = delays.next().unwrap_or(REDIAL_DELAY_MAX);
        sleep(delay).await;
    }
}

async fn connect(
    context: &DialContext,
    id: EndpointId,
    target: &Target,
) -> Result<Link, LinkError> {
    let peer = PeerAddress { id, sockets: resolve(context, id, target).await };
    match target.dialect {
        Some(dialect) => context.endpoint.connect(&peer, &context.key, dialect).await,
        None => context.endpoint.connect_guessing(&peer, &context.key, target.is_named).await,
    }
}

/// Whether the error suggests that the device uses another protocol dialect.
fn suggests_other_dialect(error: &LinkError) -> bool {
    matches!(
        error,
        LinkError::Refused { .. }
            | LinkError::Handshake(
                HandshakeError::Timeout { .. }
                    | HandshakeError::Malformed { .. }
                    | HandshakeError::Rejected
            )
    )
}

/// Resolves addresses on every attempt, because pod addresses change.
async fn resolve(context: &DialContext, id: EndpointId, target: &Target) -> Vec<SocketAddr> {
    let guard = if target.is_static { &context.outbound } else { &Guard::unrestricted() };
    let (mut sockets, mut denial) = (Vec::new(), None);
    for address in &target.addresses {
        let Some((host, Ok(port))) =
            address.rsplit_once(':').map(|(host, port)| (host, port.parse()))
        else {
            continue;
        };
        match timeout(RESOLVE_TIMEOUT, guard.resolve(host, port)).await {
            Ok(Ok(found)) => sockets.extend(found),
            Ok(Err(ResolveError::Denied(denied))) => denial = denial.or(Some(denied)),
            Ok(Err(error)) => tracing::debug!(%error, address, "failed to resolve device address"),
            Err(_) => tracing::debug!(address, "timed out resolving device address"),
        }
    }
    if let Some(denied) = denial.filter(|_| sockets.is_empty()) {
        context.peer_errors.record_not_dialed(id, &denied.to_string());
    }
    sockets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored_peer(id: EndpointId, dialect: Option<PeerDialect>) -> Peer {
        let addresses = vec!["192.0.2.1:5".to_owned()];
        Peer {
            peer_id: id.to_string(),
            addresses,
            last_seen: 1,
            dialect,
            documents_behind: None,
            link: None,
            uncertified: None,
        }
    }

    #[test]
    fn known_devices_are_dialed_in_their_dialect_except_inbound_peat_protocol_devices() {
        let secret = [7; 32];
        let id = |name: &str| identity::endpoint_id(&secret, name);
        let known = [
            stored_peer(id("old"), Some(PeerDialect::Unversioned)),
            stored_peer(id("device"), Some(PeerDialect::Named)),
            stored_peer(id("wanted-device"), Some(PeerDialect::Named)),
            stored_peer(id("gateway"), None),
        ];
        let static_peers = ["wanted-device@192.0.2.9:7", "192.0.2.9:7", "@192.0.2.9:7"];
        let static_peers = static_peers.map(str::to_owned);
        let (found, unnamed) = targets(&static_peers, &known, &secret, id("gateway"));
        assert_eq!(unnamed, ["192.0.2.9:7", "@192.0.2.9:7"]);
        assert_eq!(
            found.keys().copied().collect::<BTreeSet<_>>(),
            [id("old"), id("wanted-device")].into()
        );
        assert_eq!(found[&id("old")].dialect, Some(Dialect::Unversioned));
        assert!(found[&id("wanted-device")].is_named);
    }

    #[tokio::test]
    async fn device_is_dialed_once_all_its_inbound_links_have_closed() {
        let inbound = InboundLinks::default();
        let id = identity::endpoint_id(&[1; 32], "node");
        let (first, second) = (inbound.enter(id), inbound.enter(id));
        drop(first);
        let wait_until_closed = inbound.wait_until_closed(id);
        tokio::pin!(wait_until_closed);
        assert!(futures_util::poll!(&mut wait_until_closed).is_pending());
        drop(second);
        wait_until_closed.await;
    }
}
