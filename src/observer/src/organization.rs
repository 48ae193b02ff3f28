//! Observes one organization's formations, with one pipeline, one compactor, and a task per formation.
//!
//! If the outcome of a proposal is unknown, all tasks are stopped and restarted from the committed state.
//! Only committed changes were acknowledged, so the devices resend whatever the cluster lacks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_host::causes::chain;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::query;
use peat_gateway_state::record::Formation;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::formation::{self, FormationContext};
use super::journal::Journal;
use super::journal::compaction;
use super::journal::pipeline::{self, QUEUE_ITEMS_MAX};
use super::journal::proposer::{Proposer, RestartRequired};
use super::node_state::NodeState;

/// Initial backoff before restarting the organization's tasks. Doubles while failures continue.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(200);
/// Maximum backoff before restarting the organization's tasks.
const RESTART_DELAY_MAX: Duration = Duration::from_secs(5);
/// The delays between restarts.
const RESTART_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(RESTART_DELAY_MIN)
    .with_max_delay(RESTART_DELAY_MAX)
    .without_max_times();
/// Timeout for the tasks to stop before they are aborted.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The context in which one organization's formations are observed.
#[derive(Clone)]
pub(super) struct Organization<J> {
    pub proposer: Proposer<J>,
    pub observer: NodeState,
}

impl<J: Journal> Organization<J> {
    /// Observes the formations in `formations` until `shutdown` is canceled or the sender is dropped.
    pub(super) async fn run(
        self,
        mut formations: watch::Receiver<Vec<Formation>>,
        shutdown: CancellationToken,
    ) {
        let mut delays = RESTART_BACKOFF.build();
        loop {
            let started = tokio::time::Instant::now();
            match self.observe(&mut formations, shutdown.child_token()).await {
                Ok(()) => return,
                Err(error) => {
                    if shutdown.is_cancelled() {
                        return;
                    }
                    let error = format!("failed to journal a batch: {}", chain(&error));
                    tracing::warn!(
                        org = %self.proposer.org, %error,
                        "outcome of a batch is unknown; closing all connections and restarting"
                    );
                    self.proposer.metrics.restarts.inc();
                }
            }
            if started.elapsed() > RESTART_DELAY_MAX * 2 {
                delays = RESTART_BACKOFF.build();
            }
            let delay = delays.next().unwrap_or(RESTART_DELAY_MAX);
            if shutdown.run_until_cancelled(sleep(delay)).await.is_none() {
                return;
            }
        }
    }

    /// Runs all of the organization's tasks once, until shutdown or a failure.
    async fn observe(
        &self,
        formations: &mut watch::Receiver<Vec<Formation>>,
        shutdown: CancellationToken,
    ) -> Result<(), RestartRequired> {
        let (jobs, queue) = mpsc::channel(QUEUE_ITEMS_MAX);
        let (compactions, due) = mpsc::channel(compaction::QUEUE_MAX);
        let mut tasks: JoinSet<Result<(), RestartRequired>> = JoinSet::new();
        tasks.spawn(pipeline::run(self.proposer.clone(), queue, shutdown.clone()));
        let compactor = compaction::run(self.proposer.clone(), due, shutdown.clone());
        tasks.spawn(async move {
            compactor.await;
            Ok(())
        });
        let context = FormationContext {
            proposer: self.proposer.clone(),
            jobs,
            compactions,
            observer: self.observer.clone(),
            shutdown: shutdown.clone(),
            revised: Arc::default(),
        };
        let mut observed: BTreeMap<AppId, Observed> = BTreeMap::new();
        let mut closing = BTreeMap::new();
        let outcome = loop {
            let wanted = formations.borrow_and_update().clone();
            self.reconcile(&mut observed, &mut closing, wanted, &context, &mut tasks);
            tokio::select! {
                () = shutdown.cancelled() => break Ok(()),
                changed = formations.changed() => if changed.is_err() { break Ok(()) },
                Some(ended) = tasks.join_next() => match ended {
                    Ok(Ok(())) => {}
                    Ok(Err(failure)) => break Err(failure),
                    Err(error) => break Err(error.into()),
                },
            }
        };
        shutdown.cancel();
        let all_closed =
            timeout(CLOSE_TIMEOUT, async { while tasks.join_next().await.is_some() {} });
        if all_closed.await.is_err() {
            tasks.abort_all();
        }
        outcome
    }

    /// Stops formations that are gone or have changed, and starts the missing ones.
    fn reconcile(
        &self,
        observed: &mut BTreeMap<AppId, Observed>,
        closing: &mut BTreeMap<AppId, CancellationToken>,
        wanted: Vec<Formation>,
        context: &FormationContext<J>,
        tasks: &mut JoinSet<Result<(), RestartRequired>>,
    ) {
        closing.retain(|_, ended| !ended.is_cancelled());
        observed.retain(|app, running| {
            let same = wanted.iter().any(|formation| {
                formation.app_id == *app && running.identity == self.identity(formation)
            });
            if !same {
                running.close.cancel();
                closing.insert(app.clone(), running.ended.clone());
            }
            same
        });
        for formation in wanted {
            if let Some(running) = observed.get_mut(&formation.app_id) {
                if std::mem::replace(&mut running.revision, formation.revision)
                    != formation.revision
                {
                    running.revised.notify_one();
                }
                continue;
            }
            let close = context.shutdown.child_token();
            let ended = CancellationToken::new();
            let revised = Arc::new(Notify::new());
            let running = Observed {
                identity: self.identity(&formation),
                revision: formation.revision,
                revised: revised.clone(),
                close: close.clone(),
                ended: ended.clone(),
            };
            let before = closing.remove(&formation.app_id);
            observed.insert(formation.app_id.clone(), running);
            let context = FormationContext { shutdown: close, revised, ..context.clone() };
            tasks.spawn(async move {
                let _ended = ended.drop_guard();
                if let Some(before) = before {
                    // The previous task must first release the UDP port that devices expect.
                    before.cancelled().await;
                }
                formation::run(context, formation).await
            });
        }
    }

    fn identity(&self, formation: &Formation) -> Identity {
        let rotation =
            query::rotation(&*self.proposer.journal.view(), &formation.org_id, &formation.app_id);
        Identity {
            mesh_id: formation.mesh_id.clone(),
            created_at: formation.created_at,
            static_peers: formation.static_peers.clone(),
            outbound: (!formation.static_peers.is_empty())
                .then(|| self.observer.formations.outbound_policy().of(formation.org_id.as_str())),
            mesh_slot: formation.mesh_slot,
            generation: rotation.as_ref().ok().map(|one| one.generation),
            accepts_previous_secret: rotation.is_ok_and(|one| one.accepts_previous_secret()),
        }
    }
}

struct Observed {
    identity: Identity,
    revision: u64,
    revised: Arc<Notify>,
    close: CancellationToken,
    /// Canceled when its task has exited.
    ended: CancellationToken,
}

/// The settings whose change restarts a formation: its genesis, peers and port.
#[derive(PartialEq, Eq)]
struct Identity {
    mesh_id: String,
    created_at: u64,
    static_peers: Vec<String>,
    /// The policy for the static peers, if there are any. An endpoint remembers the addresses that it has dialed, so only
    /// a new one is sure to stay within a narrower policy.
    outbound: Option<Policy>,
    mesh_slot: Option<u16>,
    /// The generation of the genesis; `None` if the read failed.
    generation: Option<u64>,
    accepts_previous_secret: bool,
}
