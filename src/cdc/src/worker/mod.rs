//! The delivery worker of one sink: a single loop that owns the lanes, circuit breaker and progress.
//!
//! ```text
//!   feed ──batch──► pending ──take──► lanes ──start──► attempts (futures, bounded)
//!                                       ▲                  │
//!                          parked ◄─────┼──── failed ──────┤
//!                                       │                  ├── failed permanently ──► dead-letter sync
//!                    dead letters ──────┘                  └── delivered ──► progress ──► committer
//! ```

mod checks;
pub(super) mod evidence;
pub(super) mod failures;
mod lookahead;
mod monitoring;
mod objects;
mod probes;
mod restatement;
mod spans;
mod submission;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use peat_gateway_cluster::Changes;
#[cfg(feature = "mutants")]
use peat_gateway_cluster::bugs::{Bug, is_injected};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::delivery_memory::Charged;
use peat_gateway_host::trace::{self as trace, TraceContext};
use peat_gateway_state::record::{Cursor, DeadLetter, Sink};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::checks::Checks;
use self::evidence::{Evidence, Start};
use self::monitoring::age_seconds;
use self::probes::Probes;
use self::spans::DeliverySpans;
use super::attempt_log::{self, AttemptLog};
use super::backfill::InFlight;
use super::batch::Source;
use super::circuit_breaker::CircuitBreaker;
use super::committer::Pending;
use super::content::Contents;
use super::dead_letter_sync::{DeadLetterSync, Task};
use super::feed::{self, ChargedBatch};
use super::journal::Journal;
use super::lanes::Lanes;
use super::metrics::SinkMetrics;
use super::progress::Progress;
use super::render::Renderer;
use super::retry::RetryPolicy;
use super::sinks::{Delivery, DeliveryLimits, Destination, Failure, Receipt};
use super::throttle::Throttle;

/// Grace period for in-flight attempts when the worker stops. The next worker retries any attempts that don't
/// finish in time.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_millis(1000);
/// Interval between lag measurements, and between looks at the dead letters' retry schedule.
const LAG_INTERVAL: Duration = Duration::from_secs(1);

/// Everything that a worker needs to deliver to one sink.
pub(crate) struct WorkerContext<J> {
    /// The worker's access to the journal and to the cluster's commands.
    pub(crate) journal: Arc<J>,
    /// The sink's configuration when the worker started.
    pub(crate) sink: Sink,
    /// Where the sink's events are sent.
    pub(crate) destination: Arc<dyn Destination>,
    /// Encodes the sink's events.
    pub(crate) renderer: Arc<Renderer>,
    /// The committed cursor from which the worker resumes.
    pub(crate) cursor: Cursor,
    /// The sink's dead letters when the worker started.
    pub(crate) dead_letters: Vec<DeadLetter>,
    /// The committer's queue, to which the worker submits its progress.
    pub(crate) commits: Arc<Pending>,
    /// The retry delays for each class of failure.
    pub(crate) policy: RetryPolicy,
    /// The sink's counters and gauges.
    pub(crate) metrics: SinkMetrics,
    /// The attempt log, which records attempts and failures.
    pub(crate) attempt_log: Arc<AttemptLog>,
    /// The document snapshots to deliver first, if the sink is catching up from current content.
    pub(crate) contents: Option<Contents>,
}

/// A completed delivery attempt.
struct Attempt {
    lane: usize,
    start: Start,
    batch: Vec<Delivery>,
    result: Result<Receipt, Failure>,
    duration: Duration,
    trace: Option<TraceContext>,
}

/// Delivers until `stop` is canceled or the destination loses data, then drains in-flight attempts for up to [`DRAIN_TIMEOUT`]. Returns the
/// final cursor, for the next worker in this process. The same progress is submitted to the committer.
pub(crate) async fn run<J: Journal>(
    mut context: WorkerContext<J>,
    stop: CancellationToken,
) -> Cursor {
    let (sender, mut batches) = mpsc::channel(feed::BATCHES_AHEAD);
    let contents = context.contents.take();
    let mut worker = Worker::new(context);
    let after = worker.progress.acknowledged();
    let journal = Arc::clone(&worker.journal);
    let source = Arc::clone(&worker.source);
    let reading = tokio::spawn(feed::run(journal, source, contents, after, sender));
    worker.work(&mut batches, &stop).await;
    drop(batches);
    reading.abort();
    worker.drain().await;
    stop.run_until_cancelled(worker.request_repair()).await;
    worker.cursor()
}

struct Worker<J> {
    journal: Arc<J>,
    sink: Sink,
    source: Arc<Source>,
    destination: Arc<dyn Destination>,
    limits: DeliveryLimits,
    commits: Arc<Pending>,
    policy: RetryPolicy,
    metrics: SinkMetrics,
    attempt_log: Arc<AttemptLog>,
    /// The cursor's round when this worker started.
    round: Option<u64>,
    /// Size in bytes of an event that could not be dead-lettered because the dead-letter queue was full.
    blocked_event_bytes: Option<usize>,
    /// Events from the feed that aren't in a lane yet.
    pending: VecDeque<Delivery>,
    /// The last sequence of the batch that `pending` came from.
    pending_through: u64,
    lanes: Lanes,
    breaker: CircuitBreaker,
    throttle: Throttle,
    /// Until when new events accumulate, if the destination lingers.
    lingers_until: Option<Instant>,
    /// The newest event that the destination accepted, and when.
    last_accepted: Option<(Delivery, Instant)>,
    backfill: InFlight,
    progress: Progress,
    dead_letters: DeadLetterSync<J>,
    evidence: Evidence,
    /// Count `pending` and the lanes against the memory budget.
    pending_charge: Option<Box<dyn Charged>>,
    lanes_charge: Option<Box<dyn Charged>>,
    probes: Probes,
    checks: Checks,
    /// The number of failed attempts since the last success.
    failed_attempts: u64,
    /// The sink's total of events that the destination has accepted.
    delivered: u64,
    submitted_checkpoint: Option<String>,
    attempts: FuturesUnordered<BoxFuture<'static, Attempt>>,
    parked: FuturesUnordered<BoxFuture<'static, usize>>,
    /// When to submit progress next; `None` if there is nothing to submit.
    submit_at: Option<Instant>,
    submitted_at: Option<Instant>,
}

impl<J: Journal> Worker<J> {
    fn new(context: WorkerContext<J>) -> Self {
        let limits = context.destination.limits();
        let lanes = Lanes::new(limits, context.destination.linger());
        let source = Arc::new(Source { sink: context.sink.clone(), renderer: context.renderer });
        Self {
            progress: Progress::resume(&context.cursor),
            dead_letters: DeadLetterSync::new(
                Arc::clone(&context.journal),
                Arc::clone(&source),
                context.policy,
                context.dead_letters,
            ),
            source,
            evidence: Evidence::resume(&context.cursor),
            pending_charge: None,
            lanes_charge: context.journal.memory().map(|memory| memory.charge(0)),
            probes: Probes::default(),
            checks: Checks::default(),
            failed_attempts: 0,
            delivered: context.cursor.delivered.unwrap_or(0),
            submitted_checkpoint: context.cursor.checkpoint,
            journal: context.journal,
            sink: context.sink,
            destination: context.destination,
            limits,
            commits: context.commits,
            policy: context.policy,
            metrics: context.metrics,
            attempt_log: context.attempt_log,
            round: context.cursor.round,
            blocked_event_bytes: None,
            pending: VecDeque::new(),
            pending_through: 0,
            lanes,
            breaker: CircuitBreaker::new(Instant::now()),
            throttle: Throttle::default(),
            lingers_until: None,
            last_accepted: None,
            backfill: InFlight::default(),
            attempts: FuturesUnordered::new(),
            parked: FuturesUnordered::new(),
            submit_at: None,
            submitted_at: None,
        }
    }

    async fn work(&mut self, batches: &mut mpsc::Receiver<ChargedBatch>, stop: &CancellationToken) {
        let mut lag = tokio::time::interval(LAG_INTERVAL);
        lag.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut changes = self.journal.changes();
        // The dead letters were read before the watch started, so reload them to pick up any changes made
        // in between.
        self.dead_letters.mark_stale();
        let mut seen = changes.borrow().letters;
        self.start_check();
        while self.checks.loss.is_none() {
            self.take();
            self.pending_charge.take_if(|_| self.pending.is_empty());
            self.lanes_charge.iter_mut().for_each(|charge| charge.set(self.lanes.bytes()));
            let paced_until = self.start();
            let half_opens_at = self.breaker.half_opens_at(Instant::now());
            self.dead_letters.start_operations(half_opens_at.is_none() && self.has_room(0));
            tokio::select! {
                () = stop.cancelled() => return,
                Some(attempt) = self.attempts.next() => self.finish(attempt),
                Some(lane) = self.parked.next() => self.lanes.wake(lane),
                () = until(self.probes.next_at) => self.probe(),
                Some(probe) = self.probes.ahead.next() => self.finish_probe_ahead(probe),
                () = until(self.checks.next_at) => self.start_check(),
                Some(result) = self.checks.running.next() => self.finish_check(result),
                Some(task) = self.dead_letters.next() => self.run_task(task),
                Some(newest) = dead_letters_changed(&mut changes, seen) => {
                    seen = newest;
                    self.dead_letters.mark_stale();
                }
                batch = batches.recv(), if self.pending.is_empty() => match batch {
                    Some(batch) => self.accept(batch),
                    None => {
                        // The feed runs until its receiver is dropped, so it must have panicked. The
                        // supervisor restarts this sink.
                        tracing::error!(sink = %self.sink.sink_id, "the feed exited unexpectedly");
                        return;
                    }
                },
                () = until(self.submit_at) => self.submit(),
                () = until(half_opens_at) => {}
                () = until(paced_until) => {}
                _ = lag.tick() => self.tick(),
            }
        }
    }

    /// Waits a limited time for in-flight attempts, then submits the final progress.
    async fn drain(&mut self) {
        // These could hold the connection that an attempt is waiting for.
        self.checks.running.clear();
        self.probes.ahead.clear();
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while let Ok(Some(attempt)) = tokio::time::timeout_at(deadline, self.attempts.next()).await
        {
            self.finish(attempt);
        }
        let stored = self.dead_letters.finish(deadline).await;
        self.run_task(Task::Acknowledge(stored));
        if self.submit_at.is_some() {
            self.submit();
        }
    }

    fn accept(&mut self, charged: ChargedBatch) {
        self.pending_charge = charged.charge;
        let batch = charged.batch;
        if let Some(done) = batch.backfilled {
            self.backfill = InFlight::new(&batch.deliveries, done);
        }
        self.pending_through = batch.through;
        self.pending = batch.deliveries.into();
        if self.pending.is_empty() {
            self.progress.skip_through(batch.through);
            self.schedule_submit();
        }
    }

    /// Moves pending events into the lanes while there is room.
    fn take(&mut self) {
        while let Some(next) = self.pending.front() {
            // Every earlier event was either taken or filtered out. Advancing past them may free a range in
            // a full cursor.
            let is_backfill = next.is_backfill();
            if !is_backfill {
                self.progress.skip_through(next.sequence.saturating_sub(1));
            }
            let is_blocked = self.dead_letters.queue.blocks(next);
            let bytes = next.body.len();
            let has_room = if is_blocked {
                self.dead_letters.queue.has_room(bytes)
            } else {
                self.has_room(bytes)
            };
            // One folder that fails leaves more gaps than a cursor can store, and must not delay the others.
            let may_take =
                is_backfill || self.limits.writes_objects || self.progress.may_take(next.sequence);
            if !has_room || !may_take {
                return;
            }
            let queue = &mut self.dead_letters.queue;
            let Some(delivery) = self.pending.pop_front() else { return };
            let sequence = delivery.sequence;
            if is_backfill
                || (!self.progress.is_acknowledged(sequence) && !queue.contains(sequence))
            {
                if !is_backfill {
                    self.progress.take(sequence, delivery.observed_at);
                }
                if is_blocked {
                    queue.dead_letter(&delivery, 0, None);
                } else {
                    self.note_backlog(&delivery);
                    self.lanes.push(delivery);
                }
            }
            if self.pending.is_empty() {
                self.progress.skip_through(self.pending_through);
                self.schedule_submit();
            }
        }
    }

    /// Starts as many attempts as the destination and the circuit breaker allow. Returns when to try again, if an
    /// attempt has to wait for its turn.
    fn start(&mut self) -> Option<Instant> {
        let now = Instant::now();
        let lingers_until = self.release_accumulated(now);
        while self.lanes.has_ready()
            && self.attempts.len() < self.limits.attempts_max
            && self.breaker.admits(self.attempts.len(), now)
            && self.probes.ahead.is_empty()
        {
            if let Some(at) = self.throttle.next_at().filter(|at| *at > now) {
                return Some(at);
            }
            let (lane, batch) = self.lanes.next_attempt()?;
            self.throttle.record_start(now);
            self.metrics.in_flight.add(count(batch.len()));
            #[cfg(feature = "mutants")]
            if is_injected(Bug::CursorBeforeDelivery) {
                batch.iter().for_each(|delivery| self.progress.acknowledge(delivery.sequence));
                self.schedule_submit();
            }
            let destination = Arc::clone(&self.destination);
            let start = self.evidence.start();
            let spans = DeliverySpans::start(&self.sink, &batch);
            self.attempts.push(Box::pin(async move {
                let trace = spans.first();
                let result = trace::scoped(trace, destination.deliver(&batch)).await;
                spans.end(&result);
                Attempt { lane, start, batch, result, duration: now.elapsed(), trace }
            }));
        }
        lingers_until
    }

    fn finish(&mut self, attempt: Attempt) {
        let Attempt { lane, start, batch, result, duration, trace } = attempt;
        let _entered = trace::enter(trace);
        self.attempt_log.record_attempt(attempt_log::attempt(&batch, &result, duration));
        self.metrics.in_flight.sub(count(batch.len()));
        #[cfg(feature = "mutants")]
        let result = match result {
            Err(_) if is_injected(Bug::RefusalAsDelivery) => Ok(Receipt::default()),
            result => result,
        };
        match &result {
            Err(failure) if self.repeats_objects(lane, &batch, failure) => {
                self.lanes.repeat(lane, batch.len(), failure.is_ambiguous)
            }
            _ => self.lanes.resize(lane, batch.len(), duration, result.is_ok()),
        }
        match result {
            Ok(receipt) => {
                self.metrics.duplicates.inc_by(receipt.duplicates);
                self.succeed(lane, start, batch);
            }
            Err(failure) => {
                self.metrics.attempt(Some(failure.class));
                self.metrics.retries.inc();
                self.fail(lane, start, batch, &failure);
            }
        }
    }

    fn succeed(&mut self, lane: usize, start: Start, mut batch: Vec<Delivery>) {
        let now = Instant::now();
        self.metrics.attempt(None);
        self.metrics.delivered.inc_by(batch.len() as u64);
        self.delivered += batch.len() as u64;
        self.breaker.record_response(now);
        self.throttle.record_success(now);
        self.evidence.record_success(start);
        self.evidence.clear(lane, batch.last().map_or(0, |last| last.sequence));
        self.failed_attempts = 0;
        self.release_held();
        self.attempt_log.record_recovery();
        let latency = self.metrics.latency.local();
        let now_ms = unix_ms();
        for delivery in &batch {
            if delivery.is_from_journal() {
                latency.observe(age_seconds(delivery.observed_at, now_ms));
            }
            match (delivery.is_backfill(), delivery.is_dead_letter) {
                (true, _) => self.backfill.settle(delivery.sequence),
                (false, true) => self.settle_dead_letter(delivery),
                (false, false) => self.progress.acknowledge(delivery.sequence),
            }
        }
        self.lanes.complete(lane, &batch);
        self.last_accepted = batch.pop().map(|last| (last, now));
        self.schedule_submit();
    }

    /// Executes a task from the dead-letter sync.
    fn run_task(&mut self, task: Task) {
        match task {
            Task::Acknowledge(sequences) => {
                for sequence in sequences {
                    self.progress.acknowledge(sequence);
                    self.backfill.settle(sequence);
                    self.schedule_submit();
                }
            }
            Task::Redeliver(due) => due.into_iter().for_each(|delivery| self.lanes.push(delivery)),
            Task::Nothing => {}
        }
    }
}

/// Waits for a redrive or discard and returns its log index, or `None` once the channel is closed.
async fn dead_letters_changed(changes: &mut watch::Receiver<Changes>, seen: u64) -> Option<u64> {
    changes.wait_for(|now| now.letters != seen).await.ok().map(|now| now.letters)
}

/// Sleeps until `deadline`, or indefinitely if it is `None`.
async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn count(events: usize) -> i64 {
    i64::try_from(events).unwrap_or(i64::MAX)
}
