//! The gateway as a peer of the node: its resolved addresses, and the local address that reaches them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::console::{Exit, Failure};
use peat_gateway_api_types::MeshGateway;
use peat_gateway_mesh::endpoint::PeerAddress;
use tokio::net::lookup_host;

/// Resolves the gateway's addresses. A name that doesn't resolve is skipped, unless none does.
pub(super) async fn resolve(gateway: &MeshGateway) -> Result<PeerAddress, Failure> {
    let id = gateway.gateway_id.parse().map_err(|_| {
        Failure::new(Exit::Usage, "the gateway's endpoint ID is invalid; copy it again")
    })?;
    let mut sockets = Vec::new();
    let mut errors = Vec::new();
    for address in &gateway.mesh_addresses {
        match lookup_host(address.as_str()).await {
            Ok(found) => sockets.extend(found),
            Err(error) => errors.push(format!("{}: {error}", address.escape_debug())),
        }
    }
    if sockets.is_empty() {
        let cause = if errors.is_empty() { "it reports none".into() } else { errors.join("; ") };
        let message = format!(
            "could not resolve the gateway's address ({cause}); check this machine's DNS, or set \
             PEAT_MESH_ADVERTISE on the gateway to an address that devices can reach"
        );
        return Err(Failure::new(Exit::Unavailable, message));
    }
    Ok(PeerAddress { id, sockets })
}

/// Returns the address to listen on without `--bind`: loopback, unless a peer can't be reached from there.
pub(super) fn default_bind<'a>(peers: impl IntoIterator<Item = &'a PeerAddress>) -> SocketAddr {
    let mut sockets = peers.into_iter().flat_map(|peer| &peer.sockets);
    let is_local = sockets.all(|socket| socket.is_ipv4() && socket.ip().is_loopback());
    let ip = if is_local { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    SocketAddr::new(IpAddr::V4(ip), 0)
}
