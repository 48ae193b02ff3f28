//! A node's vitals, and whether it can be stopped.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node's uptime, disk space, clock offset and certificate expiry times.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Vitals {
    /// The time since the node started, in ms.
    pub uptime_ms: u64,
    /// Free bytes on the file system of the data directory.
    pub disk_free_bytes: u64,
    /// The size of the data directory's file system, in bytes.
    pub disk_total_bytes: u64,
    /// How far the node's clock is ahead of the voters' median, in ms; null until a quorum has reported
    /// clock readings.
    pub clock_offset_ms: Option<i64>,
    /// Unix time in ms at which the node's peer TLS certificate expires; null if it has none.
    pub peer_certificate_expires_at: Option<u64>,
    /// The SHA-256 fingerprint of the node's peer TLS certificate, in hexadecimal; null if it has none.
    #[serde(default)]
    pub peer_certificate_sha256: Option<String>,
    /// The fingerprints of the CAs whose certificates the node accepts from its peers.
    #[serde(default)]
    pub peer_cas_sha256: Vec<String>,
    /// Unix time in ms at which the HTTP API's TLS certificate expires; null if it has none.
    pub api_certificate_expires_at: Option<u64>,
    /// The hash of the UI that the node serves.
    pub ui: String,
}

/// Whether a node can be stopped safely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StopVerdict {
    /// The cluster remains available without the node.
    MayStop,
    /// The cluster remains available without the node, but the node is the leader. Transfer leadership first.
    HandOnFirst,
    /// The cluster needs the node.
    MustStay,
    /// The node isn't responding.
    Stopped,
}

/// Whether a node can be stopped safely, and why. Assumes that only one node is stopped at a time.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopAdvice {
    /// Whether the node can be stopped now.
    pub verdict: StopVerdict,
    /// A human-readable reason for the verdict.
    pub reason: String,
}
