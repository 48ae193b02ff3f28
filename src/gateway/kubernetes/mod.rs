//! Follows the StatefulSet that this node is a pod of. Runs only where `PEAT_STATEFUL_SET` names one.
//!
//! ```text
//!   StatefulSet: replicas ───► founding   which pods make the cluster, unless the ConfigMap names a cluster already
//!                         └──► members    a new volume takes a lost one's place; pods that were scaled away leave
//!   leadership ──────────────► label      only the leader's pod has the label that the Service of meshes selects
//! ```
//!
//! Kubernetes only says what is wanted. Each change of members is an order like an operator's, which consensus checks,
//! audits and commits. While the API server can't be asked, nothing changes and the gateway serves on.

mod client;
mod founding;
mod label;
mod members;
mod pods;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cluster::{Founders, Handle, Leadership};
use peat_gateway_config as config;
use peat_gateway_control::notices::Notices;
use prometheus::{IntGaugeVec, Opts, Registry};
use tokio::sync::watch;

use client::Client;

/// Pause between two looks at the API server; a change of leadership ends the pause.
const INTERVAL: Duration = Duration::from_secs(2);

/// This node as a pod of a StatefulSet.
pub(crate) struct StatefulSet {
    client: Client,
    /// The StatefulSet's name.
    name: String,
    /// This pod's name, which is also this node's name among the members.
    pod: String,
    founders: watch::Sender<Founders>,
}

impl StatefulSet {
    /// Reads the service account's files; returns `None` where the configuration names no StatefulSet.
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
                "this node is called {pod}, and the pods are called {name}-0, {name}-1 and so on; set \
                 PEAT_NODE_NAME to the pod's name"
            ));
        }
        let client = Client::new(url, &cluster.kubernetes_account_dir)?;
        let unasked = Founders::Nobody("the first answer of the Kubernetes API".to_owned());
        Ok(Some(Arc::new(Self { client, name, pod, founders: watch::Sender::new(unasked) })))
    }

    /// Watches which nodes may make a new cluster.
    pub(crate) fn founders(&self) -> watch::Receiver<Founders> {
        self.founders.subscribe()
    }

    /// Follows the StatefulSet for as long as the future is polled.
    pub(crate) async fn follow(
        self: Arc<Self>,
        node: Handle,
        notices: Notices,
        registry: Registry,
    ) {
        let help = "1 while a duty towards Kubernetes fails; /health says why";
        let failing = IntGaugeVec::new(Opts::new("peat_kubernetes_failing", help), &["duty"])
            .expect("the name is a valid metric name");
        if let Err(error) = registry.register(Box::new(failing.clone())) {
            tracing::error!(%error, "a metric is not shown: give each node its own registry");
        }
        let duties = Duties { node: &node, notices, failing };
        // The duties run side by side, so that a slow change of members never delays the label.
        tokio::join!(
            duties.repeat("kubernetes_founding", || self.mind_founding(&node)),
            duties.repeat("kubernetes_members", || self.mind_members(&node)),
            duties.repeat("kubernetes_label", || self.mind_label(&node)),
        );
    }
}

/// Repeats duties, and shows their failures in `/health`, the log and the metrics.
struct Duties<'n> {
    node: &'n Handle,
    notices: Notices,
    failing: IntGaugeVec,
}

impl Duties<'_> {
    async fn repeat<F>(&self, duty: &'static str, once: impl Fn() -> F)
    where
        F: Future<Output = Result<(), String>>,
    {
        let mut leadership = self.node.leadership();
        loop {
            let problem = once().await.err();
            self.failing.with_label_values(&[duty]).set(problem.is_some().into());
            if self.notices.note(duty, problem.clone())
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

/// Whether this node leads and hears from a quorum. A leader that is cut off from the other nodes may still reach the
/// API server, and must leave Kubernetes to its successor.
fn leads(node: &Handle) -> bool {
    let leadership = *node.leadership().borrow();
    matches!(leadership, Leadership::Leader { .. }) && node.ready().is_ok()
}
