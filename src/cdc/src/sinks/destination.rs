//! The interface between a sink's worker and its destination.
//!
//! A destination takes batches of one lane, in order, and answers when it durably has all of them.
//! A destination never retries: the worker does, in the same way for all kinds.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::record::{AnswerHeader, JournalEvent};
use thiserror::Error;

/// How long connecting to a server may take, name resolution and TLS included.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may take to answer; then the attempt has failed.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// The [`Delivery::kind`] of the event that an operator sends to try a sink out.
pub const TEST_KIND: &str = "test";
/// The [`Delivery::kind`] of a forwarded audit entry, whose `document` names its chain.
pub const AUDIT_KIND: &str = "audit";

/// One event on its way to one sink.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The event's position in the organisation's journal.
    pub sequence: u64,
    /// What receivers deduplicate by.
    pub event_id: Hash32,
    /// The formation in whose mesh the document lives.
    pub app: AppId,
    /// The document that the event belongs to.
    pub document: DocumentKey,
    /// The event's `kind`, as the body has it.
    pub kind: &'static str,
    /// When the leader observed the event, Unix ms.
    pub observed_at: u64,
    /// The JSON object, the same at every attempt.
    pub body: Bytes,
    /// Whether the event is out of the queue's order: a dead letter that is tried again, or a test.
    pub is_letter: bool,
    /// The event itself, where the journal doesn't hold it; a dead letter is made of this copy.
    pub unjournalled: Option<Arc<JournalEvent>>,
}

/// A destination's limits on batching and concurrency.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Documents are spread over this many lanes; 1 keeps the whole sequence in order.
    pub(crate) lanes: usize,
    /// Attempts that run at the same time, at most one per lane.
    pub attempts_max: usize,
    /// Most events of one attempt.
    pub batch_events: usize,
    /// Most bytes of one attempt; a single larger event is still tried.
    pub batch_bytes: usize,
}

/// Confirms that a destination has durably stored a whole batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Events that the destination recognised as repetitions.
    pub(crate) duplicates: u64,
    /// The HTTP status, where the destination speaks HTTP.
    pub(crate) status: Option<u16>,
    /// Where the last event is now, for people.
    pub(crate) answer: String,
}

impl Receipt {
    /// Builds the receipt of a destination that doesn't speak HTTP.
    pub fn new(duplicates: u64, answer: String) -> Self {
        Self { duplicates, status: None, answer }
    }
}

/// The class of a failed attempt, which decides how the worker retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureClass {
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
    /// Returns the class's label in metrics.
    pub const fn word(self) -> &'static str {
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
pub struct Failure {
    /// Whether the failure is about these events or about the destination as a whole.
    pub(crate) class: FailureClass,
    /// The cause, in words for an operator; holds no secret.
    pub(crate) reason: String,
    /// The HTTP status, where there was an answer.
    pub(crate) status: Option<u16>,
    /// The headers of the HTTP answer, bounded and without secrets.
    pub(crate) headers: Option<Vec<AnswerHeader>>,
    /// The destination asked not to be called for this long.
    pub(crate) retry_after: Option<Duration>,
}

impl Failure {
    /// Builds a failure.
    pub fn new(class: FailureClass, reason: impl Into<String>) -> Self {
        Self { class, reason: reason.into(), status: None, headers: None, retry_after: None }
    }

    /// Builds the failure of a destination that takes nothing now.
    pub fn down(reason: impl Into<String>) -> Self {
        Self::new(FailureClass::Down, reason)
    }

    /// Builds the failure of a server that was silent for [`ANSWER_TIMEOUT`].
    pub(crate) fn silence() -> Self {
        Self::down(format!("the server didn't answer within {} s", ANSWER_TIMEOUT.as_secs()))
    }
}

/// Takes a sink's events in batches; each kind of sink has an implementation.
pub trait Destination: Send + Sync {
    /// Returns the destination's limits on batching and concurrency, which never change.
    fn shape(&self) -> Shape;

    /// Delivers events of one lane in order; all or, as far as the caller knows, none.
    ///
    /// If the future is dropped, the events may or may not have arrived.
    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>>;
}
