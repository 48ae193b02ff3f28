//! Runs one worker with a committer, and can crash it.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::record::{Cursor, Sink};
use prometheus::{IntGauge, Registry};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::MemoryJournal;
use crate::attempt_log::AttemptLog;
use crate::batch::Source;
use crate::committer::{self, Pending};
use crate::journal::Journal;
use crate::metrics::Registered;
use crate::render::Renderer;
use crate::retry::{Backoff, RetryPolicy};
use crate::sinks::Destination;
use crate::sinks::credentials::SinkCredentials;
use crate::worker::{self, WorkerContext};

/// Returns short delays that keep tests fast.
pub(crate) fn fast_retry_policy() -> RetryPolicy {
    let quick = Backoff {
        min: Duration::ZERO,
        first: Duration::from_millis(1),
        max: Duration::from_millis(20),
    };
    RetryPolicy {
        transient: quick,
        rejected: quick,
        down: quick,
        retry_after_max: Duration::from_secs(5),
        overlap_wait: Duration::from_millis(100),
        check_interval: Duration::from_millis(20),
        dead_letter_min: Duration::from_secs(3600),
        dead_letter_max: Duration::from_secs(3600),
    }
}

/// Returns the source of a sink's events.
pub(crate) fn source(sink: &Sink) -> Source {
    let renderer = Renderer::new(sink, &SinkCredentials::default(), Default::default()).unwrap();
    Source { sink: sink.clone(), renderer: Arc::new(renderer) }
}

/// A running worker.
pub(crate) struct Run {
    stop: CancellationToken,
    closing: CancellationToken,
    worker: JoinHandle<Cursor>,
    committer: JoinHandle<()>,
    pub(crate) lag_events: IntGauge,
    _metrics: Registered,
}

impl Run {
    /// Starts a worker from the committed cursor.
    pub(crate) fn start(
        journal: &Arc<MemoryJournal>,
        sink: &Sink,
        destination: Arc<dyn Destination>,
    ) -> Self {
        Self::with_policy(journal, sink, destination, fast_retry_policy())
    }

    /// Like [`Run::start`], with other delays.
    pub(crate) fn with_policy(
        journal: &Arc<MemoryJournal>,
        sink: &Sink,
        destination: Arc<dyn Destination>,
        policy: RetryPolicy,
    ) -> Self {
        let metrics = Registered::new(Registry::new());
        let commits = Arc::new(Pending::default());
        let stop = CancellationToken::new();
        let closing = CancellationToken::new();
        let committer = tokio::spawn(committer::run(
            Arc::clone(journal),
            Arc::clone(&commits),
            closing.clone(),
            CancellationToken::new(),
        ));
        let attempt_log = Arc::new(AttemptLog::new(sink.clone(), journal.committed().last_failure));
        let context = WorkerContext {
            journal: Arc::clone(journal),
            sink: sink.clone(),
            destination,
            cursor: journal.committed(),
            dead_letters: journal.dead_letters(&sink.org_id, &sink.sink_id).unwrap(),
            commits,
            policy,
            renderer: source(sink).renderer,
            metrics: metrics.metrics().sink(&sink.org_id, &sink.sink_id),
            attempt_log: Arc::clone(&attempt_log),
            contents: None,
        };
        let lag_events = context.metrics.lag_events.clone();
        let working = Box::pin(worker::run(context, stop.clone()));
        let journal = Arc::clone(journal);
        let worker = tokio::spawn(async move {
            tokio::select! {
                reached = working => reached,
                never = attempt_log.report(journal.as_ref()) => never,
            }
        });
        Self { stop, closing, worker, committer, lag_events, _metrics: metrics }
    }

    /// Stops the worker gracefully, and returns its cursor.
    pub(crate) async fn stop(self) -> Cursor {
        self.stop.cancel();
        let cursor = self.worker.await.unwrap();
        self.closing.cancel();
        self.committer.await.unwrap();
        cursor
    }

    /// Simulates a killed process: nothing more is committed.
    pub(crate) async fn crash(self) {
        self.committer.abort();
        self.worker.abort();
        assert!(self.committer.await.is_err_and(|error| error.is_cancelled()));
        assert!(self.worker.await.is_err_and(|error| error.is_cancelled()));
    }
}
