//! The supervisor: one worker per enabled sink, restarted when its sink's configuration or outbound policy changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::command::SinkUpdate;
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::record::{Cursor, Relocation, RelocationPhase, Sink};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::sync::CancellationToken;

use super::attempt_log::AttemptLog;
use super::committer::{self, Pending};
use super::content::Contents;
use super::gate::Gates;
use super::journal::{BlockingReadError, Journal, WorkError, read_blocking};
use super::metrics::Metrics;
use super::open::{self, Opened};
use super::retry::{Backoff, RetryPolicy};
use super::sinks::{Failure, NodeSettings};
use super::worker::{self, WorkerContext};
use super::{trimmer, warnings};

/// Minimum interval between reconciliations, no matter how often the configuration changes.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Maximum interval between reconciliations, so that a worker that has exited is restarted.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Timeout for the final cursor commit when delivery stops.
const FINAL_COMMIT_TIMEOUT: Duration = Duration::from_millis(700);

/// Delivery timing parameters. Tests use shorter delays.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// The backoffs after failed deliveries.
    pub(crate) retries: RetryPolicy,
    /// The backoff after a sink fails to start, for example because the key provider is unreachable.
    pub(crate) start: Backoff,
    /// The interval between trimming rounds.
    pub(crate) trim_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            retries: RetryPolicy::default(),
            start: Backoff {
                min: Duration::from_millis(100),
                first: Duration::from_secs(1),
                max: Duration::from_secs(60),
            },
            trim_interval: Duration::from_secs(2),
        }
    }
}

type SinkKey = (OrgId, SinkId);
/// The reason that a sink failed to start. For display only.
type StartError = Box<dyn std::error::Error + Send + Sync>;

/// Delivers until `shutdown` is canceled or the leader's epoch ends.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    settings: NodeSettings,
    gates: Arc<Gates>,
    metrics: Arc<Metrics>,
    timing: Timing,
    shutdown: CancellationToken,
) {
    let fenced = CancellationToken::new();
    let closing = CancellationToken::new();
    let commits = Arc::new(Pending::default());
    let committer = tokio::spawn(committer::run(
        Arc::clone(&journal),
        Arc::clone(&commits),
        closing.clone(),
        fenced.clone(),
    ));
    let trimmer_stop = CancellationToken::new();
    let trimmer = tokio::spawn(trimmer::run(
        Arc::clone(&journal),
        timing.trim_interval,
        trimmer_stop.clone(),
        fenced.clone(),
    ));
    let environment = Arc::new(Environment { journal, settings, gates, metrics, timing, commits });
    let mut workers = Workers { environment, running: BTreeMap::new() };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = fenced.cancelled() => tracing::info!("stopping delivery: another leader has taken over"),
        () = workers.supervise() => {}
    }
    trimmer_stop.cancel();
    let all: Vec<SinkKey> = workers.running.keys().cloned().collect();
    workers.stop(&all).await;
    closing.cancel();
    let mut committer = committer;
    if tokio::time::timeout(FINAL_COMMIT_TIMEOUT, &mut committer).await.is_err() {
        // No events are lost: the next leader redelivers those that these cursors would have covered.
        tracing::warn!("timed out committing the final cursors");
        committer.abort();
    }
    trimmer.abort();
}

/// The state shared by all workers.
struct Environment<J> {
    journal: Arc<J>,
    settings: NodeSettings,
    gates: Arc<Gates>,
    metrics: Arc<Metrics>,
    timing: Timing,
    commits: Arc<Pending>,
}

struct Running {
    revision: u64,
    /// The cluster version when the worker started. An upgrade restarts the worker.
    version: u16,
    /// The outbound policy that the worker's connections were checked against.
    policy: Policy,
    stop: CancellationToken,
    task: JoinHandle<Option<Cursor>>,
    /// The worker's result, once its task has been joined.
    result: Option<Result<Option<Cursor>, JoinError>>,
}

struct Workers<J> {
    environment: Arc<Environment<J>>,
    running: BTreeMap<SinkKey, Running>,
}

impl<J: Journal> Workers<J> {
    /// Starts and stops workers to match the configured sinks; never returns.
    async fn supervise(&mut self) {
        let mut changes = self.environment.journal.changes();
        let mut desired = BTreeMap::new();
        let mut moves = Vec::new();
        let mut read = None;
        loop {
            let seen = changes.borrow_and_update().sinks;
            if read != Some(seen) {
                match self.desired().await {
                    Ok(found) => {
                        (desired, moves) = found;
                        read = Some(seen);
                    }
                    Err(reason) => tracing::error!(%reason, "failed to read sinks"),
                }
            }
            self.reconcile(&desired).await;
            for stopping in moves.iter().filter(|one| one.phase == RelocationPhase::Stopping) {
                if let Err(error) = self.confirm_stop(stopping).await {
                    tracing::warn!(org = %stopping.org_id, %error, "failed to record that delivery has stopped; retrying");
                }
            }
            tokio::time::sleep(RECONCILE_INTERVAL_MIN).await;
            let changed = changes.wait_for(|newest| newest.sinks != seen);
            // Reconcile again when the sinks change or the timeout elapses.
            tokio::time::timeout(RECONCILE_INTERVAL_MAX, changed).await.ok();
        }
    }

    /// Reads the sinks that need a worker, and the moves, on a blocking thread.
    async fn desired(
        &self,
    ) -> Result<(BTreeMap<SinkKey, Sink>, Vec<Relocation>), BlockingReadError> {
        let read = |journal: &J| Ok((journal.enabled_sinks()?, journal.moves()?));
        let (mut sinks, moves) = read_blocking(&self.environment.journal, read).await?;
        sinks.retain(|sink| moves.iter().all(|one| one.org_id != sink.org_id));
        let keyed =
            sinks.into_iter().map(|sink| ((sink.org_id.clone(), sink.sink_id.clone()), sink));
        Ok((keyed.collect(), moves))
    }

    /// Commits the last cursors of an organization whose workers have exited, so that its next cluster repeats nothing.
    async fn confirm_stop(&self, stopping: &Relocation) -> Result<(), WorkError> {
        self.environment.commits.wait_until_committed(&stopping.org_id).await;
        self.environment.journal.confirm_stop(stopping).await
    }

    async fn reconcile(&mut self, desired: &BTreeMap<SinkKey, Sink>) {
        let version = self.environment.journal.version();
        let policy = self.environment.settings.outbound.get();
        let mut to_stop = Vec::new();
        for (key, running) in &mut self.running {
            let is_current = desired.get(key).is_some_and(|sink| {
                sink.revision == running.revision
                    && running.policy.is_same_for(&policy, sink.org_id.as_str())
            });
            if !is_current || running.version != version || running.task.is_finished() {
                to_stop.push(key.clone());
            } else {
                // This keeps the next comparison cheap.
                running.policy = policy.clone();
            }
        }
        let mut cursors = self.stop(&to_stop).await;
        for (key, sink) in desired {
            if !self.running.contains_key(key) {
                let previous = cursors.remove(key);
                self.start(key.clone(), sink.clone(), previous);
            }
        }
    }

    /// Stops workers concurrently and returns their final cursors.
    ///
    /// Cancel-safe: a worker is removed only after its task has been joined.
    async fn stop(&mut self, keys: &[SinkKey]) -> BTreeMap<SinkKey, Cursor> {
        let stopping = self.running.iter_mut().filter(|(key, _)| keys.contains(key));
        join_all(stopping.map(|(_, running)| async {
            running.stop.cancel();
            if running.result.is_none() {
                running.result = Some((&mut running.task).await);
            }
        }))
        .await;
        let mut cursors = BTreeMap::new();
        for key in keys {
            match self.running.remove(key).and_then(|running| running.result) {
                Some(Ok(Some(cursor))) => {
                    cursors.insert(key.clone(), cursor);
                }
                Some(Err(error)) => {
                    tracing::error!(sink = %key.1, %error, "sink worker failed");
                }
                Some(Ok(None)) | None => {}
            }
        }
        cursors
    }

    fn start(&mut self, key: SinkKey, sink: Sink, previous: Option<Cursor>) {
        let stop = CancellationToken::new();
        let revision = sink.revision;
        let version = self.environment.journal.version();
        let environment = Arc::clone(&self.environment);
        let policy = environment.settings.outbound.get();
        let node = environment.settings.with_policy(&policy);
        let task = tokio::spawn(serve(environment, node, sink, previous, stop.clone()));
        self.running.insert(key, Running { revision, version, policy, stop, task, result: None });
    }
}

/// Builds a sink's destination, retrying until that succeeds, and delivers to it.
async fn serve<J: Journal>(
    environment: Arc<Environment<J>>,
    node: NodeSettings,
    sink: Sink,
    previous: Option<Cursor>,
    stop: CancellationToken,
) -> Option<Cursor> {
    let journal = environment.journal.as_ref();
    // A read error is ignored here, because starting the sink below fails with it and reports it.
    let failure =
        journal.cursor(&sink.org_id, &sink.sink_id).ok().and_then(|cursor| cursor.last_failure);
    let attempt_log = Arc::new(AttemptLog::new(sink.clone(), failure));
    attempt_log.await_own_warnings();
    let delivering = async {
        let context = stop
            .run_until_cancelled(prepare_with_retries(
                &environment,
                &node,
                &sink,
                previous.as_ref(),
                &attempt_log,
            ))
            .await
            .flatten()?;
        tracing::info!(
            org = %sink.org_id, sink = %sink.sink_id, after = context.cursor.acknowledged, "delivery started"
        );
        tokio::select! {
            cursor = Box::pin(worker::run(context, stop.clone())) => Some(cursor),
            never = Box::pin(warnings::watch(&environment.journal, &sink, &attempt_log)) => never,
        }
    };
    tokio::select! {
        cursors = Box::pin(delivering) => cursors,
        never = Box::pin(attempt_log.report(journal)) => never,
    }
}

/// Retries until the sink starts. Its events remain in the journal in the meantime. Returns `None` if the sink has
/// been changed or deleted.
async fn prepare_with_retries<J: Journal>(
    environment: &Environment<J>,
    node: &NodeSettings,
    sink: &Sink,
    previous: Option<&Cursor>,
    attempt_log: &Arc<AttemptLog>,
) -> Option<WorkerContext<J>> {
    let mut failures = 0;
    loop {
        let reason = match prepare(environment, node, sink, previous, attempt_log).await {
            Ok(context) => return Some(context),
            // The cluster rejects reports about an outdated sink, whose worker is about to be stopped anyway.
            Err(_) if matches!(environment.journal.is_current(sink), Ok(false)) => return None,
            Err(error) => format!("could not start the sink: {error}"),
        };
        failures += 1;
        let delay = environment.timing.start.delay(failures);
        tracing::error!(org = %sink.org_id, sink = %sink.sink_id, ?delay, "{reason}; retrying");
        attempt_log.record_failure(&Failure::down(reason), delay);
        tokio::time::sleep(delay).await;
    }
}

async fn prepare<J: Journal>(
    environment: &Environment<J>,
    node: &NodeSettings,
    sink: &Sink,
    previous: Option<&Cursor>,
    attempt_log: &Arc<AttemptLog>,
) -> Result<WorkerContext<J>, StartError> {
    let journal = &environment.journal;
    let mut cursor = journal.cursor(&sink.org_id, &sink.sink_id)?;
    // The previous worker in this process may have progress that isn't committed yet.
    if let Some(previous) = previous
        && previous.round == cursor.round
        && previous.acknowledged >= cursor.acknowledged
    {
        cursor.acknowledged = previous.acknowledged;
        cursor.ahead = previous.ahead.clone();
        cursor.checkpoint = previous.checkpoint.clone().or(cursor.checkpoint);
        cursor.delivered = cursor.delivered.max(previous.delivered);
    }
    let Opened { destination, renderer } = open::for_delivery(journal, node, sink, &cursor).await?;
    let contents =
        cursor.is_catching_up().then(|| Contents::new(journal.view(), sink.clone())).transpose()?;
    if let Some(through) = contents.as_ref().map(|contents| contents.through) {
        journal.report(sink, SinkUpdate::CatchesUp(through)).await?;
    }
    Ok(WorkerContext {
        // Read after the cursor, so that this includes any event that the cursor doesn't cover and that has
        // been dead-lettered since.
        dead_letters: journal.dead_letters(&sink.org_id, &sink.sink_id)?,
        journal: Arc::clone(journal),
        commits: Arc::clone(&environment.commits),
        policy: environment.timing.retries,
        metrics: environment.metrics.sink(&sink.org_id, &sink.sink_id),
        attempt_log: Arc::clone(attempt_log),
        sink: sink.clone(),
        destination: environment.gates.guard(sink, destination, renderer.decoder.decrypts()),
        renderer,
        cursor,
        contents,
    })
}
