//! What a dangerous request would do.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One consequence of a request, as its dry run reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Effect {
    /// Identifies the consequence, such as `documents_expired`. More may be added.
    pub code: String,
    /// `removed`, `changed` or `kept`. Treat any other value as `changed`.
    #[schema(value_type = String)]
    pub impact: Impact,
    /// What is affected, for people to read.
    pub description: String,
    /// How many are affected; null for what isn't counted.
    pub count: Option<u64>,
}

/// What an [`Effect`] does to the things that it describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Impact {
    /// They are deleted, skipped or revoked.
    Removed,
    /// They stay, although one might expect them to go.
    Kept,
    /// They are affected in another way, or may be removed later.
    #[serde(other)]
    Changed,
}

impl Impact {
    /// Returns an effect on `count` things, unless there are none.
    pub fn on(self, count: u64, code: &str, description: impl Into<String>) -> Option<Effect> {
        (count > 0).then(|| Effect { count: Some(count), ..self.uncounted(code, description) })
    }

    /// Returns an effect without a count.
    pub fn uncounted(self, code: &str, description: impl Into<String>) -> Effect {
        Effect { code: code.to_owned(), impact: self, description: description.into(), count: None }
    }
}

/// What a deletion would remove.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DeletionPreview {
    /// The number of formations that would be deleted, each with its root of trust.
    pub formations: u64,
    /// The number of valid certificates that would be deleted.
    pub certificates: u64,
    /// The number of enrollment tokens that would be deleted.
    pub tokens: u64,
    /// The number of devices that are pending approval.
    pub waiting_devices: u64,
    /// The number of documents that would be removed, including documents marked as deleted.
    pub documents: u64,
    /// The number of sinks that would be deleted, each with its credentials.
    pub sinks: u64,
    /// The number of dead letters that would be deleted with their sinks.
    pub dead_letters: u64,
    /// The number of events that the slowest affected sink hasn't acknowledged.
    pub undelivered_events: u64,
    /// The devices that would be disconnected; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub connected_devices: Vec<AffectedDevice>,
    /// Everything that would be removed, and what would stay.
    #[serde(default)]
    pub effects: Vec<Effect>,
}

/// A device that an action would disconnect.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AffectedDevice {
    /// The formation's ID.
    pub app_id: String,
    /// The device's endpoint ID, which is its public key: 64 hexadecimal digits.
    pub endpoint_id: String,
    /// The node ID in the device's certificate; null without a certificate, or if the caller may not read certificates.
    pub node_id: Option<String>,
    /// The device's last known addresses.
    pub addresses: Vec<String>,
    /// False for a device that is offline, and would be rejected when it returns.
    pub connected: bool,
    /// Unix time in ms at which the device was last connected, to within a minute.
    pub last_seen: u64,
}
