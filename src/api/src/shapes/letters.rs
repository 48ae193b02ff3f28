//! The JSON of dead letters.

use peat_gateway_control::Error;
use peat_gateway_control::sinks::letters::OpenedLetter;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{AnswerHeader, DeadLetter, LetterChoice, LetterState};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::journal::EventView;

/// Whether a dead letter waits for an operator or is due for delivery.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum StateView {
    /// The sink refused the event, which stays until an operator redrives or discards it.
    Refused,
    /// The letter is delivered as soon as its document has no earlier refused letter.
    Due,
}

/// An event that was taken out of its sink's queue: a refused event, or a later event of the same
/// document.
#[derive(Serialize, ToSchema)]
pub(crate) struct LetterView {
    /// The event's position in the organisation's journal, which also identifies the letter.
    pub(crate) sequence: u64,
    /// The event's identity, hexadecimal.
    pub(crate) event_id: String,
    /// The formation in whose mesh the document lives.
    pub(crate) app_id: String,
    /// The document's key.
    pub(crate) document_id: String,
    /// Whether the letter waits for an operator or is due for delivery.
    pub(crate) state: StateView,
    /// Delivery attempts so far; 0 where the event only waits behind another.
    pub(crate) attempts: u32,
    /// The destination's last answer to this event.
    pub(crate) answer: String,
    /// Unix time in ms at which the event left the queue.
    pub(crate) set_aside_at: u64,
    /// Unix time in ms at which the event was last refused; null if it never was.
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
    /// The headers of a webhook's last answer: at most 24, and 1 KiB together.
    pub(crate) answer_headers: Vec<AnswerHeaderView>,
}

/// A header of the response with which a webhook refused an event.
#[derive(Serialize, ToSchema)]
pub(crate) struct AnswerHeaderView {
    /// The header's name, in lower case.
    pub(crate) name: String,
    /// The header's value; null if it wasn't kept because it may be a secret, such as a cookie.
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

/// Selects the dead letters that match every field that is given.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Choice {
    /// Only letters with these sequences.
    pub(crate) sequences: Vec<u64>,
    /// Only letters of this formation.
    pub(crate) app_id: Option<String>,
    /// Only letters of the document with this key.
    pub(crate) document_id: Option<String>,
    /// Only letters whose last answer from the sink contains this text, in any letter case.
    pub(crate) answer: Option<String>,
    /// Only letters that left the queue at this Unix time in ms or later.
    pub(crate) from: Option<u64>,
    /// Only letters that left the queue before this Unix time in ms.
    pub(crate) until: Option<u64>,
    /// Selects all letters; needed where nothing else is given.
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
                "say which dead letters are meant, or {\"all\": true}, not both",
            ));
        }
        Ok(choice)
    }
}

/// Which dead letters to deliver again.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedriveBody {
    /// Selects the letters that match all given criteria; `{"all": true}` selects every letter.
    pub(crate) which: Choice,
    /// Only counts the selected letters, and changes nothing.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// Which dead letters to give up.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DiscardBody {
    /// Selects the letters that match all given criteria; `{"all": true}` selects every letter.
    pub(crate) which: Choice,
    /// The reason for discarding, for the audit log.
    pub(crate) reason: String,
    /// Only counts the selected letters, and changes nothing.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// How many dead letters a redrive or a discard selected.
#[derive(Serialize, ToSchema)]
pub(crate) struct CountView {
    /// The number of letters that the selection matched.
    pub(crate) letters: u64,
}
