//! The validation and effects of each kind of membership request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::Actor;
use peat_gateway_state::command::MembershipChange;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::{Rejection, RejectionKind, code as state_code};
use tokio::time::Instant;

use super::change::{Changes, Members, MembershipContext, Plan, record_of};
use super::quorum::{check_quorum, responds};
use super::request::{Announcement, ChangeResult, Operation, Request};
use super::validation::{check_cluster, rejected};
use crate::membership::{CAUGHT_UP_ENTRIES_MAX, MembershipChanged, MembershipCommand, code};
use crate::node::transfer::{TransferError, transfer_leadership};
use crate::raft::Member;
use peat_gateway_host::causes::chain;

/// Timeout for a leadership transfer, whether requested by an operator or done before removing the leader.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum length of the reason for a forced removal, in bytes.
const REASON_BYTES_MAX: usize = 256;

impl Members<'_> {
    pub(super) async fn change_exclusively(
        &self,
        request: Request,
        deadline: Instant,
    ) -> Result<MembershipChanged, ChangeResult> {
        let one = tokio::time::timeout_at(deadline, self.state.changing.lock()).await;
        let _one =
            one.map_err(|_| ChangeResult::Nothing("another change is in progress".to_owned()))?;
        let context = self.context().await?;
        if let Some(expected) = request.expected
            && expected != context.index()
        {
            return Err(ChangeResult::Rejected(Rejection::new(
                RejectionKind::PreconditionFailed,
                state_code::PRECONDITION_FAILED,
                format!(
                    "the membership is {}, not {expected}; check its current state: peat-gateway cluster \
                     status",
                    context.index()
                ),
            )));
        }
        if context.is_joint() {
            return Err(ChangeResult::Nothing("an earlier change is still in progress".to_owned()));
        }
        self.execute(request.operation, &context, &request.actor, deadline).await
    }

    /// Validates a request against the membership, and executes it.
    async fn execute(
        &self,
        operation: Operation,
        context: &MembershipContext,
        actor: &Actor,
        deadline: Instant,
    ) -> Result<MembershipChanged, ChangeResult> {
        let plan = match operation {
            Operation::Operator(MembershipCommand::Add { peer_address, learner_only }) => {
                self.plan_add(context, &peer_address, learner_only).await?
            }
            Operation::Operator(MembershipCommand::Promote { node, replaces }) => {
                let replaces = replaces.map(|old| old.0);
                self.plan_promote(context, node.0, replaces).await?
            }
            Operation::Operator(MembershipCommand::Remove { node, forced }) => {
                self.plan_remove(context, node.0, forced).await?
            }
            Operation::Operator(MembershipCommand::Transfer { to }) => {
                return self.transfer(context, actor, to, deadline).await;
            }
            Operation::Join(joining) => match self.plan_join(context, joining).await? {
                Ok(plan) => plan,
                Err(node) => return Ok(unchanged(context, node)),
            },
            Operation::Announce(announcement) => {
                match self.handle_announcement(context, announcement).await? {
                    Some(plan) => plan,
                    None => return Ok(unchanged(context, self.core.node_id().0)),
                }
            }
        };
        self.apply_plan(context, actor, plan, deadline).await
    }

    async fn plan_add(
        &self,
        context: &MembershipContext,
        address: &str,
        learner_only: bool,
    ) -> Result<Plan, ChangeResult> {
        let found = self.handshakes.identify(address).await.map_err(|error| {
            let reason = chain(&error);
            rejected(
                RejectionKind::Conflict,
                code::UNREACHABLE_NODE,
                format!(
                    "could not add the node at {reason}; it must run with PEAT_BOOTSTRAP=wait and this \
                     cluster's token"
                ),
            )
        })?;
        self.check_new_member(context, found.node_id)?;
        self.check_version(&found)?;
        self.check_fips(&found)?;
        let own = self
            .core
            .cluster_id()
            .ok_or_else(|| ChangeResult::Nothing("no cluster yet".to_owned()))?;
        let bound_to = match found.cluster_id {
            Some(cluster) => cluster,
            None => self.handshakes.adopt(address, found.node_id, own).await.map_err(|status| {
                ChangeResult::Nothing(format!("{address}: {}", status.message()))
            })?,
        };
        check_cluster(&found, bound_to, own)?;
        let mut member = found.member;
        // A node that advertises another address announces that as soon as it is a member.
        member.peer_address = address.to_owned();
        member.learner_only = learner_only;
        Ok(adding(found.node_id, member))
    }

    /// Plans a node's join request. The inner `Err` contains the node's ID if it is already a member.
    async fn plan_join(
        &self,
        context: &MembershipContext,
        joining: Announcement,
    ) -> Result<Result<Plan, u64>, ChangeResult> {
        if context.member(joining.node_id).is_some() {
            return Ok(Err(joining.node_id));
        }
        self.check_new_member(context, joining.node_id)?;
        let found = self.check_reachable(&joining).await?;
        self.check_fips(&found)?;
        Ok(Ok(adding(joining.node_id, joining.member)))
    }

    async fn plan_promote(
        &self,
        context: &MembershipContext,
        node: u64,
        replaces: Option<u64>,
    ) -> Result<Plan, ChangeResult> {
        require_member(context, node)?;
        if !context.is_learner(node) {
            let detail = format!("node {} is already a voter", NodeId(node));
            return Err(rejected(RejectionKind::Conflict, code::NOT_A_LEARNER, detail));
        }
        self.check_caught_up(node)?;
        let mut changes = vec![Changes::AddVoterIds(BTreeSet::from([node]))];
        let mut record = None;
        if let Some(old) = replaces {
            let member = require_member(context, old)?;
            let mut voters = context.voters();
            if voters.remove(&old) {
                voters.insert(node);
                check_quorum(self.core, context, &voters).await.map_err(|error| {
                    rejected(RejectionKind::Conflict, code::WOULD_LOSE_QUORUM, error)
                })?;
            }
            self.transfer_before_removal(context, old).await?;
            changes.push(removing(context, old));
            record = Some(record_of(old, member));
        }
        Ok(Plan {
            record: MembershipChange::Promote { node: NodeId(node), replaces: record },
            changes: Changes::Batch(changes),
            node,
        })
    }

    /// Rejects a learner that lags too far behind.
    fn check_caught_up(&self, node: u64) -> Result<(), ChangeResult> {
        let lag = self.lag_of(node);
        if lag.is_some_and(|lag| lag < CAUGHT_UP_ENTRIES_MAX) {
            return Ok(());
        }
        let lacks = lag.map_or_else(|| "all entries".to_owned(), |lag| format!("{lag} entries"));
        Err(rejected(
            RejectionKind::Conflict,
            code::NOT_CAUGHT_UP,
            format!(
                "node {} lags by {lacks}, and the limit for a voter is {CAUGHT_UP_ENTRIES_MAX}; wait until it has \
                 caught up: peat-gateway cluster status",
                NodeId(node)
            ),
        ))
    }

    /// Returns a node's lag in entries as seen by this leader; `None` if it is unknown.
    pub(super) fn lag_of(&self, node: u64) -> Option<u64> {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.as_ref()?.get(&node)?.as_ref()?.index;
        Some(metrics.last_log_index.unwrap_or_default().saturating_sub(matched))
    }

    async fn plan_remove(
        &self,
        context: &MembershipContext,
        node: u64,
        forced: Option<String>,
    ) -> Result<Plan, ChangeResult> {
        let forced = forced.map(|reason| reason.trim().to_owned());
        if forced.as_ref().is_some_and(|r| r.is_empty() || r.len() > REASON_BYTES_MAX) {
            let detail =
                format!("a forced removal needs a reason of 1 to {REASON_BYTES_MAX} bytes");
            return Err(rejected(RejectionKind::Invalid, code::INVALID_REASON, detail));
        }
        if context.member(node).is_none() {
            self.check_not_removed(node)?;
        }
        let member = require_member(context, node)?;
        let mut voters = context.voters();
        if voters.remove(&node) {
            if voters.is_empty() {
                let detail = "the last voter can't be removed: that would destroy the cluster";
                return Err(rejected(RejectionKind::Conflict, code::LAST_VOTER, detail));
            }
            if forced.is_none() {
                check_quorum(self.core, context, &voters).await.map_err(|error| {
                    let detail = format!(
                        "{error}; restore voters first, or force the removal: peat-gateway cluster remove \
                         {} --force --reason WHY",
                        NodeId(node)
                    );
                    rejected(RejectionKind::Conflict, code::WOULD_LOSE_QUORUM, detail)
                })?;
            }
            self.transfer_before_removal(context, node).await?;
        }
        Ok(Plan {
            record: MembershipChange::Remove { member: record_of(node, member), forced },
            changes: removing(context, node),
            node,
        })
    }

    /// Transfers leadership if the node to remove is this leader. The new leader then makes the
    /// change.
    async fn transfer_before_removal(
        &self,
        context: &MembershipContext,
        node: u64,
    ) -> Result<(), ChangeResult> {
        if node != self.core.node_id().0 || context.voters().len() == 1 {
            return Ok(());
        }
        match transfer_leadership(self.core, None, TRANSFER_TIMEOUT).await {
            Ok(leader) => Err(ChangeResult::NotLeader(Some(leader.0))),
            // No voter could take over. Raft can remove a leader without a transfer.
            Err(error) => {
                tracing::warn!(%error, "removing the leader without transferring leadership");
                Ok(())
            }
        }
    }

    async fn transfer(
        &self,
        context: &MembershipContext,
        actor: &Actor,
        to: Option<NodeId>,
        deadline: Instant,
    ) -> Result<MembershipChanged, ChangeResult> {
        if let Some(to) = to {
            require_member(context, to.0)?;
            if to == self.core.node_id() {
                return Ok(unchanged(context, to.0));
            }
            if !context.voters().contains(&to.0) {
                let detail =
                    format!("node {to} is not a voter, so it can't lead; promote it first");
                return Err(rejected(RejectionKind::Conflict, code::NOT_A_VOTER, detail));
            }
            // A transfer ends this term even if it fails, which reconnects every device.
            if !responds(self.core, context, to.0).await {
                let detail = format!(
                    "node {to} doesn't respond, so it can't lead; start it, or choose another node"
                );
                return Err(rejected(RejectionKind::Conflict, code::UNREACHABLE_NODE, detail));
            }
        }
        if context.voters().len() == 1 {
            let detail = "there is no other voter to transfer leadership to";
            return Err(rejected(RejectionKind::Conflict, code::NOT_A_VOTER, detail));
        }
        let index = self.record(context, actor, MembershipChange::Transfer { to }).await?;
        let timeout = deadline.saturating_duration_since(Instant::now()).min(TRANSFER_TIMEOUT);
        match transfer_leadership(self.core, to, timeout).await {
            Ok(leader) => {
                Ok(MembershipChanged { membership: context.index(), node: leader, index })
            }
            Err(TransferError::NotLeader) => Err(ChangeResult::NotLeader(None)),
            Err(error @ (TransferError::NotAVoter(_) | TransferError::NoOther)) => {
                Err(rejected(RejectionKind::Conflict, code::NOT_A_VOTER, error.to_string()))
            }
            Err(error) => Err(ChangeResult::Unknown(error.to_string())),
        }
    }
}

fn unchanged(context: &MembershipContext, node: u64) -> MembershipChanged {
    let membership = context.index();
    MembershipChanged { membership, node: NodeId(node), index: membership }
}

fn adding(node: u64, member: Member) -> Plan {
    Plan {
        record: MembershipChange::Add(record_of(node, &member)),
        changes: Changes::AddNodes(BTreeMap::from([(node, member)])),
        node,
    }
}

/// Returns the changes that remove a voter or a learner.
pub(super) fn removing(context: &MembershipContext, node: u64) -> Changes {
    let nodes = BTreeSet::from([node]);
    if context.is_learner(node) {
        Changes::RemoveNodes(nodes)
    } else {
        Changes::RemoveVoters(nodes)
    }
}

fn require_member(context: &MembershipContext, node: u64) -> Result<&Member, ChangeResult> {
    context.member(node).ok_or_else(|| {
        let detail = format!("there is no member {}", NodeId(node));
        rejected(RejectionKind::NotFound, state_code::NOT_FOUND, detail)
    })
}
