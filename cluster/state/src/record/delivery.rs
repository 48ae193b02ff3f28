//! Sink delivery status. The leader replicates these records so that every node can serve them.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::{AppId, DocumentKey, Hash32};

/// Number of delivery attempts retained per sink; older ones are dropped.
pub const ATTEMPTS_KEPT: usize = 100;
/// Number of repairs retained per sink; older ones remain only in the audit log.
pub const REPAIRS_KEPT: usize = 10;

/// Why and when a sink was halted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Halt {
    /// What stopped the sink.
    #[n(0)]
    pub cause: HaltCause,
    /// Unix time in ms.
    #[n(1)]
    pub since: u64,
}

/// What stopped a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
pub enum HaltCause {
    /// An operator paused the sink.
    #[n(0)]
    Paused,
    /// The sink's undelivered events were about to fill the organization's journal.
    #[n(1)]
    Behind,
    /// The sink has reached its dead-letter limit.
    #[n(2)]
    LettersFull,
    /// The destination reported that it is permanently gone.
    #[n(3)]
    Gone,
    /// The destination has not accepted any events for days.
    #[n(4)]
    Failing,
}

impl HaltCause {
    /// Returns the name of the cause in the audit log.
    pub const fn word(self) -> &'static str {
        match self {
            HaltCause::Paused => "paused",
            HaltCause::Behind => "behind",
            HaltCause::LettersFull => "dead_letters_full",
            HaltCause::Gone => "gone",
            HaltCause::Failing => "failing",
        }
    }
}

/// An ongoing delivery failure.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct DeliveryFailure {
    /// Unix time in ms of the first failure after the last success.
    #[n(0)]
    pub since: u64,
    /// The HTTP status of the last response, if any.
    #[n(1)]
    pub status: Option<u16>,
    /// A description of the last failure, without credentials.
    #[n(2)]
    pub reason: String,
    /// Unix time in ms of the next attempt.
    #[n(3)]
    pub next_try_at: u64,
}

/// One attempt to deliver one or more events.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Attempt {
    /// Unix time in ms at which the attempt ended.
    #[n(0)]
    pub at: u64,
    /// How long the destination took, in ms.
    #[n(1)]
    pub duration_ms: u64,
    /// Sequence of the first event.
    #[n(2)]
    pub sequence: u64,
    /// How many events were sent.
    #[n(3)]
    pub events: u64,
    /// Total size of these events, in bytes.
    #[n(4)]
    pub bytes: u64,
    /// A description of the request, without credentials.
    #[n(5)]
    pub request: String,
    /// Whether the destination accepted the events.
    #[n(6)]
    pub delivered: bool,
    /// The HTTP status of the response, if any.
    #[n(7)]
    pub status: Option<u16>,
    /// A description of the response or failure, without credentials.
    #[n(8)]
    pub answer: String,
    /// The ID of the first event. Since version 8.
    #[n(9)]
    pub event_id: Option<Hash32>,
    /// The formation and the document of the first event. Since version 8.
    #[n(10)]
    pub document: Option<(AppId, DocumentKey)>,
}

/// A sink's recent delivery attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SinkHistory {
    /// At most [`ATTEMPTS_KEPT`], oldest first.
    #[n(0)]
    pub attempts: Vec<Attempt>,
    /// When the sink last recovered from a halt or a failure, in Unix ms.
    #[n(1)]
    pub recovered_at: Option<u64>,
    /// At most [`REPAIRS_KEPT`], oldest first. Since version 8.
    #[n(2)]
    pub repairs: Option<Vec<Repair>>,
    /// Problems with the destination that don't stop delivery; `None` instead of an empty list. Since version 8.
    #[n(3)]
    pub warnings: Option<Vec<String>>,
}

/// The record of a sink being rewound because its destination lost data or held another gateway's.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Repair {
    /// Unix time in ms at which the repair started.
    #[n(0)]
    pub at: u64,
    /// What was wrong with the destination.
    #[n(1)]
    pub reason: String,
    /// The sequence after which delivery resumed.
    #[n(2)]
    pub after: u64,
    /// The sequence that the sink had acknowledged.
    #[n(3)]
    pub through: u64,
    /// Whether the destination received document snapshots instead of the journal's events.
    #[n(4)]
    pub by_snapshot: bool,
}
