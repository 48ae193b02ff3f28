//! Synchronizes a sink's dead letters with the cluster: reports results, reloads the dead letters after a
//! redrive or discard, and fetches the events that are due for redelivery.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use peat_gateway_state::ReadError;
use peat_gateway_state::command::DeadLetterReport;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{DeadLetter, EventKind, JournalEvent, Sink, derived_event_id};
use tokio::time::Instant;

use super::batch::Source;
use super::dead_letters::DeadLetters;
use super::journal::{BlockingReadError, Journal, WorkError, read_blocking};
use super::retry::RetryPolicy;
use super::sinks::Delivery;

/// Maximum number of events per fetch.
const FETCH_EVENTS_MAX: usize = 16;
/// The delay after a failed report or read.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Keeps a sink's dead letters in sync with the replicated state.
pub(crate) struct DeadLetterSync<J> {
    journal: Arc<J>,
    sink: Sink,
    source: Arc<Source>,
    /// The worker's copy of the sink's dead letters.
    pub(crate) queue: DeadLetters,
    operations: FuturesUnordered<BoxFuture<'static, Completion>>,
    /// Whether a report, a read, or the delay after a failure is in progress. Only one runs at a time, so a
    /// read reflects all earlier reports.
    is_busy: bool,
    is_fetching: bool,
    /// Whether the stored dead letters have changed since the last read.
    is_stale: bool,
    /// The number of consecutive failed reports.
    failures: u32,
    /// Whether the cluster rejected the last report because the dead-letter queue was full.
    is_queue_full: bool,
}

/// An action that the dead-letter sync requests from the worker.
#[derive(Debug)]
pub(crate) enum Task {
    /// Acknowledge these events, which the cluster has stored as dead letters.
    Acknowledge(Vec<u64>),
    /// Redeliver these dead-lettered events.
    Redeliver(Vec<Delivery>),
    /// No action is needed; only internal state changed.
    Nothing,
}

/// A dead letter's event, or `None` if it was discarded. All events of a failed fetch share its error.
type FetchResult = Result<Option<Delivery>, Arc<BlockingReadError>>;

enum Completion {
    Reported(DeadLetterReport, Result<(), WorkError>),
    Read(Result<Vec<DeadLetter>, BlockingReadError>),
    Fetched(Vec<(u64, FetchResult)>),
    Restated(u64, Result<Option<Delivery>, BlockingReadError>),
    BackoffElapsed,
}

impl<J: Journal> DeadLetterSync<J> {
    /// Creates the dead-letter sync from the dead letters stored in the cluster.
    pub(crate) fn new(
        journal: Arc<J>,
        source: Arc<Source>,
        policy: RetryPolicy,
        stored: Vec<DeadLetter>,
    ) -> Self {
        let sink = source.sink.clone();
        let queue = DeadLetters::new(&sink, policy, stored);
        let operations = FuturesUnordered::new();
        Self {
            journal,
            sink,
            source,
            queue,
            operations,
            is_busy: false,
            is_fetching: false,
            is_stale: false,
            failures: 0,
            is_queue_full: false,
        }
    }

    /// Whether the dead-letter queue is full and will stay full until an operator intervenes. `blocked_bytes` is the
    /// size of an event that is waiting to be dead-lettered.
    pub(crate) fn is_full(&self, blocked_bytes: Option<usize>) -> bool {
        let lacks_room =
            !self.is_busy && blocked_bytes.is_some_and(|bytes| !self.queue.has_room(bytes));
        (lacks_room || self.is_queue_full) && !self.is_stale && !self.queue.is_draining()
    }

    /// Schedules a reload of the dead letters.
    pub(crate) fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Starts any reports, reads and fetches that are due. `can_deliver` specifies whether the sink can currently
    /// accept events.
    pub(crate) fn start_operations(&mut self, can_deliver: bool) {
        if !self.is_busy {
            if std::mem::take(&mut self.is_stale) {
                self.read();
            } else {
                self.start_report();
            }
        }
        if can_deliver && !self.is_fetching {
            self.fetch();
        }
    }

    /// Waits for the next operation to complete. Returns `None` if none is in flight. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Task> {
        let completion = self.operations.next().await?;
        Some(self.handle_completion(completion))
    }

    /// Sends the remaining reports until `deadline`, and returns the sequences of the events that the cluster
    /// stored as dead letters.
    pub(crate) async fn finish(&mut self, deadline: Instant) -> Vec<u64> {
        let mut stored = Vec::new();
        loop {
            if !self.is_busy && !self.start_report() {
                return stored;
            }
            match tokio::time::timeout_at(deadline, self.operations.next()).await {
                Ok(Some(completion @ Completion::Reported(_, Ok(())))) => {
                    if let Task::Acknowledge(sequences) = self.handle_completion(completion) {
                        stored.extend(sequences);
                    }
                }
                Ok(Some(Completion::Read(_) | Completion::BackoffElapsed)) => self.is_busy = false,
                Ok(Some(Completion::Fetched(_) | Completion::Restated(..))) => {}
                // The next worker retries the events in a failed report.
                Ok(Some(Completion::Reported(..)) | None) | Err(_) => return stored,
            }
        }
    }

    fn handle_completion(&mut self, completion: Completion) -> Task {
        match completion {
            Completion::Reported(report, Ok(())) => {
                self.is_busy = false;
                self.failures = 0;
                self.is_queue_full = false;
                self.queue.record_committed(&report);
                let sequences = report.dead_lettered.iter().map(|event| event.sequence).collect();
                Task::Acknowledge(sequences)
            }
            Completion::Reported(report, Err(error)) => {
                self.is_queue_full = matches!(&error, WorkError::Rejected(rejection) if rejection.code == code::DEAD_LETTERS_FULL);
                self.failures = self.failures.saturating_add(1);
                // Log at exponentially growing intervals, so that a full queue doesn't flood the log.
                if self.failures.is_power_of_two() {
                    let org = &self.sink.org_id;
                    let sink = &self.sink.sink_id;
                    let failures = self.failures;
                    tracing::warn!(
                        %org, %sink, %error, failures,
                        "failed to record dead-letter updates; retrying"
                    );
                }
                self.queue.requeue(report);
                self.start_backoff();
                Task::Nothing
            }
            Completion::Read(Ok(stored)) => {
                self.is_queue_full = false;
                self.is_busy = false;
                self.queue.replace(stored);
                Task::Nothing
            }
            Completion::Read(Err(reason)) => {
                tracing::error!(sink = %self.sink.sink_id, %reason, "failed to read dead letters");
                self.is_stale = true;
                self.start_backoff();
                Task::Nothing
            }
            Completion::BackoffElapsed => {
                self.is_busy = false;
                Task::Nothing
            }
            Completion::Fetched(fetched) => {
                self.is_fetching = false;
                let mut due = Vec::new();
                for (sequence, event) in fetched {
                    match event {
                        Ok(Some(delivery)) => due.push(delivery),
                        Ok(None) => self.queue.record_discarded(sequence),
                        Err(reason) => self.retry_fetch(sequence, &reason),
                    }
                }
                Task::Redeliver(due)
            }
            Completion::Restated(sequence, Ok(Some(current))) if !self.is_outdated(&current) => {
                self.queue.record_restatement(sequence, &current);
                Task::Redeliver(vec![current])
            }
            Completion::Restated(sequence, Ok(_)) => {
                self.queue.record_delivered(sequence);
                Task::Nothing
            }
            Completion::Restated(sequence, Err(reason)) => {
                self.retry_fetch(sequence, &reason);
                Task::Nothing
            }
        }
    }

    fn retry_fetch(&mut self, sequence: u64, reason: &BlockingReadError) {
        tracing::error!(sequence, %reason, "failed to read a dead letter");
        self.queue.record_fetch_failure(sequence);
        self.is_stale = true;
        if !self.is_busy {
            self.start_backoff();
        }
    }

    /// Starts reading the current state of a document whose dead letter has overwritten it in the destination.
    pub(crate) fn restate(&mut self, late: &Delivery) {
        let source = Arc::clone(&self.source);
        let sequence = late.sequence;
        let late = late.clone();
        let overwritten =
            self.journal.latest_sequence(&self.sink.org_id, &late.app, &late.document);
        let read = read_blocking(&self.journal, move |journal| {
            restatement(journal, &source, &late, overwritten?)
        });
        self.operations.push(Box::pin(read.map(move |read| Completion::Restated(sequence, read))));
    }

    /// Whether a newer event makes a restatement unnecessary. This read is the last step before the lanes, so any event
    /// that it misses is queued after the restatement.
    fn is_outdated(&self, restatement: &Delivery) -> bool {
        let Delivery { app, document, sequence, .. } = restatement;
        self.journal
            .latest_sequence(&self.sink.org_id, app, document)
            .is_ok_and(|latest| latest > Some(*sequence))
    }

    /// Starts reporting new results to the cluster; returns whether there were any.
    fn start_report(&mut self) -> bool {
        let Some(report) = self.queue.take_report() else { return false };
        self.is_busy = true;
        let journal = Arc::clone(&self.journal);
        let sink = self.sink.clone();
        let unjournaled = self.queue.unjournaled(&report);
        self.operations.push(Box::pin(async move {
            let result = journal.update_dead_letters(&sink, report.clone(), unjournaled).await;
            Completion::Reported(report, result)
        }));
        true
    }

    fn read(&mut self) {
        self.is_busy = true;
        let sink = self.sink.clone();
        let read = read_blocking(&self.journal, move |journal| {
            journal.dead_letters(&sink.org_id, &sink.sink_id)
        });
        self.operations.push(Box::pin(read.map(Completion::Read)));
    }

    fn fetch(&mut self) {
        let sequences = self.queue.take_ready(FETCH_EVENTS_MAX);
        if sequences.is_empty() {
            return;
        }
        self.is_fetching = true;
        let source = Arc::clone(&self.source);
        let requested = sequences.clone();
        let read = read_blocking(&self.journal, move |journal| {
            let one = |sequence: &u64| redelivery(journal, &source, *sequence);
            requested.iter().map(one).collect::<Result<Vec<_>, ReadError>>()
        });
        self.operations.push(Box::pin(read.map(move |read| {
            let events = match read {
                Ok(events) => events.into_iter().map(Ok).collect(),
                Err(reason) => vec![Err(Arc::new(reason)); sequences.len()],
            };
            Completion::Fetched(sequences.into_iter().zip(events).collect())
        })));
    }

    fn start_backoff(&mut self) {
        self.is_busy = true;
        self.operations
            .push(Box::pin(tokio::time::sleep(RETRY_DELAY).map(|()| Completion::BackoffElapsed)));
    }
}

/// Encodes a dead letter's event, or returns `None` if it was discarded.
fn redelivery<J: Journal>(
    journal: &J,
    source: &Source,
    sequence: u64,
) -> Result<Option<Delivery>, ReadError> {
    let Sink { org_id, sink_id, .. } = &source.sink;
    let Some(mut stored) = journal.dead_letter_event(org_id, sink_id, sequence)? else {
        return Ok(None);
    };
    let event = &mut stored.event;
    if event.kind == EventKind::Change && source.renderer.lacks_images(event) {
        // The change was dead-lettered before the sink needed images, so the current document stands in for it.
        *event = match journal.document(org_id, &event.app_id, &event.document)? {
            Some(current) => current.event,
            None => tombstone(event.clone()),
        };
        event.event_id = derived_event_id(&event.event_id, &sequence.to_be_bytes());
    }
    Ok(Some(source.renderer.delivery(&stored, true)))
}

/// Encodes the current state of a late dead letter's document. Returns `None` if the sink no longer receives the
/// document, or if it has changed since the event `overwritten`, so that a newer event follows anyway.
fn restatement<J: Journal>(
    journal: &J,
    source: &Source,
    late: &Delivery,
    overwritten: Option<u64>,
) -> Result<Option<Delivery>, ReadError> {
    let Sink { org_id, sink_id, filter, .. } = &source.sink;
    let current = match journal.document(org_id, &late.app, &late.document)? {
        Some(current) => Some(current).filter(|current| Some(current.sequence) == overwritten),
        None => journal.dead_letter_event(org_id, sink_id, late.sequence)?.map(|stored| {
            JournaledEvent { sequence: stored.sequence, event: tombstone(stored.event) }
        }),
    };
    let current =
        current.filter(|current| filter.matches(&late.app, &late.document, current.event.kind));
    Ok(current.map(|mut current| {
        // A consumer would drop an ID that it has seen, and keep the older state.
        current.event.event_id = derived_event_id(&current.event.event_id, &late.event_id.0);
        source.renderer.delivery(&current, true)
    }))
}

/// Turns an event into the deletion of its document.
fn tombstone(event: JournalEvent) -> JournalEvent {
    JournalEvent {
        kind: EventKind::Tombstone,
        patches: b"[]".to_vec(),
        wrapping: None,
        images: None,
        device_time: None,
        ..event
    }
}
