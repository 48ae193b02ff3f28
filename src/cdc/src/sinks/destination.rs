//! The interface between a sink's worker and its destination.
//!
//! A destination receives a lane's batches in order, and responds once it has durably stored a whole batch.
//! Destinations never retry. The worker handles retries in the same way for all sink types.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use peat_gateway_api_types::GeoPosition;
use peat_gateway_host::redaction::redact_urls;
use peat_gateway_state::command::RepairFrom;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::record::EventKind;
use peat_gateway_state::record::{JournalEvent, ResponseHeader, with_response};
use thiserror::Error;
use tokio::sync::mpsc;

use super::credentials::SinkCredentials;

/// Timeout for connecting to a server, including DNS resolution and the TLS handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a server's response, after which the attempt fails.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The [`Delivery::kind`] of the event that an operator sends to test a sink.
pub const TEST_KIND: &str = "test";
/// The [`Delivery::kind`] of a forwarded audit entry, whose `document` names its chain.
pub const AUDIT_KIND: &str = "audit";
/// The [`Delivery::kind`] of an event about a device's presence.
pub const PRESENCE_KIND: &str = EventKind::Presence.word();

/// An event being delivered to a sink.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The event's position in the organization's journal.
    pub sequence: u64,
    /// The ID that receivers use for deduplication.
    pub event_id: Hash32,
    /// The formation that the document belongs to.
    pub app: AppId,
    /// The document that the event belongs to.
    pub document: DocumentKey,
    /// The event's `kind`, as it appears in the body.
    pub kind: &'static str,
    /// When the leader observed the event, in Unix ms.
    pub observed_at: u64,
    /// The JSON object, which is identical on every attempt.
    pub body: Bytes,
    /// Whether the event is delivered out of sequence, as a redriven dead letter, a backfill or a test event.
    pub is_dead_letter: bool,
    /// A copy of the event if it isn't in the journal, used if the event has to be dead-lettered.
    pub unjournaled: Option<Arc<JournalEvent>>,
    /// Empty unless the sink [writes locations](peat_gateway_api_types::SinkSettings::writes_locations).
    pub location: Location,
}

/// Where a version of a document was, and when, as far as a sink's redaction leaves that.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Location {
    /// The document's own position.
    pub(crate) position: Option<GeoPosition>,
    /// The device's time in Unix ms, if it is plausible.
    pub(crate) device_time_ms: Option<u64>,
}

impl Delivery {
    /// Whether the event is a snapshot that a backfill sends.
    pub(crate) fn is_backfill(&self) -> bool {
        self.is_dead_letter && self.unjournaled.is_some()
    }

    /// Whether the event follows the journal's order, so that its age is the sink's latency. A copy with images is such
    /// an event, whose images were rebuilt. Any other copy is a snapshot.
    pub(crate) fn is_from_journal(&self) -> bool {
        !self.is_dead_letter && self.unjournaled.as_ref().is_none_or(|copy| copy.images.is_some())
    }

    /// Whether the event is a dead letter that is being retried.
    pub(crate) fn is_retried_dead_letter(&self) -> bool {
        self.is_dead_letter && self.unjournaled.is_none()
    }
}

/// A destination's limits on batching and concurrency.
#[derive(Clone, Copy, Debug)]
pub struct DeliveryLimits {
    /// Number of lanes that documents are distributed across. A single lane preserves total order.
    pub(crate) lanes: usize,
    /// Maximum number of concurrent attempts, at most one per lane.
    pub attempts_max: usize,
    /// Maximum number of events per attempt.
    pub batch_events: usize,
    /// Maximum bytes per attempt. A single larger event is still sent.
    pub batch_bytes: usize,
    /// Whether each batch becomes objects that are named after their content. Each collection then has a lane, new
    /// events accumulate for [`Destination::linger`], and a failed batch is retried as it was.
    pub(crate) writes_objects: bool,
}

/// Confirms that a destination has durably stored a whole batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Number of events that the destination recognized as duplicates.
    pub(crate) duplicates: u64,
    /// The HTTP status, for HTTP destinations.
    pub(crate) status: Option<u16>,
    /// A human-readable description of where the last event was stored.
    pub(crate) detail: String,
}

impl Receipt {
    /// Builds a receipt for a non-HTTP destination.
    pub fn new(duplicates: u64, detail: String) -> Self {
        Self { duplicates, status: None, detail }
    }
}

/// The class of a failed attempt, which decides how the worker retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureClass {
    /// A temporary problem. The lane retries after a short backoff.
    Transient,
    /// The destination rejects one of these events. That event is dead-lettered if others are accepted meanwhile.
    Rejected,
    /// The destination is unavailable. All lanes back off.
    Down,
    /// The destination reports that it is permanently gone. The sink is disabled.
    Gone,
}

impl FailureClass {
    /// Returns the class's label in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            FailureClass::Transient => "transient",
            FailureClass::Rejected => "rejected",
            FailureClass::Down => "down",
            FailureClass::Gone => "gone",
        }
    }
}

/// A batch may not have been delivered in full. Any retry sends the same bytes.
#[derive(Clone, Debug, Error)]
#[error("{reason}")]
pub struct Failure {
    /// Whether the failure is specific to these events or affects the whole destination.
    pub(crate) class: FailureClass,
    /// The cause, for operators and the log. Contains no secrets, no content and no text from a server.
    pub(crate) reason: String,
    /// The destination's own words, which may quote the events. Never logged.
    pub(crate) response: Option<Response>,
    /// The HTTP status, if there was a response.
    pub(crate) status: Option<u16>,
    /// The HTTP response headers, limited in size and with secrets removed.
    pub(crate) headers: Option<Vec<ResponseHeader>>,
    /// The delay that the destination requested before the next attempt.
    pub(crate) retry_after: Option<Duration>,
    /// Set if the destination no longer has everything that it acknowledged.
    pub(crate) loss: Option<Box<Loss>>,
    /// Whether a destination that seems [down](FailureClass::Down) may accept other events, because it failed only
    /// after it was sent these.
    pub(crate) is_ambiguous: bool,
    /// Whether the destination reported that it receives too many requests.
    pub(crate) is_rate_limit: bool,
}

/// Text from a destination. Not even `Debug` shows it.
#[derive(Clone)]
pub(crate) struct Response(String);

impl std::fmt::Debug for Response {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// How to repair a destination that has lost data, or that holds another gateway's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    /// Where delivery must resume.
    pub(crate) from: RepairFrom,
    /// The [`Destination::checkpoint`] for what the destination still has, if anything.
    pub(crate) checkpoint: Option<String>,
    /// Whether only an operator can decide on the repair, for example because someone may have deleted the data on purpose.
    pub(crate) needs_decision: bool,
}

impl Loss {
    /// Describes a loss that can't be mistaken for cleanup.
    pub(crate) fn new(from: RepairFrom, checkpoint: Option<String>) -> Self {
        Self { from, checkpoint, needs_decision: false }
    }
}

impl Failure {
    /// Builds a failure.
    pub fn new(class: FailureClass, reason: impl Into<String>) -> Self {
        Self {
            class,
            reason: reason.into(),
            response: None,
            status: None,
            headers: None,
            retry_after: None,
            loss: None,
            is_ambiguous: false,
            is_rate_limit: false,
        }
    }

    /// Builds the failure for an unavailable destination.
    pub fn down(reason: impl Into<String>) -> Self {
        Self::new(FailureClass::Down, reason)
    }

    /// Builds the failure for a destination that has lost data. The sink is rewound and its destination reopened.
    pub(crate) fn lost(reason: impl Into<String>, loss: Loss) -> Self {
        Self { loss: Some(Box::new(loss)), ..Self::down(reason) }
    }

    /// Builds the failure for a server that didn't respond within [`RESPONSE_TIMEOUT`].
    pub(crate) fn timeout() -> Self {
        Self::down(format!("the server did not respond within {} s", RESPONSE_TIMEOUT.as_secs()))
            .ambiguous(true)
    }

    /// Adds the destination's own words.
    pub(crate) fn with_response(self, response: String) -> Self {
        Self { response: Some(Response(response)), ..self }
    }

    /// Masks the secrets that the response repeats, and the queries of URLs.
    pub(super) fn masked(self, secrets: &SinkCredentials) -> Self {
        let reason = redact_urls(&self.reason).into_owned();
        let response = self.response.map(|Response(text)| Response(secrets.redact(&text)));
        Self { reason, response, ..self }
    }

    /// Returns the reason and the response, for storage. Only callers who may read documents get to see all of it.
    pub(crate) fn stored_text(&self) -> String {
        match &self.response {
            Some(Response(response)) => with_response(&self.reason, response),
            None => self.reason.clone(),
        }
    }

    /// Sets whether the failure may be caused by the events.
    pub(crate) fn ambiguous(self, is_ambiguous: bool) -> Self {
        Self { is_ambiguous, ..self }
    }
}

/// A larger step of `document_sequence` is the jump of a restore, which takes its numbers from a clock in microseconds.
pub(crate) const DOCUMENT_GAP_MAX: u64 = 1_000_000;

/// What a destination holds of one document.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The document's formation.
    pub app: AppId,
    /// The document's key.
    pub document: DocumentKey,
    /// The destination's copy.
    pub content: StoredContent,
}

/// A destination's copy of a document.
#[derive(Clone, Debug)]
pub enum StoredContent {
    /// An event from a log, as the [`Delivery::body`] that was sent.
    Event(Bytes),
    /// The whole document as JSON text, in any formatting.
    Document(String),
    /// The same, with the location that is stored beside it.
    Located(String, Location),
    /// A record of the document's deletion.
    Deleted,
    /// A copy that equals no document, because the destination has too many or too few records of it.
    Inconsistent,
}

/// Receives a sink's events in batches. Each sink type has an implementation.
pub trait Destination: Send + Sync {
    /// Returns the destination's limits on batching and concurrency, which never change.
    fn limits(&self) -> DeliveryLimits;

    /// Delivers one lane's events in order. On failure, the caller must treat the whole batch as undelivered.
    ///
    /// If the future is dropped, the events may or may not have arrived.
    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>>;

    /// Returns the minimum interval between batches of new events, unless a batch is full or its events are older.
    fn linger(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether the destination is delaying its responses to enforce a quota. One that rejects requests instead reports
    /// that in its failures.
    fn is_throttled(&self) -> bool {
        false
    }

    /// Describes what the destination has acknowledged so far, in at most
    /// [`CHECKPOINT_BYTES_MAX`](peat_gateway_state::record::CHECKPOINT_BYTES_MAX). The description is committed with
    /// the cursor and passed to the next [`Open::open`](super::Open::open), so that a loss is noticed after a
    /// failover too. `None` keeps the committed checkpoint.
    fn checkpoint(&self) -> Option<String> {
        None
    }

    /// Checks that the destination still has what it acknowledged, and returns warnings about problems that don't
    /// stop delivery. Called at startup and every few seconds, possibly during a delivery.
    ///
    /// A delivery must report a loss too, if writing would hide that loss from the next check.
    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Sends everything that the destination holds of the organization's documents in these formations to `found`.
    /// A later item for a document supersedes an earlier one. Returns `None` if the destination can't be read.
    fn read_back<'a>(
        &'a self,
        _formations: &'a [AppId],
        _found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        None
    }

    /// Makes the destination's list of devices equal the gateway's, if it has one. [`Destination::check`] does so too,
    /// but reports a failure only as a warning.
    fn write_devices(&self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns a document's JSON as the destination would store it, for destinations that can't store every value.
    fn storable(&self, document: String) -> String {
        document
    }
}
