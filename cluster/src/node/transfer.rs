//! Transfers of leadership. Every reason for a transfer leads here.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::ids::NodeId;
use thiserror::Error;

use super::core::{Core, SharedCore};
use crate::raft::TypeConfig;

/// How long another voter may take to take over before this leader falls silent.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why leadership was not handed on. This node leads on, or another one does already.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum TransferError {
    /// This node doesn't lead.
    #[error("this node is not the leader")]
    NotLeader,
    /// The node that was named has no vote, or is this one.
    #[error("node {0} is no other voter of this cluster")]
    NotAVoter(NodeId),
    /// There is no other voter.
    #[error("no other node has a vote")]
    NoOther,
    /// No other node took over in time: it may be down, or too far behind.
    #[error("node {0} did not take over in time; is it up, and close to the leader's log?")]
    TimedOut(NodeId),
    /// Consensus ended on this node.
    #[error("consensus ended on this node")]
    Ended,
}

/// Hands leadership to `to`, or to the voter that is closest to this leader's log, and waits until
/// another node leads.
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
                // A voter whose clock is wrong would hand leadership on again.
                let matched = matched.as_ref().map(|position| position.index);
                (!core.clocks.is_wrong(*node), matched)
            })
            .map(|(node, _)| node)
            .ok_or(TransferError::NoOther)?,
    };
    core.note_quorum();
    let handed = core.raft.trigger().transfer_leader(target).await;
    handed.map_err(|_| TransferError::Ended)?;
    let others_lead = |metrics: &openraft::RaftMetrics<TypeConfig>| {
        metrics.current_leader.is_some_and(|leader| leader != own)
    };
    let wait = core.raft.wait(Some(timeout));
    let metrics = wait.metrics(others_lead, "leadership handed on").await;
    let leader = metrics.ok().and_then(|metrics| metrics.current_leader);
    leader.map(NodeId).ok_or(TransferError::TimedOut(NodeId(target)))
}

/// Transfers leadership to another voter. If that fails, this node falls silent, which makes the
/// voters hold an election.
///
/// Silence lasts until the alarm that asked for it is cleared.
pub(super) async fn stop_leading(core: SharedCore) {
    match transfer_leadership(&core, None, TRANSFER_TIMEOUT).await {
        Ok(node) => tracing::warn!(%node, "leadership is handed on"),
        Err(TransferError::NotLeader | TransferError::NoOther) => {}
        // With a stuck disk this node can't store the new leader's term, so even a successful
        // transfer times out here.
        Err(error) if core.health.unfit().is_some() => {
            tracing::warn!(%error, "leadership may not be handed on; this node falls silent");
            core.raft.runtime_config().heartbeat(false);
        }
        Err(error) => tracing::warn!(%error, "could not hand on leadership"),
    }
}
