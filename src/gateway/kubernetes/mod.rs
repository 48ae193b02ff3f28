//! Tracks the StatefulSet that this node's pod belongs to. Runs only if `PEAT_STATEFUL_SET` is set.
//!
//! ```text
//!   StatefulSet: replicas ───► founding   which pods bootstrap, unless the ConfigMap already names a cluster
//!                         └──► members    a new volume replaces a lost one; scaled-down pods leave
//!   leadership ──────────────► label      only the leader's pod has the label that the mesh Service selects
//! ```
//!
//! Kubernetes only specifies the desired state. Each membership change is a command like an operator's, which
//! consensus validates, audits and commits. While the API server is unreachable, nothing changes and the gateway
//! keeps serving.

mod bootstrap;
mod client;
mod label;
mod members;
mod pods;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{Handle, InitialMembers, Leadership};
use peat_gateway_config as config;
use peat_gateway_control::notices::Notices;
use prometheus::{IntGaugeVec, Opts, Registry};
use tokio::sync::watch;

use client::Client;

/// Interval between polls of the API server. A leadership change triggers an immediate poll.
const INTERVAL: Duration = Duration::from_secs(2);

/// This node as a pod of a StatefulSet.
pub(crate) struct StatefulSet {
    client: Client,
    /// The StatefulSet's name.
    name: String,
    /// This pod's name, which is also this node's member name.
    pod: String,
    founders: watch::Sender<InitialMembers>,
}

impl StatefulSet {
    /// Reads the service account's files. Returns `None` if no StatefulSet is configured.
    ///
    /// # Errors
    /// The files can't be used, or this node isn't named like a pod of the StatefulSet.
    pub(crate) fn of(cluster: &config::Cluster) -> Result<Option<Arc<Self>>, String> {
        let (Some(name), Some(url)) = (cluster.stateful_set.clone(), &cluster.kubernetes_url)
        else {
            return Ok(None);
        };
        let pod = cluster.node_name.clone().unwrap_or_default();
        if pods::ordinal(&name, &pod).is_none() {
            return Err(format!(
                "this node is named {pod}, but the pods are named {name}-0, {name}-1 and so on; set \
                 PEAT_NODE_NAME to the pod's name"
            ));
        }
        let client = Client::new(url, &cluster.kubernetes_account_dir)?;
        let pending =
            InitialMembers::Nobody("the first response from the Kubernetes API".to_owned());
        Ok(Some(Arc::new(Self { client, name, pod, founders: watch::Sender::new(pending) })))
    }

    /// Watches which nodes may bootstrap a new cluster.
    pub(crate) fn founders(&self) -> watch::Receiver<InitialMembers> {
        self.founders.subscribe()
    }

    /// Tracks the StatefulSet for as long as the future is polled.
    pub(crate) async fn follow(
        self: Arc<Self>,
        node: Handle,
        notices: Notices,
        registry: Registry,
    ) {
        let help =
            "1 while a Kubernetes reconciliation task is failing; /health reports the reason";
        let failing = IntGaugeVec::new(Opts::new("peat_kubernetes_failing", help), &["duty"])
            .expect("the name is a valid metric name");
        if let Err(error) = registry.register(Box::new(failing.clone())) {
            tracing::error!(%error, "failed to register metric; each node needs its own registry");
        }
        let reconciler = Reconciler { node: &node, notices, failing };
        // The tasks run concurrently, so that a slow membership change never delays the label.
        tokio::join!(
            reconciler.repeat("kubernetes_founding", || self.reconcile_bootstrap(&node)),
            reconciler.repeat("kubernetes_members", || self.reconcile_members(&node)),
            reconciler.repeat("kubernetes_label", || self.reconcile_label(&node)),
        );
    }
}

/// Runs reconciliation tasks in a loop, and reports their failures in `/health`, the log and the metrics.
struct Reconciler<'n> {
    node: &'n Handle,
    notices: Notices,
    failing: IntGaugeVec,
}

impl Reconciler<'_> {
    async fn repeat<F>(&self, duty: &'static str, once: impl Fn() -> F)
    where
        F: Future<Output = Result<(), String>>,
    {
        let mut leadership = self.node.leadership();
        loop {
            let problem = once().await.err();
            self.failing.with_label_values(&[duty]).set(problem.is_some().into());
            if self.notices.set(duty, problem.clone())
                && let Some(problem) = problem
            {
                tracing::warn!(duty, "{problem}");
            }
            tokio::select! {
                Ok(()) = leadership.changed() => {}
                () = tokio::time::sleep(INTERVAL) => {}
            }
        }
    }
}

/// Returns whether this node is the leader and in contact with a quorum. A partitioned leader may still reach
/// the API server, but must leave Kubernetes updates to its successor.
fn leads(node: &Handle) -> bool {
    let leadership = *node.leadership().borrow();
    matches!(leadership, Leadership::Leader { .. }) && node.check_readiness().is_ok()
}
