//! Dead letters: events that a sink's destination refused, and later events of the same document
//! that wait behind them.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::{AppId, DocumentKey, Hash32};

/// Most dead letters of one sink.
pub const LETTERS_MAX: u64 = 10_000;
/// Most bytes of the events of one sink's dead letters; a single larger event is still kept.
pub const LETTER_BYTES_MAX: u64 = 64 << 20;
/// Most bytes of a destination's answer that are kept.
pub const ANSWER_BYTES_MAX: usize = 1024;
/// Most headers of a destination's answer that are kept.
const ANSWER_HEADERS_MAX: usize = 24;
/// Most bytes of the kept headers' names and values together.
const ANSWER_HEADER_BYTES_MAX: usize = 1024;

/// An event that stands beside its sink's queue. The event itself is in a row of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeadLetter {
    /// The event's position in the organisation's journal.
    #[n(0)]
    pub sequence: u64,
    /// The formation in whose mesh the document lives.
    #[n(1)]
    pub app_id: AppId,
    /// The document that the event belongs to.
    #[n(2)]
    pub document: DocumentKey,
    /// The event's id, which a redrive keeps; see [`crate::record::event_id`].
    #[n(3)]
    pub event_id: Hash32,
    /// Whether the letter waits for an operator or is due for delivery.
    #[n(4)]
    pub state: LetterState,
    /// Delivery attempts so far; 0 where the event only waits behind another.
    #[n(5)]
    pub attempts: u32,
    /// What the destination answered last, at most [`ANSWER_BYTES_MAX`].
    #[n(6)]
    pub answer: String,
    /// Unix time in ms at which the event left the queue.
    #[n(7)]
    pub set_aside_at: u64,
    /// Unix time in ms at which the event was refused last.
    #[n(8)]
    pub refused_at: Option<u64>,
    /// Bytes of the event's row.
    #[n(9)]
    pub bytes: u64,
    /// The headers of the last answer, where the destination speaks HTTP. From cluster version 7 on.
    #[n(10)]
    pub answer_headers: Option<Vec<AnswerHeader>>,
}

/// A header of the HTTP response with which a destination refused an event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AnswerHeader {
    /// The header's name, in lower case.
    #[n(0)]
    pub name: String,
    /// `None` where the value is withheld because it may be a secret.
    #[n(1)]
    pub value: Option<String>,
}

impl AnswerHeader {
    /// Keeps the first headers that fit into a dead letter. A header that is too long is skipped.
    pub fn bounded(headers: Vec<Self>) -> Vec<Self> {
        let mut room = ANSWER_HEADER_BYTES_MAX;
        let fitting = headers.into_iter().filter(|header| {
            let bytes = header.name.len() + header.value.as_ref().map_or(0, String::len);
            let left = room.checked_sub(bytes);
            room = left.unwrap_or(room);
            left.is_some()
        });
        fitting.take(ANSWER_HEADERS_MAX).collect()
    }
}

/// What is to happen with a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LetterState {
    /// The destination refused the event, which stays until an operator redrives or discards it.
    #[n(0)]
    Refused,
    /// The letter is delivered as soon as no refused letter of its document is in front.
    #[n(1)]
    Due,
}

/// How many dead letters a sink has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct LetterCount {
    /// The number of letters, refused and due together.
    #[n(0)]
    pub letters: u64,
    /// Bytes of their events.
    #[n(1)]
    pub bytes: u64,
}

impl LetterCount {
    /// Whether there is room for one more of this size.
    pub fn has_room(self, bytes: u64) -> bool {
        self.letters == 0
            || (self.letters < LETTERS_MAX && self.bytes.saturating_add(bytes) <= LETTER_BYTES_MAX)
    }
}

/// Selects the dead letters of a sink that match every field that is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LetterChoice {
    /// Only letters with these sequences; empty for any.
    #[n(0)]
    pub sequences: Vec<u64>,
    /// Only letters of this formation.
    #[n(1)]
    pub app_id: Option<AppId>,
    /// Only letters of this document.
    #[n(2)]
    pub document: Option<DocumentKey>,
    /// A part of the destination's last answer, in any letter case.
    #[n(3)]
    pub answer: Option<String>,
    /// Only letters that left the queue at this Unix time in ms or later.
    #[n(4)]
    pub from: Option<u64>,
    /// Only letters that left the queue before this Unix time in ms.
    #[n(5)]
    pub until: Option<u64>,
}

impl LetterChoice {
    /// Whether a dead letter is meant.
    pub fn matches(&self, letter: &DeadLetter) -> bool {
        (self.sequences.is_empty() || self.sequences.contains(&letter.sequence))
            && self.app_id.as_ref().is_none_or(|app| *app == letter.app_id)
            && self.document.as_ref().is_none_or(|document| *document == letter.document)
            && self
                .answer
                .as_ref()
                .is_none_or(|part| letter.answer.to_lowercase().contains(&part.to_lowercase()))
            && self.from.is_none_or(|from| letter.set_aside_at >= from)
            && self.until.is_none_or(|until| letter.set_aside_at < until)
    }
}
