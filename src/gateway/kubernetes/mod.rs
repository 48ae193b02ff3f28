//! Tracks the StatefulSet that this node's pod belongs to. Runs only if `PEAT_STATEFUL_SET` is set.
//!
//! ```text
//!   StatefulSet: replicas ───► founding   which pods bootstrap, unless the ConfigMap already names a cluster
//!                         └──► members    a new volume replaces a lost one; scaled-down pods leave
//!   member health ───────────► rollout    a rolling update pauses while it would lose the quorum
//!   leadership ──────────────► label      only the leader's pod has the label that the mesh Service selects
//! ```
//!
//! Kubernetes only specifies the desired state. Each membership change is a command like an operator's, which
//! consensus validates, audits and commits. While the API server is unreachable, nothing changes and the gateway
//! keeps serving.

mod bootstrap;
mod client;
mod error;
mod label;
mod members;
mod pods;
mod rollout;
pub(crate) mod secrets;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{Handle, InitialMembers, Leadership};
use peat_gateway_config as config;
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use prometheus::{IntGauge, IntGaugeVec, Registry};
use tokio::sync::watch;

use client::Client;
pub(crate) use error::Remedy;
use error::{ReconcileError, SetupError};
use rollout::decide::Restart;
pub(crate) use rollout::job as repair;

/// Interval between polls of the API server. A leadership change triggers an immediate poll.
const INTERVAL: Duration = Duration::from_secs(2);

/// This node as a pod of a StatefulSet.
pub(crate) struct StatefulSet {
    client: Client,
    /// The StatefulSet's name.
    name: String,
    /// This pod's name, which is also this node's member name. Empty in the repair Job, which isn't a member.
    pod: String,
    initial_members: watch::Sender<InitialMembers>,
    restart: Restart,
}

impl StatefulSet {
    /// Reads the service account's files. Returns `None` if no StatefulSet is configured.
    ///
    /// # Errors
    /// The files can't be used, or this node isn't named like a pod of the StatefulSet.
    pub(crate) fn of(cluster: &config::Cluster) -> Result<Option<Arc<Self>>, SetupError> {
        let Some(name) = cluster.stateful_set.clone() else { return Ok(None) };
        let Some(url) = &cluster.kubernetes_url else { return Ok(None) };
        let pod = cluster.node_name.clone().unwrap_or_default();
        if pods::ordinal(&name, &pod).is_none() {
            return Err(SetupError::NotAPod { node: pod, set: name });
        }
        let client = Client::new(url, &cluster.kubernetes_account_dir)?;
        Ok(Some(Arc::new(Self::new(client, name, pod))))
    }

    fn new(client: Client, name: String, pod: String) -> Self {
        let pending =
            InitialMembers::Nobody("the first response from the Kubernetes API".to_owned());
        let initial_members = watch::Sender::new(pending);
        let restart = Restart::default();
        Self { client, name, pod, initial_members, restart }
    }

    /// Watches which nodes may bootstrap a new cluster.
    pub(crate) fn initial_members(&self) -> watch::Receiver<InitialMembers> {
        self.initial_members.subscribe()
    }

    /// Tracks the StatefulSet for as long as the future is polled.
    pub(crate) async fn follow(
        self: Arc<Self>,
        node: Handle,
        problems: ProblemRegistry,
        registry: Registry,
    ) {
        let failing = register(&registry, catalog::KUBERNETES_FAILING.int_gauge_vec());
        let waiting = register(&registry, catalog::ROLLOUT_WAITING.int_gauge());
        let reconciler = Reconciler { set: self, node, problems, failing, waiting };
        let repeat = |duty, kind, interval| reconciler.clone().repeat(duty, kind, interval);
        // The tasks run concurrently, so that a slow membership change never delays the label.
        tokio::join!(
            repeat(Duty::Bootstrap, ProblemKind::KUBERNETES_BOOTSTRAP, INTERVAL),
            repeat(Duty::Members, ProblemKind::KUBERNETES_MEMBERS, INTERVAL),
            repeat(Duty::Label, ProblemKind::KUBERNETES_LABEL, INTERVAL),
            repeat(Duty::Rollout, ProblemKind::KUBERNETES_ROLLOUT, rollout::INTERVAL),
        );
    }
}

#[derive(Clone, Copy)]
enum Duty {
    Bootstrap,
    Members,
    Label,
    Rollout,
}

/// Runs reconciliation tasks periodically, and reports their failures in `/health`, the log and the metrics.
#[derive(Clone)]
struct Reconciler {
    set: Arc<StatefulSet>,
    node: Handle,
    problems: ProblemRegistry,
    failing: IntGaugeVec,
    waiting: IntGauge,
}

impl Reconciler {
    async fn repeat(self, duty: Duty, kind: ProblemKind, interval: Duration) {
        let leadership = self.node.leadership();
        let reconcile = async move || {
            let error = Box::pin(self.reconcile(duty)).await.err();
            self.failing.with_label_values(&[kind.name]).set(error.is_some().into());
            if let Some(problem) = self.report(kind, error) {
                tracing::warn!(duty = kind.name, "{problem}");
            }
            Ok(())
        };
        let schedule = Periodic::new("reconcile with Kubernetes", interval);
        schedule.wake_on(leadership).run(reconcile).await;
    }

    async fn reconcile(&self, duty: Duty) -> Result<(), ReconcileError> {
        match duty {
            Duty::Bootstrap => self.set.reconcile_bootstrap(&self.node).await,
            Duty::Members => self.set.reconcile_members(&self.node).await,
            Duty::Label => Ok(self.set.reconcile_label(&self.node).await?),
            Duty::Rollout => {
                let reason = Box::pin(self.set.reconcile_rollout(&self.node)).await?;
                self.waiting.set(reason.is_some().into());
                if let Some(problem) = self.report(ProblemKind::ROLLOUT, reason) {
                    tracing::warn!("{problem}");
                }
                Ok(())
            }
        }
    }

    /// Reports or clears a problem. Returns it if it is new, so that it is logged only once.
    fn report(&self, kind: ProblemKind, error: Option<impl Remedy>) -> Option<Diagnosis> {
        let problem = error.map(|error| error.diagnosis());
        let has_changed = self.problems.diagnose(kind, problem.clone());
        problem.filter(|_| has_changed)
    }
}

/// Returns whether this node is the leader and in contact with a quorum. A partitioned leader may still reach
/// the API server, but must leave Kubernetes updates to its successor.
fn leads(node: &Handle) -> bool {
    let leadership = *node.leadership().borrow();
    matches!(leadership, Leadership::Leader { .. }) && node.check_readiness().is_ok()
}
