//! API types for a sink's cursor, delivery attempts and seeks.

use peat_gateway_state::record::Attempt;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A sink's position in its organization's journal.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CursorView {
    /// Every event up to and including this sequence is acknowledged.
    pub acknowledged: u64,
    /// Inclusive ranges `[first, last]` of sequence numbers above `acknowledged` that are also acknowledged.
    // utoipa describes a tuple with `"items": false`, which client generators reject.
    #[schema(value_type = Vec<Vec<u64>>)]
    pub ahead: Vec<(u64, u64)>,
    /// The sequence number of the newest event in the journal.
    pub head: u64,
    /// The number of events up to `head` that aren't acknowledged.
    pub lag: u64,
    /// The epoch of the leader that last wrote the cursor.
    pub epoch: u64,
    /// Unix time in ms at which the cursor was last written.
    pub updated_at: u64,
    /// The number of dead letters: events that the sink rejected, and events that are blocked by them.
    pub dead_letters: u64,
    /// The first and last sequence numbers of the latest events that the sink skipped, because the journal had
    /// dropped them or lacked their documents; null if there were none. The sink received the current documents
    /// instead.
    #[schema(value_type = Option<Vec<u64>>, min_items = 2, max_items = 2)]
    pub missed: Option<(u64, u64)>,
}

/// One attempt to deliver one or more events.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AttemptView {
    /// Unix time in ms at which the attempt finished.
    pub ended_at: u64,
    /// How long the attempt took, in ms.
    pub duration_ms: u64,
    /// The sequence number of the first event; 0 for a test.
    pub sequence: u64,
    /// The ID of the first event; null for an attempt from before cluster version 8.
    pub event_id: Option<String>,
    /// The formation of the first event; null for an attempt from before cluster version 8.
    pub app_id: Option<String>,
    /// The document of the first event; null for an attempt from before cluster version 8.
    pub document_id: Option<String>,
    /// The number of events sent.
    pub events: u64,
    /// The total size of the sent events, in bytes.
    pub bytes: u64,
    /// A summary of the request to the destination, without credentials.
    pub request: String,
    /// Whether the destination accepted the events.
    pub delivered: bool,
    /// The HTTP status of the destination's response; null if there was no HTTP response.
    pub status: Option<u16>,
    /// A description of the response or the error, without credentials.
    pub answer: String,
}

impl From<Attempt> for AttemptView {
    fn from(attempt: Attempt) -> Self {
        let Attempt {
            at,
            duration_ms,
            sequence,
            events,
            bytes,
            request,
            delivered,
            status,
            answer,
            event_id,
            document,
        } = attempt;
        let (app, document) = document.unzip();
        Self {
            ended_at: at,
            duration_ms,
            sequence,
            event_id: event_id.map(|id| id.to_string()),
            app_id: app.map(|app| app.to_string()),
            document_id: document.map(|key| key.as_str().to_owned()),
            events,
            bytes,
            request,
            delivered,
            status,
            answer,
        }
    }
}

/// A request to move a sink's cursor.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SeekBody {
    /// The position from which delivery continues: `"beginning"`, `"end"`, `"snapshot"`,
    /// `{"sequence": n}` or `{"time_ms": n}`.
    pub to: SeekPosition,
}

/// A position in the journal.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SeekPosition {
    /// The oldest event in the journal.
    Beginning,
    /// The next new event.
    End,
    /// The current state of each document, followed by new changes.
    Snapshot,
    /// The event with this sequence number.
    Sequence(u64),
    /// The first event in the journal that was observed at or after this Unix time in ms.
    TimeMs(u64),
}
