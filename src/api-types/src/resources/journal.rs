//! API types for journal events.

use peat_gateway_control::documents::versions::DocumentVersion;
use peat_gateway_control::journal::Event;
use peat_gateway_state::record::EventKind;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// What happened to a document.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventKindView {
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
            EventKind::Snapshot => Self::Snapshot,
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
#[derive(Serialize, ToSchema)]
pub(crate) struct EventView {
    /// The event ID, in hexadecimal. It is the same in every delivery of the event.
    pub(crate) event_id: String,
    /// Position in the organization's journal.
    pub(crate) sequence: u64,
    /// Position among the document's events.
    pub(crate) document_sequence: u64,
    /// The organization whose journal holds the event.
    pub(crate) org_id: String,
    /// The formation that the document belongs to.
    pub(crate) app_id: String,
    /// The document's key.
    pub(crate) document_id: String,
    /// What happened to the document.
    pub(crate) kind: EventKindView,
    /// The Automerge change hash, in hexadecimal.
    pub(crate) change_hash: String,
    /// The change's author: an Automerge actor in hexadecimal.
    pub(crate) actor_id: String,
    /// Unix time in ms at which the gateway observed the event.
    pub(crate) timestamp_ms: u64,
    /// The event's content. For a `change`: its operations in order, such as
    /// `{"action": "put", "path": ["speed"], "value": 3}`. For a `snapshot`: the whole document.
    /// For a `tombstone`: an empty list.
    #[schema(value_type = Value)]
    pub(crate) patches: Box<RawValue>,
    /// The device that sent the change to the gateway, as its author or as a relay: the node ID in its
    /// certificate, or otherwise its key. Absent if unknown, such as before cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    received_from: Option<String>,
    /// Whether the document is diverged after this event. Absent before cluster version 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    diverged: Option<bool>,
    /// The document's versions. Only on the `snapshot` that is written when they change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<DocumentVersion>>)]
    versions: Option<Box<RawValue>>,
}

impl From<Event> for EventView {
    fn from(event: Event) -> Self {
        let diverged = event.provenance.as_ref().map(|provenance| provenance.diverged);
        let (received_from, versions) = event
            .provenance
            .map(|provenance| (provenance.received_from, provenance.versions))
            .unwrap_or_default();
        Self {
            event_id: event.event_id,
            sequence: event.sequence,
            document_sequence: event.document_sequence,
            org_id: event.org_id,
            app_id: event.app_id,
            document_id: event.document_id,
            kind: event.kind.into(),
            change_hash: event.change_hash,
            actor_id: event.actor_id,
            timestamp_ms: event.timestamp_ms,
            received_from,
            diverged,
            versions: versions.and_then(|text| RawValue::from_string(text).ok()),
            patches: RawValue::from_string(event.patches_text)
                .expect("the text was validated as JSON when the event was read"),
        }
    }
}
