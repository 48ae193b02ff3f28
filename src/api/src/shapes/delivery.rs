//! The JSON of a sink's cursor, attempts and seeks.

use peat_gateway_control::sinks::Seek;
use peat_gateway_control::sinks::status::Progress;
use peat_gateway_state::command::SeekTarget;
use peat_gateway_state::record::{Attempt, SinkStart};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A sink's position in its organisation's journal.
#[derive(Serialize, ToSchema)]
pub(crate) struct CursorView {
    /// Every event up to and including this sequence is acknowledged.
    pub(crate) acknowledged: u64,
    /// Ranges of sequences above `acknowledged` that are acknowledged too; both ends included.
    pub(crate) ahead: Vec<(u64, u64)>,
    /// Sequence of the newest event in the journal.
    pub(crate) head: u64,
    /// The number of events up to `head` that aren't acknowledged.
    pub(crate) lag: u64,
    /// The epoch of the leader that last wrote the cursor.
    pub(crate) epoch: u64,
    /// Unix time in ms at which the cursor was last written.
    pub(crate) updated_at: u64,
    /// The number of dead letters: events that the sink refused, and events that wait behind them.
    pub(crate) dead_letters: u64,
    /// The first and last sequence of the events that the journal dropped during the sink's last
    /// stop; null if there were none. The sink got the current documents instead.
    pub(crate) missed: Option<(u64, u64)>,
}

/// One attempt to deliver one or more events.
#[derive(Serialize, ToSchema)]
pub(crate) struct AttemptView {
    /// Unix time in ms at which the attempt ended.
    pub(crate) ended_at: u64,
    /// How long the attempt took, in ms.
    pub(crate) duration_ms: u64,
    /// Sequence of the first event; 0 for a test.
    pub(crate) sequence: u64,
    /// How many events were sent.
    pub(crate) events: u64,
    /// The total size of the sent events, in bytes.
    pub(crate) bytes: u64,
    /// A summary of the request to the destination, without credentials.
    pub(crate) request: String,
    /// Whether the destination took the events.
    pub(crate) delivered: bool,
    /// The HTTP status of the destination's answer; null without an HTTP answer.
    pub(crate) status: Option<u16>,
    /// The answer or the failure in words, without credentials.
    pub(crate) answer: String,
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
        } = attempt;
        Self {
            ended_at: at,
            duration_ms,
            sequence,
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
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeekBody {
    /// The position from which delivery continues: `"beginning"`, `"end"`, `"snapshot"`,
    /// `{"sequence": n}` or `{"time_ms": n}`.
    pub(crate) to: SeekPosition,
}

/// A place in the journal.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SeekPosition {
    /// The oldest event that the journal holds.
    Beginning,
    /// The next event to come.
    End,
    /// The current state of each document, followed by new changes.
    Snapshot,
    /// The event of this sequence.
    Sequence(u64),
    /// The journal's first event that was observed at this Unix time in ms or later.
    TimeMs(u64),
}

impl From<Progress> for CursorView {
    fn from(Progress { cursor, head, lag }: Progress) -> Self {
        Self {
            acknowledged: cursor.acknowledged,
            ahead: cursor.ahead,
            head,
            lag,
            epoch: cursor.epoch.0,
            updated_at: cursor.updated_at,
            dead_letters: cursor.letters.map_or(0, |count| count.letters),
            missed: cursor.missed,
        }
    }
}

impl From<SeekPosition> for Seek {
    fn from(to: SeekPosition) -> Self {
        match to {
            SeekPosition::Beginning => Seek::To(SeekTarget::Start(SinkStart::Earliest)),
            SeekPosition::End => Seek::To(SeekTarget::Start(SinkStart::Now)),
            SeekPosition::Snapshot => Seek::To(SeekTarget::Start(SinkStart::Snapshot)),
            SeekPosition::Sequence(sequence) => Seek::To(SeekTarget::Sequence(sequence)),
            SeekPosition::TimeMs(time_ms) => Seek::Time(time_ms),
        }
    }
}
