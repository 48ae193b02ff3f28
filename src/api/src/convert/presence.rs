//! Conversions for peers and devices.

use peat_gateway_api_types::{DeviceView, PeerView};
use peat_gateway_control::devices::presence::{Device, KnownPeer};

/// Describes a device with its certificate and connection.
pub(crate) fn device_view(
    Device { certificate, connected_since, last_seen }: Device,
) -> DeviceView {
    DeviceView {
        org_id: certificate.org_id.to_string(),
        app_id: certificate.app_id.to_string(),
        connected: connected_since.is_some(),
        connected_since,
        last_seen,
        certificate: certificate.into(),
    }
}

/// Describes a mesh node of the formation `app`.
pub(crate) fn peer_view(
    app: &str,
    KnownPeer { peer, connected_since, node_id }: KnownPeer,
) -> PeerView {
    PeerView {
        endpoint_id: peer.peer_id.clone(),
        peer_id: peer.peer_id,
        app_id: app.to_owned(),
        node_id: node_id.map(|node| node.to_string()),
        addresses: peer.addresses,
        connected: connected_since.is_some(),
        connected_since,
        last_seen: peer.last_seen,
        documents_behind: peer.documents_behind,
        status: if connected_since.is_some() { "Connected" } else { "Disconnected" }.to_owned(),
    }
}
