//! Leadership transfer. All transfers go through this module, whatever their reason.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::ids::NodeId;
use thiserror::Error;

use super::core::{Core, SharedCore};
use crate::raft::TypeConfig;

/// How long another voter may take to take over before this leader stops sending heartbeats.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why leadership was not transferred. Either this node is still the leader, or another node already is.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum TransferError {
    /// This node isn't the leader.
    #[error("this node is not the leader")]
    NotLeader,
    /// The target is not a voter, or is this node.
    #[error("node {0} is not one of this cluster's other voters")]
    NotAVoter(NodeId),
    /// There is no other voter.
    #[error("there is no other voter")]
    NoOther,
    /// No other node took over in time: it may be down, or too far behind.
    #[error("node {0} did not take over in time; is it up, and close to the leader's log?")]
    TimedOut(NodeId),
    /// Raft has shut down on this node.
    #[error("consensus stopped on this node")]
    Ended,
}

/// Transfers leadership to `to`, or to the most up-to-date voter, and waits until another node is the
/// leader.
///
/// # Errors
/// See [`TransferError`].
pub(crate) async fn transfer_leadership(
    core: &Core,
    to: Option<NodeId>,
    timeout: Duration,
) -> Result<NodeId, TransferError> {
    let metrics = core.raft.metrics().borrow_watched().clone();
    let own = core.node_id().0;
    if metrics.current_leader != Some(own) {
        return Err(TransferError::NotLeader);
    }
    let replication = metrics.replication.ok_or(TransferError::NotLeader)?;
    let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
    let target = match to {
        Some(to) if to.0 == own || !voters.contains(&to.0) => {
            return Err(TransferError::NotAVoter(to));
        }
        Some(to) => to.0,
        None => replication
            .into_iter()
            .filter(|(node, _)| *node != own && voters.contains(node))
            .max_by_key(|(node, matched)| {
                // A voter with a wrong clock would only transfer leadership again.
                let matched = matched.as_ref().map(|position| position.index);
                (!core.clocks.is_wrong(*node), matched)
            })
            .map(|(node, _)| node)
            .ok_or(TransferError::NoOther)?,
    };
    core.record_quorum_ack();
    let triggered = core.raft.trigger().transfer_leader(target).await;
    triggered.map_err(|_| TransferError::Ended)?;
    let others_lead = |metrics: &openraft::RaftMetrics<TypeConfig>| {
        metrics.current_leader.is_some_and(|leader| leader != own)
    };
    let wait = core.raft.wait(Some(timeout));
    let metrics = wait.metrics(others_lead, "leadership transferred").await;
    let leader = metrics.ok().and_then(|metrics| metrics.current_leader);
    leader.map(NodeId).ok_or(TransferError::TimedOut(NodeId(target)))
}

/// Transfers leadership to another voter. If that fails and this node has a stalled disk or corrupt data, it
/// stops sending heartbeats, which forces the voters to hold an election.
///
/// Heartbeats stay off until the alarm that caused this is cleared.
pub(super) async fn stop_leading(core: SharedCore) {
    match transfer_leadership(&core, None, TRANSFER_TIMEOUT).await {
        Ok(node) => tracing::warn!(%node, "transferred leadership"),
        Err(TransferError::NotLeader | TransferError::NoOther) => {}
        // With a stalled disk, this node can't persist the new leader's term, so even a successful
        // transfer times out here.
        Err(error) if core.health.unhealthy_reason().is_some() => {
            tracing::warn!(%error, "leadership transfer may have failed; stopping heartbeats to force an election");
            core.raft.runtime_config().heartbeat(false);
        }
        Err(error) => tracing::warn!(%error, "could not transfer leadership"),
    }
}

/// Lets this node campaign and send heartbeats again, unless another alarm prevents it.
pub(super) fn resume_leading(core: &Core) {
    core.update_election_eligibility();
    if core.health.unhealthy_reason().is_none() {
        core.raft.runtime_config().heartbeat(true);
    }
}
