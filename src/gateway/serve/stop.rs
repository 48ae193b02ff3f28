//! Graceful shutdown, ordered so that no client request fails.
//!
//! ```text
//!  signal ─► /readyz 503, responses carry `connection: close`; requests are still served
//!         ─► lead time: load balancers that probe /readyz route requests elsewhere
//!         ─► a pod deleted by a rollout waits while the quorum depends on it
//!         ─► leader tasks stop and commit their last cursors
//!         ─► leadership is transferred; new requests are forwarded to the new leader
//!         ─► HTTP drains: live streams close, no new connections, GOAWAY
//!         ─► a pod removed by a StatefulSet scale-down leaves the cluster
//!         ─► Node::stop: proposals forwarded by other nodes get responses, then connections close
//! ```

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_api as api;
use peat_gateway_cluster::{Handle, Node};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::ServeError;
use super::leadership_error::LeadershipError;
use crate::kubernetes::StatefulSet;

/// Timeout for the HTTP server to stop: its own drain timeout plus a margin. After that, it is aborted.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(api::DRAIN_TIMEOUT.as_secs() + 2);

/// The HTTP server's task.
pub(super) type Http = JoinHandle<()>;
/// The leadership loop's task.
pub(super) type LeaderLoop = JoinHandle<Result<(), LeadershipError>>;

/// The tasks that run alongside the node, with the tokens that stop them.
pub(super) struct Running {
    pub(super) leadership: LeaderLoop,
    pub(super) leadership_shutdown: CancellationToken,
    pub(super) http: Http,
    pub(super) http_shutdown: CancellationToken,
    pub(super) stateful_set: Option<Arc<StatefulSet>>,
}

/// Fails `/readyz`, and waits for load balancers to notice, and for the quorum to be safe from a rollout.
pub(super) async fn announce(
    draining: &CancellationToken,
    lead: Duration,
    stateful_set: Option<&StatefulSet>,
    node: &Handle,
) {
    draining.cancel();
    info!(
        lead_ms = lead.as_millis(),
        "reporting not ready; continuing to serve requests for the drain lead time"
    );
    let lead = tokio::time::sleep(lead);
    match stateful_set {
        Some(set) => Box::pin(set.drain_safely(node, lead)).await,
        None => lead.await,
    }
}

/// Stops everything in order. `transfer_leadership` is whether the node is healthy enough to transfer leadership and
/// stop cleanly; otherwise it is abandoned.
///
/// # Errors
/// The leader tasks didn't stop, or one panicked.
pub(super) async fn end(
    node: Node,
    running: Running,
    transfer_leadership: bool,
) -> Result<(), ServeError> {
    running.leadership_shutdown.cancel();
    let leader_work = running.leadership.await;
    if transfer_leadership {
        // Transfer leadership before HTTP drains, so that in-flight requests are retried on the new leader
        // while this node is still serving.
        node.transfer_leadership().await;
    }
    running.http_shutdown.cancel();
    drain(running.http).await;
    if transfer_leadership {
        if let Some(set) = running.stateful_set {
            Box::pin(set.leave_if_scaled_down(&node.handle(), node.removed())).await;
        }
        node.stop().await;
        info!("the node has stopped");
    } else {
        node.abandon().await
    }
    leader_work_ended(leader_work)
}

fn leader_work_ended(
    ended: Result<Result<(), LeadershipError>, JoinError>,
) -> Result<(), ServeError> {
    match ended {
        Ok(result) => Ok(result?),
        Err(panic) => Err(ServeError::Failed(format!("a leader task panicked: {panic}"))),
    }
}

async fn drain(mut http: Http) {
    match tokio::time::timeout(DRAIN_TIMEOUT, &mut http).await {
        Ok(Ok(())) => {}
        Ok(Err(panic)) => error!(%panic, "the HTTP server panicked"),
        Err(_) => {
            error!(
                "aborting requests that were still in flight after {} s",
                DRAIN_TIMEOUT.as_secs()
            );
            http.abort();
        }
    }
}
