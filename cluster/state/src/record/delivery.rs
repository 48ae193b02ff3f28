//! How delivery to a sink goes. The leader reports these records, so that every node can show them.

use minicbor::{Decode, Encode};
use serde::Serialize;

/// How many of a sink's attempts are kept; older ones are forgotten.
pub const ATTEMPTS_KEPT: usize = 100;

/// Why and since when a sink isn't enabled.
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
    /// The events that the sink hadn't taken were about to fill the organisation's journal.
    #[n(1)]
    Behind,
    /// The sink has no room for another dead letter.
    #[n(2)]
    LettersFull,
    /// The destination said that it is gone for good.
    #[n(3)]
    Gone,
    /// The destination took nothing for days.
    #[n(4)]
    Failing,
}

impl HaltCause {
    /// Returns the cause as the audit log names it.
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

/// Why a destination takes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Trouble {
    /// Unix time in ms of the first failure after the last success.
    #[n(0)]
    pub since: u64,
    /// The HTTP status of the last answer, where there was one.
    #[n(1)]
    pub status: Option<u16>,
    /// The last failure in words, without credentials.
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
    /// Bytes of these events.
    #[n(4)]
    pub bytes: u64,
    /// What was asked of the destination, without credentials.
    #[n(5)]
    pub request: String,
    /// Whether the destination took the events.
    #[n(6)]
    pub delivered: bool,
    /// The HTTP status of the answer, where there was one.
    #[n(7)]
    pub status: Option<u16>,
    /// The answer or the failure in words, without credentials.
    #[n(8)]
    pub answer: String,
}

/// What a sink tried last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SinkHistory {
    /// At most [`ATTEMPTS_KEPT`], the oldest first.
    #[n(0)]
    pub attempts: Vec<Attempt>,
    /// Unix time in ms at which the sink last went on after a halt or a failure.
    #[n(1)]
    pub recovered_at: Option<u64>,
}
