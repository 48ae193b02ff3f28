//! Dead letters: events that a sink's destination rejected, and later events of the same document that are
//! blocked by them.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::{AppId, DocumentKey, Hash32};

/// Maximum number of dead letters per sink.
pub const DEAD_LETTERS_MAX: u64 = 10_000;
/// Maximum total size in bytes of a sink's dead-lettered events. A single larger event is still kept.
pub const DEAD_LETTER_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of bytes retained from a destination's response.
pub const RESPONSE_BYTES_MAX: usize = 1024;
/// Maximum number of headers retained from a destination's response.
const RESPONSE_HEADERS_MAX: usize = 24;
/// Maximum combined size in bytes of the retained header names and values.
const RESPONSE_HEADER_BYTES_MAX: usize = 1024;

/// Metadata of an event that was moved out of its sink's queue. The event is stored in a separate row.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeadLetter {
    /// The event's position in the organization's journal.
    #[n(0)]
    pub sequence: u64,
    /// The formation that contains the document.
    #[n(1)]
    pub app_id: AppId,
    /// The document that the event belongs to.
    #[n(2)]
    pub document: DocumentKey,
    /// The event's ID, which a redrive keeps; see [`crate::record::event_id`].
    #[n(3)]
    pub event_id: Hash32,
    /// Whether the dead letter awaits an operator or is due for delivery.
    #[n(4)]
    pub state: DeadLetterState,
    /// Delivery attempts so far; 0 if the event is only blocked by another.
    #[n(5)]
    pub attempts: u32,
    /// The destination's last response, at most [`RESPONSE_BYTES_MAX`].
    #[n(6)]
    pub answer: String,
    /// When the event was dead-lettered, in Unix ms.
    #[n(7)]
    pub set_aside_at: u64,
    /// When the event was last rejected, in Unix ms.
    #[n(8)]
    pub refused_at: Option<u64>,
    /// Bytes of the event's row.
    #[n(9)]
    pub bytes: u64,
    /// The headers of the last response, for HTTP destinations. Since cluster version 7.
    #[n(10)]
    pub answer_headers: Option<Vec<ResponseHeader>>,
}

/// A header of the HTTP response with which a destination rejected an event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ResponseHeader {
    /// The header's name, in lower case.
    #[n(0)]
    pub name: String,
    /// `None` if the value is withheld because it may be a secret.
    #[n(1)]
    pub value: Option<String>,
}

impl ResponseHeader {
    /// Keeps the first headers that fit into a dead letter. A header that is too long is skipped.
    pub fn bounded(headers: Vec<Self>) -> Vec<Self> {
        let mut room = RESPONSE_HEADER_BYTES_MAX;
        let fitting = headers.into_iter().filter(|header| {
            let bytes = header.name.len() + header.value.as_ref().map_or(0, String::len);
            let left = room.checked_sub(bytes);
            room = left.unwrap_or(room);
            left.is_some()
        });
        fitting.take(RESPONSE_HEADERS_MAX).collect()
    }
}

/// The delivery state of a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DeadLetterState {
    /// The destination rejected the event, which stays until an operator redrives or discards it.
    #[n(0)]
    Rejected,
    /// The dead letter is delivered as soon as no earlier rejected event of its document blocks it.
    #[n(1)]
    Due,
}

/// How many dead letters a sink has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct DeadLetterCount {
    /// The number of dead letters, both rejected and due.
    #[n(0)]
    pub letters: u64,
    /// Bytes of their events.
    #[n(1)]
    pub bytes: u64,
}

impl DeadLetterCount {
    /// Whether another dead letter of this size fits within the limits.
    pub fn has_room(self, bytes: u64) -> bool {
        self.letters == 0
            || (self.letters < DEAD_LETTERS_MAX
                && self.bytes.saturating_add(bytes) <= DEAD_LETTER_BYTES_MAX)
    }
}

/// Selects the dead letters of a sink that match every field that is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeadLetterSelector {
    /// Only dead letters with these sequences; empty matches all.
    #[n(0)]
    pub sequences: Vec<u64>,
    /// Only dead letters of this formation.
    #[n(1)]
    pub app_id: Option<AppId>,
    /// Only dead letters of this document.
    #[n(2)]
    pub document: Option<DocumentKey>,
    /// A case-insensitive substring of the destination's last response.
    #[n(3)]
    pub answer: Option<String>,
    /// Only events dead-lettered at or after this time, in Unix ms.
    #[n(4)]
    pub from: Option<u64>,
    /// Only events dead-lettered before this time, in Unix ms.
    #[n(5)]
    pub until: Option<u64>,
}

impl DeadLetterSelector {
    /// Whether a dead letter matches the selection.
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
