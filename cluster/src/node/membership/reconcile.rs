//! The leader's background reconciliation: completes an earlier leader's changes and promotes learners.
//!
//! A joint membership requires two quorums for everything, so it must not persist: a leader that finds a
//! committed one makes it uniform. A removal is final once it is recorded, so a leader that finds
//! a removed node among the members completes the change. (Raft §6)

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::command::MembershipChange;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::query;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::change::{Changes, Members, MembershipContext, Plan};
use super::plan::removing;
use super::quorum::check_quorum;
use super::request::ChangeResult;
use crate::membership::CAUGHT_UP_ENTRIES_MAX;
use crate::node::roles::RoleWatch;
use crate::status::Leadership;

/// How often the leader checks for unfinished changes and for learners to promote, while there are any.
const INTERVAL: Duration = Duration::from_millis(200);
/// Delay after a failed attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Timeout for one change, after which it is reevaluated.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// A learner that hasn't acknowledged a heartbeat for this many election timeouts is not caught up.
const SILENT_TIMEOUTS: u32 = 4;

/// The time at which each learner caught up.
type CaughtUp = BTreeMap<u64, Instant>;

/// Reconciles the membership whenever this node is the leader, until `shutdown`.
pub(crate) async fn run(members: Members<'_>, shutdown: CancellationToken) {
    let mut caught_up = CaughtUp::new();
    let mut roles = RoleWatch::new(members.core);
    let mut applied = members.core.store.applied();
    loop {
        applied.mark_unchanged();
        let delay = match members.reconcile(&mut caught_up).await {
            Ok(()) => INTERVAL,
            Err(result) => {
                tracing::info!(answer = ?result, "could not complete a membership change; retrying");
                RETRY_DELAY
            }
        };
        if members.is_settled() {
            caught_up.clear();
            tokio::select! {
                () = shutdown.cancelled() => return,
                changed = roles.changed() => if !changed { return },
                changed = applied.changed() => if changed.is_err() { return },
            }
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(delay) => {}
        }
    }
}

impl Members<'_> {
    /// Whether there is nothing to reconcile until Raft's server metrics or the applied state change.
    fn is_settled(&self) -> bool {
        if self.core.leader() != Some(self.core.node_id()) {
            return true;
        }
        let stored = self.core.membership();
        let membership = stored.membership();
        let is_member = |node: NodeId| membership.get_node(&node.0).is_some();
        membership.get_joint_config().len() == 1
            && membership.non_write_voter_ids().next().is_none()
            && query::removed_nodes(&self.core.store.view())
                .is_ok_and(|removed| !removed.iter().any(|node| is_member(node.node)))
    }

    async fn reconcile(&self, caught_up: &mut CaughtUp) -> Result<(), ChangeResult> {
        if !matches!(*self.core.leadership.borrow(), Leadership::Leader { .. }) {
            caught_up.clear();
            return Ok(());
        }
        self.track_caught_up(caught_up);
        // A request is in flight. The next round sees its result.
        let Ok(_one) = self.state.changing.try_lock() else { return Ok(()) };
        let Ok(context) = self.context().await else { return Ok(()) };
        let plan = match self.plan_unfinished(&context).await {
            Some(plan) => plan,
            None => match self.plan_auto_promotion(&context, caught_up) {
                Some(plan) => plan,
                None => return Ok(()),
            },
        };
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        self.apply_plan(&context, &self.core.own_actor(), plan, deadline).await.map(drop)
    }

    /// Plans the rest of an unfinished change. A removal waits until a majority of the remaining
    /// voters is reachable, because the cluster would otherwise become unavailable.
    async fn plan_unfinished(&self, context: &MembershipContext) -> Option<Plan> {
        if context.is_joint() {
            let changes = Changes::AddVoterIds(BTreeSet::new());
            return Some(Plan { record: MembershipChange::Finish, changes, node: 0 });
        }
        let removed = query::removed_nodes(&self.core.store.view()).ok()?;
        let left = removed.into_iter().find(|node| context.member(node.node.0).is_some())?;
        let node = left.node.0;
        let mut voters = context.voters();
        if voters.remove(&node) && check_quorum(self.core, context, &voters).await.is_err() {
            return None;
        }
        let changes = removing(context, node);
        Some(Plan { record: MembershipChange::Finish, changes, node })
    }

    /// Plans the promotion of a learner that has been caught up for `promote_after`.
    fn plan_auto_promotion(
        &self,
        context: &MembershipContext,
        caught_up: &CaughtUp,
    ) -> Option<Plan> {
        if !self.state.config.auto_promote {
            return None;
        }
        let is_due =
            caught_up.iter().find(|(_, since)| since.elapsed() >= self.state.config.promote_after);
        let node = *is_due?.0;
        context.is_learner(node).then(|| Plan {
            record: MembershipChange::Promote { node: NodeId(node), replaces: None },
            changes: Changes::AddVoterIds(BTreeSet::from([node])),
            node,
        })
    }

    /// Tracks how long each promotable learner has been caught up.
    fn track_caught_up(&self, caught_up: &mut CaughtUp) {
        let metrics = self.core.raft.metrics().borrow_watched().clone();
        let Some((replication, heartbeat)) = metrics.replication.zip(metrics.heartbeat) else {
            caught_up.clear();
            return;
        };
        let membership = &metrics.membership_config;
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let last = metrics.last_log_index.unwrap_or_default();
        let silent = self.core.timing.election_timeout_max * SILENT_TIMEOUTS;
        let mut now = CaughtUp::new();
        for (node, member) in membership.nodes() {
            let matched = replication.get(node).copied().flatten();
            let acked_at = heartbeat.get(node).copied().flatten();
            let is_caught_up =
                matched.is_some_and(|id| last.saturating_sub(id.index) < CAUGHT_UP_ENTRIES_MAX);
            let is_responsive = acked_at.is_some_and(|at| at.into_inner().elapsed() < silent);
            // A learner at a lost member's address isn't promoted until an operator requests the
            // replacement.
            let is_replacement = membership
                .nodes()
                .any(|(other, at)| other != node && at.peer_address == member.peer_address);
            let is_promotable = !voters.contains(node) && !member.learner_only && !is_replacement;
            if is_promotable && is_caught_up && is_responsive {
                let since = caught_up.get(node).copied().unwrap_or_else(Instant::now);
                now.insert(*node, since);
            }
        }
        *caught_up = now;
    }
}
