//! Event payloads for sinks with the payload `state`, whose destinations can be rolled back.

use serde::{Deserialize, Serialize};

/// What an event with the payload `state` adds to a [`super::Delivery`], whose `content` is then its `after`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Images {
    /// `create`, `update`, `delete` or `snapshot`.
    pub op: String,
    /// Hash of the event's `before`; `None` if that is null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// Whether the event was read from a table's columns, so that its bytes are comparable only with other rows.
    #[serde(default)]
    pub is_row: bool,
}

/// A repair, as a sink's status reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairSeen {
    /// The sink that was repaired.
    pub sink: String,
    /// What the gateway found wrong with the destination.
    pub reason: String,
    /// The sequence number after which delivery resumed.
    pub after: u64,
    /// The sequence number that the sink had acknowledged.
    pub through: u64,
    /// Whether the destination received snapshots instead of the journal's events.
    pub by_snapshot: bool,
    /// The highest log index at which the status didn't list the repair.
    pub absent_at: u64,
    /// The lowest log index at which the status listed the repair.
    pub present_at: u64,
}

/// A document in the API, after all writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentSeen {
    /// The document's key.
    pub document: String,
    /// The per-document sequence number of its newest event.
    pub document_sequence: u64,
    /// Hash of its content; `None` if it is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
}

/// The documents of a consumer that keeps only the last value per key, after all writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableSeen {
    /// The sink whose destination was read.
    pub sink: String,
    /// Each document's key, and the hash of its content.
    pub documents: Vec<(String, String)>,
}
