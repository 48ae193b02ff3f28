//! API types for journal events.

use peat_gateway_state::record::EventKind;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::DocumentVersion;

/// What happened to a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventKindView {
    /// A single Automerge change was added.
    Change,
    /// The whole document was rewritten.
    Snapshot,
    /// The document was deleted.
    Tombstone,
}

impl From<EventKind> for EventKindView {
    fn from(kind: EventKind) -> Self {
        match kind {
            EventKind::Change => Self::Change,
            // Clients know three kinds, so `event_type` tells presence apart.
            EventKind::Snapshot | EventKind::Presence => Self::Snapshot,
            EventKind::Tombstone => Self::Tombstone,
        }
    }
}

impl From<EventKindView> for EventKind {
    fn from(kind: EventKindView) -> Self {
        match kind {
            EventKindView::Change => Self::Change,
            EventKindView::Snapshot => Self::Snapshot,
            EventKindView::Tombstone => Self::Tombstone,
        }
    }
}

/// An event: a single change to a document.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EventView {
    /// The event ID, in hexadecimal. It is the same in every delivery of the event.
    pub event_id: String,
    /// Position in the organization's journal.
    pub sequence: u64,
    /// Position among the document's events.
    pub document_sequence: u64,
    /// The organization whose journal holds the event.
    pub org_id: String,
    /// The formation that the document belongs to.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// What happened to the document.
    pub kind: EventKindView,
    /// The Automerge change hash, in hexadecimal.
    pub change_hash: String,
    /// The change's author: an Automerge actor in hexadecimal.
    pub actor_id: String,
    /// Unix time in ms at which the gateway observed the event.
    pub timestamp_ms: u64,
    /// Unix time in ms at which the device wrote this version. Absent for a deletion, or if the collection had no time field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_time_ms: Option<u64>,
    /// Present if `device_time_ms` is the gateway's time, because the device's is `missing`, `implausible` or `ahead`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_time_fallback: Option<String>,
    /// The event's content. For a `change`: its operations in order, such as
    /// `{"action": "put", "path": ["speed"], "value": 3}`. For a `snapshot`: the whole document.
    /// For a `tombstone`: an empty list.
    #[schema(value_type = Value)]
    pub patches: Box<RawValue>,
    /// The device that sent the change to the gateway, as its author or as a relay: the node ID in its
    /// certificate, or otherwise its key. Absent if unknown, such as before cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received_from: Option<String>,
    /// Whether the document is diverged after this event. Absent before cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged: Option<bool>,
    /// The document's versions. Only on the `snapshot` that is written when they change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<DocumentVersion>>)]
    pub versions: Option<Box<RawValue>>,
    /// `presence` for an event about a device, whose `kind` is `snapshot`. Absent for the events of documents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub event_type: Option<String>,
}
