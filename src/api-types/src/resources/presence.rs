//! API types for peers and devices.

use peat_gateway_control::presence::{Device, MetPeer};
use serde::Serialize;
use utoipa::ToSchema;

use super::certificates::CertificateView;

/// A mesh node that is or was connected to the gateway.
#[derive(Serialize, ToSchema)]
pub(crate) struct PeerView {
    /// The node's endpoint ID: 64 hexadecimal digits.
    pub(crate) endpoint_id: String,
    /// Equal to `endpoint_id`. Prefer `endpoint_id`, because `peer_id` is a node ID elsewhere.
    #[schema(deprecated)]
    pub(crate) peer_id: String,
    /// The formation's ID.
    pub(crate) app_id: String,
    /// The node ID in the peer's certificate; null if it has no certificate, or if the caller lacks
    /// permission to read certificates.
    pub(crate) node_id: Option<String>,
    /// The addresses at which the node was last reached.
    pub(crate) addresses: Vec<String>,
    /// Whether the node is connected to the gateway. Always false before cluster version 7.
    pub(crate) connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub(crate) connected_since: Option<u64>,
    /// Unix time in ms at which the node was last connected, to within a minute.
    pub(crate) last_seen: u64,
    /// The number of the node's documents that the gateway had not yet received at `last_seen`; null if
    /// unknown.
    pub(crate) documents_behind: Option<u64>,
}

/// A device with a certificate.
#[derive(Serialize, ToSchema)]
pub(crate) struct DeviceView {
    /// The organization's ID.
    pub(crate) org_id: String,
    /// The formation's ID.
    pub(crate) app_id: String,
    /// Whether the device is connected directly to the gateway. It may also reach the mesh through other nodes.
    pub(crate) connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub(crate) connected_since: Option<u64>,
    /// Unix time in ms at which the device was last connected; null if no connection is recorded.
    pub(crate) last_seen: Option<u64>,
    #[serde(flatten)]
    pub(crate) certificate: CertificateView,
}

impl From<Device> for DeviceView {
    fn from(Device { certificate, connected_since, last_seen }: Device) -> Self {
        Self {
            org_id: certificate.org_id.to_string(),
            app_id: certificate.app_id.to_string(),
            connected: connected_since.is_some(),
            connected_since,
            last_seen,
            certificate: certificate.into(),
        }
    }
}

impl PeerView {
    pub(crate) fn of(app: &str, MetPeer { peer, connected_since, node_id }: MetPeer) -> Self {
        Self {
            endpoint_id: peer.peer_id.clone(),
            peer_id: peer.peer_id,
            app_id: app.to_owned(),
            node_id: node_id.map(|node| node.to_string()),
            addresses: peer.addresses,
            connected: connected_since.is_some(),
            connected_since,
            last_seen: peer.last_seen,
            documents_behind: peer.documents_behind,
        }
    }
}
