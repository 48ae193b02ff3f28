//! What a worker and a destination say to each other.
//!
//! A destination takes batches of one lane, in order, and answers when it durably has all of them.
//! A destination never retries: the worker does, in the same way for all kinds.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::record::JournalEvent;
use thiserror::Error;

/// How long connecting to a server may take, name resolution and TLS included.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may take to answer; then the attempt has failed.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// The [`Delivery::kind`] of the event that an operator sends to try a sink out.
pub(crate) const TEST_KIND: &str = "test";

/// One event on its way to one sink.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    /// Its place in the organisation's order.
    pub(crate) sequence: u64,
    /// What receivers deduplicate by.
    pub(crate) event_id: Hash32,
    /// Its formation.
    pub(crate) app: AppId,
    /// Its document.
    pub(crate) document: DocumentKey,
    /// The event's `kind`, as the body has it.
    pub(crate) kind: &'static str,
    /// When the leader observed it, Unix ms.
    pub(crate) observed_at: u64,
    /// The JSON object, the same at every attempt.
    pub(crate) body: Bytes,
    /// Whether it is out of the queue's order: a dead letter that is tried again, or a test.
    pub(crate) is_letter: bool,
    /// The event itself, where the journal doesn't hold it; a dead letter is made of this copy.
    pub(crate) unjournalled: Option<Arc<JournalEvent>>,
}

/// How a destination wants its events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// Documents are spread over this many lanes; 1 keeps the whole sequence in order.
    pub(crate) lanes: usize,
    /// Attempts that run at the same time, at most one per lane.
    pub(crate) attempts_max: usize,
    /// Most events of one attempt.
    pub(crate) batch_events: usize,
    /// Most bytes of one attempt; a single larger event is still tried.
    pub(crate) batch_bytes: usize,
}

/// A destination has a whole batch, durably.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Receipt {
    /// Events that it had already and recognised.
    pub(crate) duplicates: u64,
    /// The HTTP status, where the destination speaks HTTP.
    pub(crate) status: Option<u16>,
    /// Where the last event is now, for people.
    pub(crate) answer: String,
}

impl Receipt {
    /// Builds the receipt of a destination that doesn't speak HTTP.
    pub(crate) fn new(duplicates: u64, answer: String) -> Self {
        Self { duplicates, status: None, answer }
    }
}

/// What a failure says about other events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureClass {
    /// A passing problem: the lane tries again soon.
    Transient,
    /// The destination refuses one of these events as it is: the event becomes a dead letter.
    Rejected,
    /// The destination takes nothing now: all lanes wait.
    Down,
    /// The destination says that it is gone for good: the sink is switched off.
    Gone,
}

impl FailureClass {
    /// The word in metrics.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            FailureClass::Transient => "transient",
            FailureClass::Rejected => "rejected",
            FailureClass::Down => "down",
            FailureClass::Gone => "gone",
        }
    }
}

/// A batch did not certainly arrive as a whole; it will be tried again with the same bytes.
#[derive(Clone, Debug, Error)]
#[error("{reason}")]
pub(crate) struct Failure {
    /// What it says about other events.
    pub(crate) class: FailureClass,
    /// For people; holds no secret.
    pub(crate) reason: String,
    /// The HTTP status, where there was an answer.
    pub(crate) status: Option<u16>,
    /// The destination asked not to be called for this long.
    pub(crate) retry_after: Option<Duration>,
}

impl Failure {
    /// Builds a failure.
    pub(crate) fn new(class: FailureClass, reason: impl Into<String>) -> Self {
        Self { class, reason: reason.into(), status: None, retry_after: None }
    }

    /// Builds the failure of a destination that takes nothing now.
    pub(crate) fn down(reason: impl Into<String>) -> Self {
        Self::new(FailureClass::Down, reason)
    }

    /// Builds the failure of a server that was silent for [`ANSWER_TIMEOUT`].
    pub(crate) fn silence() -> Self {
        Self::down(format!("the server didn't answer within {} s", ANSWER_TIMEOUT.as_secs()))
    }
}

/// Where events go.
pub(crate) trait Destination: Send + Sync {
    /// How it wants its events; the same at every call.
    fn shape(&self) -> Shape;

    /// Delivers events of one lane in order; all or, as far as the caller knows, none.
    ///
    /// Dropping the future leaves open whether they arrived.
    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>>;
}

/// Returns an error's message followed by those of its causes.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
