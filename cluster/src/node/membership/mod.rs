//! Membership changes. Any node accepts a request, and the leader executes requests one at a time.
//!
//! ```text
//!  request ──► any node ──► leader: validate ─► record (audit, retired IDs) ─► Raft: (joint) ─► uniform
//!                              │                                                 ▲
//!                              └── reconcile: completes interrupted changes ─────┘
//!                                             promotes learners that have caught up
//!  every member ──announce──► leader: removed? copied? moved?
//! ```
//!
//! * [`change`]: the steps common to all changes. [`plan`]: each request's validation and effects.
//! * [`announce`]: members report their boot ID and addresses. [`reconcile`]: the leader's automatic
//!   changes.
//! * [`watch`]: caches addresses and removed IDs. [`message`]: the wire encoding of requests.
//! * [`request`]: request and response types. [`route`]: forwarding to the leader.
//! * [`locate`]: finds moved members without a leader. [`search_state`]: what it shares with other tasks.
//! * [`handle_announcement`]: the receiver's side of an announcement. [`validation`]: why a node is not admitted.

pub(super) mod announce;
pub(super) mod change;
mod handle_announcement;
pub(super) mod locate;
pub(super) mod message;
mod plan;
mod quorum;
pub(super) mod reconcile;
pub(crate) mod request;
pub(super) mod route;
mod search_state;
#[cfg(test)]
mod tests;
mod validation;
pub(super) mod watch;

use peat_gateway_state::query;

use super::core::Core;
use crate::error::ReadinessError;
use crate::membership::{MembershipConfig, MembershipView};
use peat_gateway_host::causes::chain;

/// Returns this node's view of the membership.
pub(crate) fn membership_view(core: &Core) -> MembershipView {
    let membership = core.membership();
    let removed = query::removed_nodes(&core.store.view());
    MembershipView {
        index: membership.log_id().as_ref().map_or(0, |id| id.index),
        joint: membership.membership().get_joint_config().len() > 1,
        removed: removed.unwrap_or_else(|error| {
            tracing::error!(error = chain(&error), "could not read the removed nodes");
            Vec::new()
        }),
    }
}

/// Prevents an orchestrated node from reporting ready until it is a voter.
///
/// An orchestrator stops the next node once this node is ready, and a learner can't replace that node's vote.
pub(crate) fn check_is_voter(core: &Core, config: &MembershipConfig) -> Result<(), ReadinessError> {
    if config.orchestrator.is_none() {
        return Ok(());
    }
    let membership = core.membership();
    let voter_sets = membership.membership().get_joint_config();
    if voter_sets.iter().all(|voters| voters.contains(&core.node_id().0)) {
        Ok(())
    } else {
        Err(ReadinessError::NotVoter)
    }
}
