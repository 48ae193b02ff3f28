//! API types for dead letters.

use peat_gateway_state::record::{DeadLetter, DeadLetterState};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;
use crate::EventView;

/// Whether a dead letter is waiting for an operator or is due for delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum StateView {
    /// The sink rejected the event. It is retained until an operator redrives or discards it.
    Refused,
    /// The dead letter is delivered as soon as its document has no earlier rejected dead letter.
    Due,
}

/// A dead letter: an event that was removed from its sink's queue, either because the sink rejected it
/// or because it follows a rejected event of the same document.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LetterView {
    /// The event's position in the organization's journal, which also identifies the dead letter.
    pub sequence: u64,
    /// The event ID, in hexadecimal.
    pub event_id: String,
    /// The formation that the document belongs to.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// Whether the dead letter is waiting for an operator or is due for delivery.
    pub state: StateView,
    /// The number of delivery attempts so far; 0 if the event is only blocked by an earlier one.
    pub attempts: u32,
    /// The destination's last response to this event.
    pub answer: String,
    /// Unix time in ms at which the event was dead-lettered.
    pub set_aside_at: u64,
    /// Unix time in ms at which the event was last rejected; null if it was never rejected.
    pub refused_at: Option<u64>,
}

impl From<DeadLetter> for LetterView {
    fn from(letter: DeadLetter) -> Self {
        Self {
            sequence: letter.sequence,
            event_id: letter.event_id.to_string(),
            app_id: letter.app_id.as_str().to_owned(),
            document_id: letter.document.as_str().to_owned(),
            state: match letter.state {
                DeadLetterState::Rejected => StateView::Refused,
                DeadLetterState::Due => StateView::Due,
            },
            attempts: letter.attempts,
            answer: letter.answer,
            set_aside_at: letter.set_aside_at,
            refused_at: letter.refused_at,
        }
    }
}

/// A dead letter with its event.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct OpenedLetterView {
    #[serde(flatten)]
    pub letter: LetterView,
    /// The event that wasn't delivered.
    pub event: EventView,
    /// The headers of a webhook's last response: at most 24, and 1 KiB in total.
    pub answer_headers: Vec<AnswerHeaderView>,
}

/// A header of the response with which a webhook rejected an event.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AnswerHeaderView {
    /// The header's name, in lowercase.
    pub name: String,
    /// The header value; null if it was not stored because it may be a secret, such as a cookie.
    pub value: Option<String>,
}

/// Selects the dead letters that match all specified fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Choice {
    /// Only dead letters with these sequence numbers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sequences: Vec<u64>,
    /// Only dead letters of this formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Only dead letters of the document with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub document_id: Option<String>,
    /// Only dead letters whose last response from the sink contains this text (case-insensitive).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Only events that were dead-lettered at or after this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Only events that were dead-lettered before this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// Selects all dead letters; required if no other field is set.
    #[serde(skip_serializing_if = "is_default")]
    pub all: bool,
}

/// A request to redeliver dead letters.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedriveBody {
    /// Selects the dead letters that match all specified criteria; `{"all": true}` selects all of them.
    pub which: Choice,
    /// Counts the selected dead letters without changing anything.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dry_run: bool,
}

/// A request to discard dead letters.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DiscardBody {
    /// Selects the dead letters that match all specified criteria; `{"all": true}` selects all of them.
    pub which: Choice,
    /// The reason for discarding, for the audit log.
    pub reason: String,
    /// Counts the selected dead letters without changing anything.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dry_run: bool,
}

/// The number of dead letters selected by a redrive or a discard.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CountView {
    /// The number of dead letters that matched.
    pub letters: u64,
}
