//! Keeps a sink's dead letters in step with the cluster: reports results, reloads the letters after
//! a redrive or discard, and fetches the events of due letters.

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

use super::feed;
use super::journal::{Journal, WorkError};
use super::letters::Letters;
use super::sinks::Delivery;

/// Most events that are fetched at once.
const FETCHED_MAX: usize = 16;
/// The pause after a failed report or read.
const PAUSE: Duration = Duration::from_secs(1);

/// Keeps a sink's dead letters in step with the replicated state.
pub(crate) struct Desk<J> {
    journal: Arc<J>,
    sink: Sink,
    /// The worker's copy of the sink's dead letters.
    pub(crate) letters: Letters,
    answers: FuturesUnordered<BoxFuture<'static, Answer>>,
    /// Whether a report, a read, or the pause after a failure is under way. Only one runs at a
    /// time, so a read includes all earlier reports.
    is_talking: bool,
    is_fetching: bool,
    /// Whether the stored letters changed since the last read.
    is_stale: bool,
    /// The number of consecutive failed reports.
    failures: u32,
    /// Whether the cluster had no room for the last report.
    found_no_room: bool,
}

/// An action that the desk asks of the worker.
#[derive(Debug)]
pub(crate) enum Task {
    /// Acknowledge these events, which the cluster has stored as letters.
    Acknowledge(Vec<u64>),
    /// Deliver these letters' events again.
    Try(Vec<Delivery>),
    /// No action is needed; only the desk's own state changed.
    Nothing,
}

enum Answer {
    Told(LetterReport, Result<(), WorkError>),
    Read(Result<Vec<DeadLetter>, String>),
    Fetched(Vec<(u64, Result<Option<Delivery>, String>)>),
    Rested,
}

impl<J: Journal> Desk<J> {
    /// Creates a desk from the letters stored in the cluster.
    pub(crate) fn new(journal: Arc<J>, sink: Sink, kept: Vec<DeadLetter>) -> Self {
        let letters = Letters::new(sink.order.unwrap_or_default(), kept);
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

    /// Whether the dead letters are at their limit until an operator acts. `wanted` is the size of
    /// an event that waits to become a letter.
    pub(crate) fn is_full(&self, wanted: Option<usize>) -> bool {
        let lacks_room =
            !self.is_talking && wanted.is_some_and(|bytes| !self.letters.has_room(bytes));
        (lacks_room || self.found_no_room) && !self.is_stale && !self.letters.are_leaving()
    }

    /// Schedules a reload of the letters.
    pub(crate) fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Starts the reports, reads and fetches that are due. `may_try` says whether the sink would
    /// take events now.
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

    /// Waits for the next answer; `None` where none is awaited. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Task> {
        let answer = self.answers.next().await?;
        Some(self.hear(answer))
    }

    /// Sends the remaining reports until `deadline`, and returns the events that the cluster has
    /// now stored as letters.
    pub(crate) async fn finish(&mut self, deadline: Instant) -> Vec<u64> {
        let mut kept = Vec::new();
        loop {
            if !self.is_talking && !self.tell() {
                return kept;
            }
            match tokio::time::timeout_at(deadline, self.answers.next()).await {
                Ok(Some(answer @ Answer::Told(_, Ok(())))) => {
                    if let Task::Acknowledge(sequences) = self.hear(answer) {
                        kept.extend(sequences);
                    }
                }
                Ok(Some(Answer::Read(_) | Answer::Rested)) => self.is_talking = false,
                Ok(Some(Answer::Fetched(_))) => {}
                // The next worker tries the events of a failed report again.
                Ok(Some(Answer::Told(..)) | None) | Err(_) => return kept,
            }
        }
    }

    fn hear(&mut self, answer: Answer) -> Task {
        match answer {
            Answer::Told(report, Ok(())) => {
                self.is_talking = false;
                self.failures = 0;
                self.found_no_room = false;
                self.letters.told(&report);
                let sequences = report.set_aside.iter().map(|event| event.sequence).collect();
                Task::Acknowledge(sequences)
            }
            Answer::Told(report, Err(error)) => {
                self.found_no_room = matches!(&error, WorkError::Refused(refusal) if refusal.code == code::DEAD_LETTERS_FULL);
                self.failures = self.failures.saturating_add(1);
                // Log at doubling intervals, so that a full sink doesn't flood the log.
                if self.failures.is_power_of_two() {
                    let (org, sink, failures) =
                        (&self.sink.org_id, &self.sink.sink_id, self.failures);
                    tracing::warn!(
                        %org, %sink, %error, failures,
                        "could not note what became of refused events, will try again"
                    );
                }
                self.letters.put_back(report);
                self.rest();
                Task::Nothing
            }
            Answer::Read(Ok(kept)) => {
                self.found_no_room = false;
                self.is_talking = false;
                self.letters.replace(kept);
                Task::Nothing
            }
            Answer::Read(Err(reason)) => {
                tracing::error!(sink = %self.sink.sink_id, %reason, "could not read dead letters");
                self.is_stale = true;
                self.rest();
                Task::Nothing
            }
            Answer::Rested => {
                self.is_talking = false;
                Task::Nothing
            }
            Answer::Fetched(fetched) => {
                self.is_fetching = false;
                let (mut due, mut has_failed) = (Vec::new(), false);
                for (sequence, event) in fetched {
                    match event {
                        Ok(Some(delivery)) => due.push(delivery),
                        Ok(None) => self.letters.discarded(sequence),
                        Err(reason) => {
                            tracing::error!(sequence, %reason, "could not read a dead letter");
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
            Answer::Told(report, told)
        }));
        true
    }

    fn read(&mut self) {
        self.is_talking = true;
        let sink = self.sink.clone();
        let read = self.off_runtime(move |journal| journal.letters(&sink.org_id, &sink.sink_id));
        self.answers.push(Box::pin(read.map(Answer::Read)));
    }

    fn fetch(&mut self) {
        let sequences = self.letters.take_ready(FETCHED_MAX);
        if sequences.is_empty() {
            return;
        }
        self.is_fetching = true;
        let Sink { org_id, sink_id, unwrap_value, .. } = self.sink.clone();
        let asked = sequences.clone();
        let read = self.off_runtime(move |journal| {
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
                Err(reason) => vec![Err(reason); sequences.len()],
            };
            Answer::Fetched(sequences.into_iter().zip(events).collect())
        })));
    }

    fn rest(&mut self) {
        self.is_talking = true;
        self.answers.push(Box::pin(tokio::time::sleep(PAUSE).map(|()| Answer::Rested)));
    }

    /// Reads off the runtime's threads: the store may wait for the disk.
    fn off_runtime<T: Send + 'static>(
        &self,
        read: impl FnOnce(&J) -> Result<T, ReadError> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, String>> {
        let journal = Arc::clone(&self.journal);
        let reading = tokio::task::spawn_blocking(move || read(&journal));
        Box::pin(async move {
            match reading.await {
                Ok(read) => read.map_err(|error| error.to_string()),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}
