//! Selects the devices that a formation dials.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_control::formations::Formations;
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::identity::{self, EndpointId};
use peat_gateway_net::guard::{Guard, ResolveError};
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Formation, Peer, PeerDialect};
use tokio::time::timeout;

use super::peer_errors::FormationPeerErrors;
use crate::journal::Journal;

/// Timeout for resolving a device's hostname.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// Whether it was connected when the formation was last observed, or has connected since.
    pub(crate) had_link: bool,
}

impl Target {
    /// Resolves addresses on every attempt, because pod addresses change.
    pub(super) async fn resolve(
        &self,
        id: EndpointId,
        outbound: &Guard,
        peer_errors: &FormationPeerErrors,
    ) -> Vec<SocketAddr> {
        let guard = if self.is_static { outbound } else { &Guard::unrestricted() };
        let mut sockets = Vec::new();
        let mut denial = None;
        for address in &self.addresses {
            let Some((host, Ok(port))) =
                address.rsplit_once(':').map(|(host, port)| (host, port.parse()))
            else {
                continue;
            };
            match timeout(RESOLVE_TIMEOUT, guard.resolve(host, port)).await {
                Ok(Ok(found)) => sockets.extend(found),
                Ok(Err(ResolveError::Denied(denied))) => denial = denial.or(Some(denied)),
                Ok(Err(error)) => {
                    tracing::debug!(%error, address, "failed to resolve device address")
                }
                Err(_) => tracing::debug!(address, "timed out resolving device address"),
            }
        }
        if let Some(denied) = denial.filter(|_| sockets.is_empty()) {
            peer_errors.record_not_dialed(id, &denied.to_string());
        }
        sockets
    }
}

/// Recognizes the passing clients of one formation, which aren't worth dialing. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PassingClients(Arc<dyn Fn(PublicKey) -> Result<bool, ReadError> + Send + Sync>);

impl PassingClients {
    pub(crate) fn new<J: Journal>(
        journal: J,
        formations: Arc<Formations>,
        formation: Formation,
    ) -> Self {
        Self(Arc::new(move |key| formations.is_passing_client(&*journal.view(), &formation, &key)))
    }

    /// Returns whether the committed state shows a device to be a passing client.
    pub(crate) async fn contains(&self, id: EndpointId) -> bool {
        let is_passing = self.0.clone();
        let key = PublicKey(*id.as_bytes());
        matches!(spawn_blocking(move || is_passing(key)).await, Ok(Ok(true)))
    }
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
        target.had_link = peer.link.is_some();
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
}
