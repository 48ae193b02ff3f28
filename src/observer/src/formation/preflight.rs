//! Checks on any node whether it could open a formation if it were the leader.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use peat_gateway_cluster::Handle;
use peat_gateway_control::formations::Formations;
use peat_gateway_keys::Keyring;
use peat_gateway_state::record::Formation;

use super::admission::fits;
use crate::journal::leader::decrypt_genesis;
use crate::link::shared_port::SharedPortError;

/// Why this node couldn't open a formation.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum FormationCheckError {
    #[error("the open file limit is too low for this formation")]
    OpenFileLimit,
    #[error("{}", SharedPortError::NotConfigured)]
    NoSharedPort,
    #[error("could not bind {address}")]
    Bind { address: SocketAddr, source: std::io::Error },
    #[error(transparent)]
    Genesis(Box<dyn std::error::Error + Send + Sync>),
}

/// Returns the address that a formation must have on this node, with port 0 if any port will do. Returns `None` if the
/// formation uses the shared port, and this node has none.
pub fn listen_address(formations: &Formations, formation: &Formation) -> Option<SocketAddr> {
    if formation.uses_shared_port() {
        return formations.shared_port().map(|shared| shared.bind);
    }
    let addresses = formations.mesh_addresses();
    let port = match addresses.port(formation.mesh_slot) {
        Some(_) if formations.bound_ports().has_fallback() => {
            formations.bound_ports().of(formation)
        }
        configured => configured,
    };
    Some(SocketAddr::new(addresses.bind.ip(), port.unwrap_or(0)))
}

/// Checks one of the `active` formations, which this node must not have open. The `vacated` sockets count as free.
///
/// # Errors
/// This node couldn't open the formation.
pub async fn check_formation(
    handle: &Handle,
    keyring: &Keyring,
    formations: &Formations,
    formation: &Formation,
    active: &[Formation],
    vacated: &[SocketAddr],
) -> Result<(), FormationCheckError> {
    if !fits(formations.mesh_addresses().bind, formation, active) {
        return Err(FormationCheckError::OpenFileLimit);
    }
    let address = listen_address(formations, formation);
    let address = address.ok_or(FormationCheckError::NoSharedPort)?;
    if !vacated.iter().any(|socket| conflicts(*socket, address)) {
        check_port(address).map_err(|source| FormationCheckError::Bind { address, source })?;
    }
    let genesis = decrypt_genesis(handle, keyring, &formation.org_id, &formation.app_id).await;
    genesis.map(drop).map_err(|error| FormationCheckError::Genesis(error.into()))
}

/// Whether two addresses can't both be bound on one host.
fn conflicts(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() != 0 && one.port() == other.port() && (has_wildcard || one.ip() == other.ip())
}

/// Binds and releases the sockets that an endpoint needs. A wildcard address stands for every family that the host has.
fn check_port(address: SocketAddr) -> std::io::Result<()> {
    UdpSocket::bind(address)?;
    if !address.ip().is_unspecified() {
        return Ok(());
    }
    let other_family: IpAddr = match address {
        SocketAddr::V4(_) => Ipv6Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv4Addr::UNSPECIFIED.into(),
    };
    match UdpSocket::bind((other_family, address.port())) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => Err(error),
        _ => Ok(()),
    }
}
