//! Synchronizes a sink's dead letters with the cluster: reports results, reloads the dead letters after a
//! redrive or discard, and fetches the events that are due for redelivery.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use peat_gateway_state::ReadError;
use peat_gateway_state::command::LetterReport;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{DeadLetter, Sink};
use tokio::time::Instant;

use super::dead_letters::DeadLetters;
use super::feed;
use super::journal::{BlockingReadError, Journal, WorkError, read_blocking};
use super::sinks::Delivery;

/// Maximum number of events per fetch.
const FETCHED_MAX: usize = 16;
/// The delay after a failed report or read.
const PAUSE: Duration = Duration::from_secs(1);

/// Keeps a sink's dead letters in sync with the replicated state.
pub(crate) struct DeadLetterSync<J> {
    journal: Arc<J>,
    sink: Sink,
    /// The worker's copy of the sink's dead letters.
    pub(crate) letters: DeadLetters,
    answers: FuturesUnordered<BoxFuture<'static, Completion>>,
    /// Whether a report, a read, or the delay after a failure is in progress. Only one runs at a time, so a
    /// read reflects all earlier reports.
    is_talking: bool,
    is_fetching: bool,
    /// Whether the stored dead letters have changed since the last read.
    is_stale: bool,
    /// The number of consecutive failed reports.
    failures: u32,
    /// Whether the cluster rejected the last report because the dead-letter queue was full.
    found_no_room: bool,
}

/// An action that the dead-letter sync requests from the worker.
#[derive(Debug)]
pub(crate) enum Task {
    /// Acknowledge these events, which the cluster has stored as dead letters.
    Acknowledge(Vec<u64>),
    /// Redeliver these dead-lettered events.
    Try(Vec<Delivery>),
    /// No action is needed; only internal state changed.
    Nothing,
}

enum Completion {
    Told(LetterReport, Result<(), WorkError>),
    Read(Result<Vec<DeadLetter>, BlockingReadError>),
    Fetched(Vec<(u64, Result<Option<Delivery>, Arc<BlockingReadError>>)>),
    Rested,
}

impl<J: Journal> DeadLetterSync<J> {
    /// Creates the dead-letter sync from the dead letters stored in the cluster.
    pub(crate) fn new(journal: Arc<J>, sink: Sink, kept: Vec<DeadLetter>) -> Self {
        let letters = DeadLetters::new(sink.order.unwrap_or_default(), kept);
        let answers = FuturesUnordered::new();
        Self {
            journal,
            sink,
            letters,
            answers,
            is_talking: false,
            is_fetching: false,
            is_stale: false,
            failures: 0,
            found_no_room: false,
        }
    }

    /// Whether the dead-letter queue is full and will stay full until an operator intervenes. `wanted` is the
    /// size of an event that is waiting to be dead-lettered.
    pub(crate) fn is_full(&self, wanted: Option<usize>) -> bool {
        let lacks_room =
            !self.is_talking && wanted.is_some_and(|bytes| !self.letters.has_room(bytes));
        (lacks_room || self.found_no_room) && !self.is_stale && !self.letters.are_leaving()
    }

    /// Schedules a reload of the dead letters.
    pub(crate) fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Starts any reports, reads and fetches that are due. `may_try` specifies whether the sink can currently
    /// accept events.
    pub(crate) fn begin(&mut self, may_try: bool) {
        if !self.is_talking {
            if std::mem::take(&mut self.is_stale) {
                self.read();
            } else {
                self.tell();
            }
        }
        if may_try && !self.is_fetching {
            self.fetch();
        }
    }

    /// Waits for the next operation to complete. Returns `None` if none is in flight. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Task> {
        let answer = self.answers.next().await?;
        Some(self.hear(answer))
    }

    /// Sends the remaining reports until `deadline`, and returns the sequences of the events that the cluster
    /// stored as dead letters.
    pub(crate) async fn finish(&mut self, deadline: Instant) -> Vec<u64> {
        let mut kept = Vec::new();
        loop {
            if !self.is_talking && !self.tell() {
                return kept;
            }
            match tokio::time::timeout_at(deadline, self.answers.next()).await {
                Ok(Some(answer @ Completion::Told(_, Ok(())))) => {
                    if let Task::Acknowledge(sequences) = self.hear(answer) {
                        kept.extend(sequences);
                    }
                }
                Ok(Some(Completion::Read(_) | Completion::Rested)) => self.is_talking = false,
                Ok(Some(Completion::Fetched(_))) => {}
                // The next worker retries the events in a failed report.
                Ok(Some(Completion::Told(..)) | None) | Err(_) => return kept,
            }
        }
    }

    fn hear(&mut self, answer: Completion) -> Task {
        match answer {
            Completion::Told(report, Ok(())) => {
                self.is_talking = false;
                self.failures = 0;
                self.found_no_room = false;
                self.letters.told(&report);
                let sequences = report.set_aside.iter().map(|event| event.sequence).collect();
                Task::Acknowledge(sequences)
            }
            Completion::Told(report, Err(error)) => {
                self.found_no_room = matches!(&error, WorkError::Refused(refusal) if refusal.code == code::DEAD_LETTERS_FULL);
                self.failures = self.failures.saturating_add(1);
                // Log at exponentially growing intervals, so that a full queue doesn't flood the log.
                if self.failures.is_power_of_two() {
                    let (org, sink, failures) =
                        (&self.sink.org_id, &self.sink.sink_id, self.failures);
                    tracing::warn!(
                        %org, %sink, %error, failures,
                        "failed to record dead-letter updates; retrying"
                    );
                }
                self.letters.put_back(report);
                self.rest();
                Task::Nothing
            }
            Completion::Read(Ok(kept)) => {
                self.found_no_room = false;
                self.is_talking = false;
                self.letters.replace(kept);
                Task::Nothing
            }
            Completion::Read(Err(reason)) => {
                tracing::error!(sink = %self.sink.sink_id, %reason, "failed to read dead letters");
                self.is_stale = true;
                self.rest();
                Task::Nothing
            }
            Completion::Rested => {
                self.is_talking = false;
                Task::Nothing
            }
            Completion::Fetched(fetched) => {
                self.is_fetching = false;
                let (mut due, mut has_failed) = (Vec::new(), false);
                for (sequence, event) in fetched {
                    match event {
                        Ok(Some(delivery)) => due.push(delivery),
                        Ok(None) => self.letters.discarded(sequence),
                        Err(reason) => {
                            tracing::error!(sequence, %reason, "failed to read a dead letter");
                            self.letters.not_tried(sequence);
                            has_failed = true;
                        }
                    }
                }
                if has_failed {
                    self.is_stale = true;
                    if !self.is_talking {
                        self.rest();
                    }
                }
                Task::Try(due)
            }
        }
    }

    /// Starts reporting new results to the cluster; returns whether there were any.
    fn tell(&mut self) -> bool {
        let Some(report) = self.letters.take_news() else { return false };
        self.is_talking = true;
        let (journal, sink) = (Arc::clone(&self.journal), self.sink.clone());
        let unjournalled = self.letters.unjournalled(&report);
        self.answers.push(Box::pin(async move {
            let told = journal.settle(&sink, report.clone(), unjournalled).await;
            Completion::Told(report, told)
        }));
        true
    }

    fn read(&mut self) {
        self.is_talking = true;
        let sink = self.sink.clone();
        let read = read_blocking(&self.journal, move |journal| {
            journal.letters(&sink.org_id, &sink.sink_id)
        });
        self.answers.push(Box::pin(read.map(Completion::Read)));
    }

    fn fetch(&mut self) {
        let sequences = self.letters.take_ready(FETCHED_MAX);
        if sequences.is_empty() {
            return;
        }
        self.is_fetching = true;
        let Sink { org_id, sink_id, unwrap_value, .. } = self.sink.clone();
        let asked = sequences.clone();
        let read = read_blocking(&self.journal, move |journal| {
            let one = |sequence: &u64| {
                let event = journal.letter_event(&org_id, &sink_id, *sequence)?;
                Ok(event.map(|event| {
                    feed::delivery(&org_id, &super::unwrap::for_sink(unwrap_value, &event), true)
                }))
            };
            asked.iter().map(one).collect::<Result<Vec<_>, ReadError>>()
        });
        self.answers.push(Box::pin(read.map(move |read| {
            let events = match read {
                Ok(events) => events.into_iter().map(Ok).collect(),
                Err(reason) => vec![Err(Arc::new(reason)); sequences.len()],
            };
            Completion::Fetched(sequences.into_iter().zip(events).collect())
        })));
    }

    fn rest(&mut self) {
        self.is_talking = true;
        self.answers.push(Box::pin(tokio::time::sleep(PAUSE).map(|()| Completion::Rested)));
    }
}
