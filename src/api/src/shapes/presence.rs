//! The JSON of peers and devices.

use peat_gateway_control::presence::{Device, MetPeer};
use serde::Serialize;
use utoipa::ToSchema;

use super::certificates::CertificateView;

/// A mesh node that is or was connected to the gateway.
#[derive(Serialize, ToSchema)]
pub(crate) struct PeerView {
    /// The node's endpoint id: 64 hexadecimal digits.
    pub(crate) endpoint_id: String,
    /// Equal to `endpoint_id`. Prefer `endpoint_id`, because `peer_id` is a node id elsewhere.
    #[schema(deprecated)]
    pub(crate) peer_id: String,
    /// The formation's id.
    pub(crate) app_id: String,
    /// The node id in the peer's certificate; null without a certificate, or if the caller may not
    /// read certificates.
    pub(crate) node_id: Option<String>,
    /// Where the node was last reached.
    pub(crate) addresses: Vec<String>,
    /// Whether the node is connected to the gateway. Always false below cluster version 7.
    pub(crate) connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub(crate) connected_since: Option<u64>,
    /// Unix time in ms at which the node was last connected, to within a minute.
    pub(crate) last_seen: u64,
    /// The number of the node's documents that the gateway still lacked at `last_seen`; null if
    /// unknown.
    pub(crate) documents_behind: Option<u64>,
}

/// A certified device.
#[derive(Serialize, ToSchema)]
pub(crate) struct DeviceView {
    /// The organisation's id.
    pub(crate) org_id: String,
    /// The formation's id.
    pub(crate) app_id: String,
    /// Whether the device is connected to the gateway itself; it may reach the mesh through other nodes.
    pub(crate) connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub(crate) connected_since: Option<u64>,
    /// Unix time in ms at which the device was last connected; null where the gateway remembers no connection.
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
