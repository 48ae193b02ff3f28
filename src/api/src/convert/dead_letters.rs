//! Conversions for dead letters.

use peat_gateway_api_types::{AnswerHeaderView, Choice, EventView, OpenedLetterView};
use peat_gateway_control::Error;
use peat_gateway_control::sinks::dead_letters::DeadLetterWithEvent;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{DeadLetterSelector, ResponseHeader};

use super::journal::event_view;

/// Describes a dead letter with its event and the headers of the last response.
pub(crate) fn dead_letter_with_event(
    DeadLetterWithEvent { letter: mut dead_letter, event }: DeadLetterWithEvent,
) -> OpenedLetterView {
    let headers = dead_letter.answer_headers.take().into_iter().flatten();
    let answer_headers =
        headers.map(|ResponseHeader { name, value }| AnswerHeaderView { name, value }).collect();
    OpenedLetterView {
        letter: dead_letter.into(),
        event: EventView { event_type: None, ..event_view(event) },
        answer_headers,
    }
}

/// Validates a selection, so that an empty one never selects all dead letters by accident.
pub(crate) fn selection(which: Choice) -> Result<DeadLetterSelector, Error> {
    let choice = DeadLetterSelector {
        sequences: which.sequences,
        app_id: which.app_id.map(AppId::from_trusted),
        document: which.document_id.map(DocumentKey::from_trusted),
        answer: which.answer,
        from: which.from,
        until: which.until,
    };
    if (choice == DeadLetterSelector::default()) != which.all {
        return Err(Error::field(
            "invalid_choice",
            "/which",
            "specify either criteria for the dead letters or {\"all\": true}, not both",
        ));
    }
    Ok(choice)
}
