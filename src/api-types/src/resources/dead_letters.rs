//! API types for dead letters.

use peat_gateway_control::Error;
use peat_gateway_control::sinks::letters::OpenedLetter;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{AnswerHeader, DeadLetter, LetterChoice, LetterState};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::journal::EventView;

/// Whether a dead letter is waiting for an operator or is due for delivery.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum StateView {
    /// The sink rejected the event. It is retained until an operator redrives or discards it.
    Refused,
    /// The dead letter is delivered as soon as its document has no earlier rejected dead letter.
    Due,
}

/// A dead letter: an event that was removed from its sink's queue, either because the sink rejected it
/// or because it follows a rejected event of the same document.
#[derive(Serialize, ToSchema)]
pub(crate) struct LetterView {
    /// The event's position in the organization's journal, which also identifies the dead letter.
    pub(crate) sequence: u64,
    /// The event ID, in hexadecimal.
    pub(crate) event_id: String,
    /// The formation that the document belongs to.
    pub(crate) app_id: String,
    /// The document's key.
    pub(crate) document_id: String,
    /// Whether the dead letter is waiting for an operator or is due for delivery.
    pub(crate) state: StateView,
    /// The number of delivery attempts so far; 0 if the event is only blocked by an earlier one.
    pub(crate) attempts: u32,
    /// The destination's last response to this event.
    pub(crate) answer: String,
    /// Unix time in ms at which the event was dead-lettered.
    pub(crate) set_aside_at: u64,
    /// Unix time in ms at which the event was last rejected; null if it was never rejected.
    pub(crate) refused_at: Option<u64>,
}

impl From<DeadLetter> for LetterView {
    fn from(letter: DeadLetter) -> Self {
        Self {
            sequence: letter.sequence,
            event_id: letter.event_id.to_string(),
            app_id: letter.app_id.as_str().to_owned(),
            document_id: letter.document.as_str().to_owned(),
            state: match letter.state {
                LetterState::Refused => StateView::Refused,
                LetterState::Due => StateView::Due,
            },
            attempts: letter.attempts,
            answer: letter.answer,
            set_aside_at: letter.set_aside_at,
            refused_at: letter.refused_at,
        }
    }
}

/// A dead letter with its event.
#[derive(Serialize, ToSchema)]
pub(crate) struct OpenedLetterView {
    #[serde(flatten)]
    pub(crate) letter: LetterView,
    /// The event that wasn't delivered.
    pub(crate) event: EventView,
    /// The headers of a webhook's last response: at most 24, and 1 KiB in total.
    pub(crate) answer_headers: Vec<AnswerHeaderView>,
}

/// A header of the response with which a webhook rejected an event.
#[derive(Serialize, ToSchema)]
pub(crate) struct AnswerHeaderView {
    /// The header's name, in lowercase.
    pub(crate) name: String,
    /// The header value; null if it was not stored because it may be a secret, such as a cookie.
    pub(crate) value: Option<String>,
}

impl From<OpenedLetter> for OpenedLetterView {
    fn from(OpenedLetter { mut letter, event }: OpenedLetter) -> Self {
        let headers = letter.answer_headers.take().into_iter().flatten();
        let answer_headers =
            headers.map(|AnswerHeader { name, value }| AnswerHeaderView { name, value }).collect();
        Self { letter: letter.into(), event: event.into(), answer_headers }
    }
}

/// Selects the dead letters that match all specified fields.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Choice {
    /// Only dead letters with these sequence numbers.
    pub(crate) sequences: Vec<u64>,
    /// Only dead letters of this formation.
    pub(crate) app_id: Option<String>,
    /// Only dead letters of the document with this key.
    pub(crate) document_id: Option<String>,
    /// Only dead letters whose last response from the sink contains this text (case-insensitive).
    pub(crate) answer: Option<String>,
    /// Only events that were dead-lettered at or after this Unix time in ms.
    pub(crate) from: Option<u64>,
    /// Only events that were dead-lettered before this Unix time in ms.
    pub(crate) until: Option<u64>,
    /// Selects all dead letters; required if no other field is set.
    pub(crate) all: bool,
}

impl Choice {
    pub(crate) fn parse(self) -> Result<LetterChoice, Error> {
        let choice = LetterChoice {
            sequences: self.sequences,
            app_id: self.app_id.map(AppId::from_trusted),
            document: self.document_id.map(DocumentKey::from_trusted),
            answer: self.answer,
            from: self.from,
            until: self.until,
        };
        if (choice == LetterChoice::default()) != self.all {
            return Err(Error::field(
                "invalid_choice",
                "/which",
                "specify either criteria for the dead letters or {\"all\": true}, not both",
            ));
        }
        Ok(choice)
    }
}

/// A request to redeliver dead letters.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedriveBody {
    /// Selects the dead letters that match all specified criteria; `{"all": true}` selects all of them.
    pub(crate) which: Choice,
    /// Counts the selected dead letters without changing anything.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// A request to discard dead letters.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DiscardBody {
    /// Selects the dead letters that match all specified criteria; `{"all": true}` selects all of them.
    pub(crate) which: Choice,
    /// The reason for discarding, for the audit log.
    pub(crate) reason: String,
    /// Counts the selected dead letters without changing anything.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// The number of dead letters selected by a redrive or a discard.
#[derive(Serialize, ToSchema)]
pub(crate) struct CountView {
    /// The number of dead letters that matched.
    pub(crate) letters: u64,
}
