//! Changing the cluster's members: ordered at any node, done by the leader, one at a time.
//!
//! ```text
//!  order ──► any node ──► leader: check ─► record (audit, retired ids) ─► consensus: joint ─► uniform
//!                            │                                                 ▲
//!                            └── reconcile: finishes what a leader left ───────┘
//!                                           promotes learners that have caught up
//!  every member ──announce──► leader: removed? copied? moved?
//! ```
//!
//! * [`change`]: the steps common to all changes. [`plan`]: each order's checks and effects.
//! * [`announce`]: members report their start and addresses. [`reconcile`]: the leader's unprompted
//!   changes.
//! * [`watch`]: keeps addresses and removed ids at hand. * [`message`]: orders between nodes.
//! * [`order`]: orders and answers. * [`route`]: the way to the leader.
//! * [`hear`]: the leader's side of an announcement. * [`refusals`]: why a node is not taken in.

pub(super) mod announce;
pub(super) mod change;
mod hear;
pub(super) mod message;
pub(crate) mod order;
mod plan;
mod quorum;
pub(super) mod reconcile;
mod refusals;
pub(super) mod route;
#[cfg(test)]
mod tests;
pub(super) mod watch;

use peat_gateway_state::query;

use super::core::Core;
use crate::membership::{MembershipConfig, MembershipView};

/// The members as this node knows them.
pub(crate) fn membership_view(core: &Core) -> MembershipView {
    let membership = core.membership();
    let removed = query::removed_nodes(&core.store.view());
    MembershipView {
        index: membership.log_id().as_ref().map_or(0, |id| id.index),
        joint: membership.membership().get_joint_config().len() > 1,
        removed: removed.unwrap_or_else(|error| {
            tracing::error!(%error, "could not read the removed nodes");
            Vec::new()
        }),
    }
}

/// Keeps an orchestrated node from being ready without a vote.
///
/// An orchestrator stops the next node once this node is ready, and a learner doesn't make up for that node's vote.
pub(crate) fn check_counts_for_quorum(
    core: &Core,
    config: &MembershipConfig,
) -> Result<(), String> {
    if config.orchestrator.is_none() {
        return Ok(());
    }
    let membership = core.membership();
    let voter_sets = membership.membership().get_joint_config();
    match voter_sets.iter().all(|voters| voters.contains(&core.node_id().0)) {
        true => Ok(()),
        false => Err("this node has no vote yet; it gets one when it has caught up".to_owned()),
    }
}
