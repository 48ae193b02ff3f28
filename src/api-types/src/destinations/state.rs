//! The state of a sink, which any node can derive from the replicated records.

use peat_gateway_state::record::{Cursor, HaltCause, Sink};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether the sink is delivering, or why it isn't.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SinkState {
    /// The destination is accepting events.
    Running,
    /// The sink has dead letters. Delivery of all other documents continues.
    Refusing,
    /// The destination is not accepting events, and delivery is being retried.
    Waiting,
    /// An operator paused the sink.
    Paused,
    /// The gateway suspended the sink to prevent it from blocking others.
    Suspended,
    /// The sink was disabled because the destination is gone or has been failing for five days.
    Off,
}

impl SinkState {
    /// Returns the state of a sink.
    pub fn of(sink: &Sink, cursor: &Cursor) -> Self {
        match sink.halt.map(|halt| halt.cause) {
            Some(HaltCause::Behind | HaltCause::LettersFull) => Self::Suspended,
            Some(HaltCause::Gone | HaltCause::Failing) => Self::Off,
            Some(HaltCause::Paused) => Self::Paused,
            None if !sink.enabled => Self::Paused,
            None if cursor.last_failure.is_some() => Self::Waiting,
            None if cursor.letters.is_some() => Self::Refusing,
            None => Self::Running,
        }
    }

    /// Returns the state's name in the API and in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Refusing => "refusing",
            Self::Waiting => "waiting",
            Self::Paused => "paused",
            Self::Suspended => "suspended",
            Self::Off => "off",
        }
    }
}
