//! API types for what a sink lacks, for backfills, and for the consequences of a change to a sink.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// What a sink's destination lacks, and what is being done about it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SinkCoverage {
    /// The parts of the journal that the sink has passed without delivering them, oldest first.
    pub skips: Vec<SkipView>,
    /// The unfinished backfills, in the order in which they run.
    pub backfills: Vec<BackfillView>,
    /// What the destination has lost, if its repair waits for a decision.
    pub pending_repair: Option<String>,
    /// The newest discarded dead letter of up to 100 documents, unless a backfill has sent the document since.
    #[serde(default)]
    pub discards: Vec<SkipView>,
    /// What resolves the sink's current warnings: `backfill`, `repair` or `dismiss`. More may be added.
    #[serde(default)]
    pub remedies: Vec<String>,
}

/// A part of the journal that a destination lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SkipView {
    /// `started_later`, `filtered`, `seek`, `moved`, `reformatted`, `lost`, `discarded` or `unrecorded`.
    pub reason: String,
    /// The reason, as a phrase.
    pub description: String,
    /// The first sequence number.
    pub first: u64,
    /// The last sequence number.
    pub last: u64,
    /// Unix time in ms at which it was recorded.
    pub recorded_at: u64,
    /// Whether an operator chose or dismissed it, so that it causes no warning.
    pub accepted: bool,
}

/// A request to send a sink the documents that it lacks. Each field that is set narrows the selection.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BackfillBody {
    /// Only this formation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Only this collection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collection: Option<String>,
    /// Only the document with this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub document_id: Option<String>,
    /// Whether to include the documents that the sink already has.
    #[serde(default)]
    pub all: bool,
}

/// An unfinished backfill.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BackfillView {
    /// Identifies the backfill among those of its sink.
    pub backfill_id: u64,
    /// Only this formation.
    pub app_id: Option<String>,
    /// Only this collection.
    pub collection: Option<String>,
    /// Only the document with this key.
    pub document_id: Option<String>,
    /// The number of documents sent so far.
    pub sent: u64,
}

/// The decision about a pending repair.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RepairDecision {
    /// Whether to continue without the repair, and leave the destination as it is.
    #[serde(default)]
    pub decline: bool,
}

/// Whether a sink has a document's latest change and, if not, why.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeliveryExplanation {
    /// The document's formation.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// The sequence number of the document's latest event.
    pub sequence: u64,
    /// `delivered`, `pending`, `dead_lettered`, `excluded`, `missing`, `outdated` or `unknown`.
    pub state: String,
    /// Why the event was skipped: a skip's `reason`, `discarded`, `withheld`, `erased` or `differs`.
    pub reason: Option<String>,
    /// The answer, as a phrase.
    pub explanation: String,
    /// Whether a backfill would send the document.
    pub needs_backfill: bool,
}

/// The consequences of an update to a sink.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SinkUpdatePreview {
    /// One phrase for each way in which the update exposes data, drops events or resumes delivery.
    pub warnings: Vec<String>,
    /// Why the destination will lack documents until a backfill; null if it won't.
    pub backfill_reason: Option<String>,
}

/// The latest events that a sink has delivered, as far as the journal still has them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RecentEvents {
    /// Up to 50 events, newest first.
    pub events: Vec<RecentEvent>,
    /// Whether the search reached its limit before it had found 50, so that the journal may have earlier ones.
    pub truncated: bool,
}

/// An event of the journal that a sink has delivered.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RecentEvent {
    /// The event's position in the organization's journal.
    pub sequence: u64,
    /// The document's formation.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// `change`, `snapshot`, `tombstone` or `presence`.
    pub kind: String,
    /// Unix time in ms at which the gateway observed the event.
    pub timestamp_ms: u64,
    /// The event as it was sent, but never decrypted. Null if it is `reformatted`, if it exceeds 64 KiB, or if the
    /// journal lacks the whole document that the sink's settings need.
    #[schema(value_type = Option<Value>)]
    pub body: Option<Box<RawValue>>,
    /// Whether the sink's settings have changed since, so that the form in which the destination received the event
    /// is unknown.
    pub reformatted: bool,
}
