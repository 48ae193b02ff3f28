//! Samples of the stored types for dead letters.

use peat_gateway_state::Outcome;
use peat_gateway_state::command::RejectedEvent;
use peat_gateway_state::record::AuditAction as Action;
use peat_gateway_state::record::*;

use super::{Samples, sink};
use crate::support::make::{app, doc, hash, refused};

/// Adds the samples of dead letters and their commands.
pub(super) fn add(samples: &mut Samples) {
    let count = DeadLetterCount { letters: 3, bytes: 70_000 };
    samples.add(
        "letters",
        &Cursor { letters: Some(count), missed: Some((5, 300)), ..Cursor::default() },
    );
    samples.add("full", &count);
    samples.add("order", &Sink { order: Some(DeliveryOrder::Relaxed), ..sink() });
    samples.add_variants(&[DeliveryOrder::Strict, DeliveryOrder::Relaxed]);
    samples.add_variants(&[DeadLetterState::Rejected, DeadLetterState::Due]);
    let letter = DeadLetter {
        sequence: 300,
        app_id: app("alpha"),
        document: doc("notes:1"),
        event_id: hash("event"),
        state: DeadLetterState::Rejected,
        attempts: 2,
        answer: "400: no such unit".into(),
        set_aside_at: 1_700_000_000_000,
        refused_at: Some(1_700_000_000_001),
        bytes: 512,
        answer_headers: None,
    };
    samples.add("full", &letter);
    let header = ResponseHeader { name: "server".into(), value: Some("nginx".into()) };
    samples.add("full", &header);
    let answer_headers =
        Some(vec![header, ResponseHeader { name: "set-cookie".into(), value: None }]);
    samples.add("headers", &DeadLetter { answer_headers: answer_headers.clone(), ..letter });
    samples.add("headers", &RejectedEvent { answer_headers, ..refused(3, 1, "no") });
    samples.add_variants(&[Action::RedriveDeadLetters, Action::DiscardDeadLetters]);
    samples.add_variants(&[Outcome::DeadLetters(300)]);
}
