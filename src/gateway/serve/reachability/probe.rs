//! Finds out which sinks and formations this node can reach, whether or not it is the leader.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use peat_gateway_cdc::internal::reaches_destination;
use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_cluster::Handle;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey, SinkId};
use peat_gateway_state::{ReadError, Reader, query};
use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;

/// Timeout for one probe.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of a formation's devices that are probed.
const DEVICES_MAX: usize = 3;
/// How long a node that has handed leadership on doesn't offer to take it back.
const COOLDOWN: Duration = Duration::from_secs(600);
/// The smallest datagram that a QUIC server responds to (RFC 9000, section 14.1).
const DATAGRAM_BYTES: usize = 1_200;

/// What a node is asked to reach. Each node takes the addresses from its own state.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Target {
    Sink { org: String, id: String },
    Formation { org: String, app: String },
}

/// The peer query. Its response is one boolean per target, or null from a node that shouldn't lead.
#[derive(Deserialize, Serialize)]
pub(super) struct Query {
    pub reaches: Vec<Target>,
}

/// Cheap to clone.
#[derive(Clone)]
pub(in crate::serve) struct Prober {
    handle: Handle,
    sinks: NodeSettings,
    mesh_ip: IpAddr,
    yielded_at: Arc<Mutex<Option<Instant>>>,
}

impl Prober {
    pub(in crate::serve) fn new(handle: Handle, sinks: NodeSettings, mesh_ip: IpAddr) -> Self {
        Self { handle, sinks, mesh_ip, yielded_at: Arc::default() }
    }

    /// Responds to the leader's query; `None` if the text is another query.
    pub(in crate::serve) async fn respond(&self, query: &str) -> Option<String> {
        let Query { reaches } = serde_json::from_str(query).ok()?;
        let has_yielded = self
            .yielded_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .is_some_and(|at| at.elapsed() < COOLDOWN);
        let may_lead = !has_yielded
            && self.handle.check_readiness().is_ok()
            && self.handle.health().alarms.is_empty();
        let reached = if may_lead { Some(self.probe(&reaches).await) } else { None };
        serde_json::to_string(&reached).ok()
    }

    /// Starts the cooldown, so that two nodes can't pass leadership back and forth.
    pub(super) fn record_transfer(&self) {
        *self.yielded_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Returns for each target whether this node reaches it.
    pub(super) async fn probe(&self, targets: &[Target]) -> Vec<bool> {
        join_all(
            targets
                .iter()
                .map(|target| async { self.reaches(target.clone()).await.unwrap_or(false) }),
        )
        .await
    }

    async fn reaches(&self, target: Target) -> Result<bool, ReadError> {
        match target {
            Target::Sink { org, id } => {
                let read = move |view: &dyn Reader| {
                    query::sink(view, &OrgId::from_trusted(org), &SinkId::from_trusted(id))
                };
                let Some(sink) = self.handle.query_local(read).await? else { return Ok(false) };
                Ok(reaches_destination(&sink, &self.sinks, PROBE_TIMEOUT).await)
            }
            Target::Formation { org, app } => {
                let read = move |view: &dyn Reader| {
                    device_addresses(view, &OrgId::from_trusted(org), &AppId::from_trusted(app))
                };
                let addresses = self.handle.query_local(read).await?;
                let probes = addresses.iter().map(|(_, address)| {
                    tokio::time::timeout(PROBE_TIMEOUT, negotiate_version(self.mesh_ip, *address))
                });
                Ok(join_all(probes).await.iter().any(|response| matches!(response, Ok(Ok(())))))
            }
        }
    }
}

/// Returns when and where a formation's most recent devices were seen, newest first. A link with a budget is left alone.
pub(super) fn device_addresses(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Vec<(u64, SocketAddr)>, ReadError> {
    let mut peers = query::peers(view, org, app)?;
    let settings = query::link_settings(view, org, app)?;
    peers.retain(|peer| {
        PublicKey::from_hex(&peer.peer_id)
            .is_some_and(|key| settings.of(&key).hourly_budget_bytes.is_none())
    });
    peers.sort_by_key(|peer| std::cmp::Reverse(peer.last_seen));
    let addresses = peers
        .iter()
        .filter_map(|peer| Some((peer.last_seen, peer.addresses.first()?.parse().ok()?)));
    Ok(addresses.take(DEVICES_MAX).collect())
}

/// Sends one QUIC packet with a reserved version, and waits for the Version Negotiation packet that it provokes (RFC 9000,
/// section 6.3). The device keeps no state for it, and no second endpoint with the gateway's identity is needed.
async fn negotiate_version(mesh_ip: IpAddr, device: SocketAddr) -> std::io::Result<()> {
    let source = match device {
        _ if mesh_ip.is_ipv4() == device.is_ipv4() => mesh_ip,
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((source, 0)).await?;
    socket.connect(device).await?;
    let mut packet = [0; DATAGRAM_BYTES];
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
