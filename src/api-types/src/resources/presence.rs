//! API types for peers and devices.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::CertificateView;

/// A mesh node that is or was connected to the gateway.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PeerView {
    /// The node's endpoint ID: 64 hexadecimal digits.
    pub endpoint_id: String,
    /// Equal to `endpoint_id`. Prefer `endpoint_id`, because `peer_id` is a node ID elsewhere.
    #[schema(deprecated)]
    pub peer_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// The node ID in the peer's certificate; null if it has no certificate, or if the caller lacks
    /// permission to read certificates.
    pub node_id: Option<String>,
    /// The addresses at which the node was last reached.
    pub addresses: Vec<String>,
    /// Whether the node is connected to the gateway.
    pub connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub connected_since: Option<u64>,
    /// Unix time in ms at which the node was last connected, to within a minute.
    pub last_seen: u64,
    /// The number of the node's documents that the gateway had not yet received at `last_seen`; null if
    /// unknown.
    pub documents_behind: Option<u64>,
    /// `Connected` or `Disconnected`: `connected` in the single-node gateway's form.
    #[serde(default)]
    #[schema(required = false)]
    pub status: String,
}

/// A device with a certificate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct DeviceView {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// Whether the device is connected directly to the gateway. It may also reach the mesh through other nodes.
    pub connected: bool,
    /// Unix time in ms at which the current connection to the gateway began; null while
    /// disconnected.
    pub connected_since: Option<u64>,
    /// Unix time in ms at which the device was last connected; null if no connection is recorded.
    pub last_seen: Option<u64>,
    #[serde(flatten)]
    pub certificate: CertificateView,
}
