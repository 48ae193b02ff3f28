//! API types for the links between the gateway and devices.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The gateway's link to one device. The counters cover all connections since the cluster reached version 9, and are
/// up to a minute old.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LinkView {
    /// The device's endpoint ID: 64 hexadecimal digits.
    pub endpoint_id: String,
    /// The node ID in the device's certificate, or else the one in a heartbeat or a static peer from which its key is
    /// derived. Null if neither is known, or if the caller lacks permission to read certificates.
    pub node_id: Option<String>,
    /// The addresses at which the device was last reached.
    pub addresses: Vec<String>,
    /// The device's state, as in the list of devices. Null if the key is revoked, or the device has a later link.
    #[serde(default)]
    pub state: Option<String>,
    /// The reason for that state, as in the list of devices. Without a state, `revoked` or `former_key`.
    #[serde(default)]
    pub reason: Option<String>,
    /// Whether the device is connected to the gateway. A silent device can be.
    pub connected: bool,
    /// Unix time in ms at which the current connection began; null while disconnected.
    pub connected_since: Option<u64>,
    /// Unix time in ms at which the device was last connected.
    pub last_seen: u64,
    /// The number of documents that the device has announced and that the gateway hasn't stored. An estimate while the
    /// gateway hasn't compared all of the device's documents.
    pub outstanding: u64,
    /// Whether the gateway is checking the device for updates that it may have missed.
    pub checking: bool,
    /// Unix time in ms at which the latest finished check of all documents began; null before the first.
    pub checked_at: Option<u64>,
    /// Bytes received from the device, including IP and UDP headers.
    pub received_bytes: u64,
    /// Bytes sent to the device, including IP and UDP headers.
    pub sent_bytes: u64,
    /// The latest smoothed round-trip time.
    pub round_trip_ms: Option<u64>,
    /// The share of the packets to the device that were lost, from 0 to 1.
    pub loss: Option<f64>,
    /// The number of connections after the first.
    pub reconnects: u64,
    /// The highest rate at which data has recently arrived from the device. The link may carry more.
    pub capacity_bytes_per_second: Option<u64>,
    /// The device's own budget or else the formation's; null if it is unlimited.
    pub hourly_budget_bytes: Option<u64>,
    /// Whether the device's budget overrides the formation's.
    pub has_own_budget: bool,
    /// Bytes spent on catching up and on checks in the current hour.
    pub budget_spent_bytes: u64,
    /// The documents that were outstanding when the device's key was revoked.
    #[serde(default)]
    #[schema(required = false)]
    pub undelivered: u64,
}

/// How much traffic the gateway may cause on a link to catch up and to check documents. Live writes and critical
/// collections aren't limited.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LinkBudget {
    /// The node ID or endpoint ID of one device. If omitted, the budget applies to each device without its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Maximum bytes per hour, in both directions together. Null or omitted removes the budget.
    pub hourly_bytes: Option<u64>,
}

/// Selects the links for an action.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LinkSelection {
    /// The node ID or endpoint ID of one device. If omitted, all of the formation's devices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
}

/// A peat-node file transfer that can't finish, because the gateway is one of its targets and doesn't fetch files.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct WaitingTransfer {
    /// The ID with which the sender can cancel the transfer.
    pub distribution_id: String,
    /// The key of the document that describes the file.
    pub doc_id: String,
    /// Unix time in ms of that document's newest event.
    pub last_modified: u64,
}
