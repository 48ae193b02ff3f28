//! Probes devices from any node, without connecting to them.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::Peer;
use peat_gateway_state::{ReadError, Reader, query};
use tokio::net::UdpSocket;
use tokio::time::timeout;

/// Timeout for one probe, and for one local check.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of devices that are probed in a formation without connections.
const RECENT_DEVICES_MAX: usize = 3;
/// The smallest datagram that a QUIC server responds to (RFC 9000, section 14.1).
const DATAGRAM_BYTES: usize = 1_200;

/// When and where a device that may be probed was last seen.
pub(super) struct LastContact {
    /// Unix time in ms.
    pub last_seen: u64,
    pub address: SocketAddr,
}

/// Returns a formation's most recent devices, newest first.
pub(super) fn recent_devices(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Vec<LastContact>, ReadError> {
    let mut contacts = last_contacts(view, org, app, query::peers(view, org, app)?)?;
    contacts.sort_by_key(|contact| Reverse(contact.last_seen));
    contacts.truncate(RECENT_DEVICES_MAX);
    Ok(contacts)
}

/// Returns those of a formation's devices that may be probed. A link with a budget is left alone.
pub(super) fn last_contacts(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    peers: Vec<Peer>,
) -> Result<Vec<LastContact>, ReadError> {
    let settings = query::link_settings(view, org, app)?;
    let contact = |peer: Peer| {
        let key = PublicKey::from_hex(&peer.peer_id)?;
        let address = peer.addresses.first()?.parse().ok()?;
        let has_budget = settings.of(&key).hourly_budget_bytes.is_some();
        (!has_budget).then_some(LastContact { last_seen: peer.last_seen, address })
    };
    Ok(peers.into_iter().filter_map(contact).collect())
}

/// Returns whether a device responds within [`PROBE_TIMEOUT`] to one of at most `packets` packets.
pub(super) async fn responds(mesh_ip: IpAddr, device: SocketAddr, packets: u32) -> bool {
    let Ok(socket) = connect(mesh_ip, device).await else { return false };
    for _ in 0..packets {
        if let Ok(result) = timeout(PROBE_TIMEOUT / packets, negotiate_version(&socket)).await {
            return result.is_ok();
        }
    }
    false
}

async fn connect(mesh_ip: IpAddr, device: SocketAddr) -> std::io::Result<UdpSocket> {
    let source = match device {
        _ if mesh_ip.is_ipv4() == device.is_ipv4() => mesh_ip,
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((source, 0)).await?;
    socket.connect(device).await?;
    Ok(socket)
}

/// Sends one QUIC packet with a reserved version, and waits for the Version Negotiation packet that it provokes (RFC 9000,
/// section 6.3). The device keeps no state for it, and no second endpoint with the gateway's identity is needed.
async fn negotiate_version(socket: &UdpSocket) -> std::io::Result<()> {
    // On the heap, because many probes run concurrently.
    let mut packet = vec![0; DATAGRAM_BYTES];
    // A long header, the version, and the lengths of two connection IDs of eight bytes.
    packet[..6].copy_from_slice(&[0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 8]);
    packet[14] = 8;
    socket.send(&packet).await?;
    loop {
        let length = socket.recv(&mut packet).await?;
        if matches!(packet[..length], [0x80..=0xff, 0, 0, 0, 0, ..]) {
            return Ok(());
        }
    }
}
