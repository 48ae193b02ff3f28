//! The steps common to all membership changes. Changes run one at a time, are recorded first, and apply only
//! to the membership that they were validated against.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::type_config::alias::CommittedLeaderIdOf;
use peat_gateway_state::command::{Fence, MemberRecord, MembershipChange, RecordMembership};
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::RejectionKind;
use peat_gateway_state::{Actor, Command, Envelope, Outcome};
use tokio::time::{Duration, Instant};

use super::request::ChangeResult;
use super::search_state::SearchState;
use crate::error::ProposeError;
use crate::membership::{MembershipChanged, MembershipConfig};
use crate::node::core::Core;
use crate::node::handshake::HandshakeClient;
use crate::node::versions::Versions;
use crate::node::write::Proposals;
use crate::raft::{Member, StoredMembership, TypeConfig};
use crate::status::Leadership;
use crate::transport::admission::Retired;

/// Timeout for recording a change, after which its outcome is unknown.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// A membership change in openraft's terms.
pub(super) type Changes = ChangeMembers<u64, Member>;

/// A validated change.
pub(super) struct Plan {
    /// The audit record, which is committed before the change is made.
    pub(super) record: MembershipChange,
    /// The change that Raft makes once the record is committed.
    pub(super) changes: Changes,
    /// The node that the change targets.
    pub(super) node: u64,
}

/// The leadership and the membership that a change is validated against.
pub(super) struct MembershipContext {
    pub(super) fence: Fence,
    pub(super) leader: CommittedLeaderIdOf<TypeConfig>,
    pub(super) membership: Arc<StoredMembership>,
}

impl MembershipContext {
    pub(super) fn index(&self) -> u64 {
        self.membership.log_id().as_ref().map_or(0, |id| id.index)
    }

    pub(super) fn is_joint(&self) -> bool {
        self.membership.membership().get_joint_config().len() > 1
    }

    pub(super) fn voters(&self) -> BTreeSet<u64> {
        self.membership.voter_ids().collect()
    }

    pub(super) fn member(&self, node: u64) -> Option<&Member> {
        self.membership.membership().get_node(&node)
    }

    pub(super) fn is_learner(&self, node: u64) -> bool {
        self.member(node).is_some() && !self.voters().contains(&node)
    }
}

/// State that a node keeps between membership changes.
pub(crate) struct MembershipState {
    pub(crate) config: MembershipConfig,
    /// Held during a membership change, so that this leader makes only one at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// Removed nodes that have left the membership.
    pub(crate) retired: Arc<Retired>,
    /// The boot ID of each member's process that has passed this leader's duplicate check.
    pub(super) boots: Mutex<BTreeMap<u64, u64>>,
    pub(crate) search: SearchState,
}

impl MembershipState {
    pub(crate) fn new(config: MembershipConfig) -> Self {
        Self {
            config,
            changing: tokio::sync::Mutex::new(()),
            retired: Arc::default(),
            boots: Mutex::default(),
            search: SearchState::default(),
        }
    }
}

/// Validates and executes membership changes on the leader.
pub(crate) struct Members<'a> {
    pub(crate) core: &'a Core,
    pub(crate) state: &'a MembershipState,
    pub(crate) handshakes: &'a HandshakeClient,
    pub(crate) versions: Versions<'a>,
    pub(crate) proposals: Proposals<'a>,
}

impl Members<'_> {
    /// Returns the current leadership and membership, or the response for the caller if this node
    /// currently can't make a change.
    pub(super) async fn context(&self) -> Result<MembershipContext, ChangeResult> {
        let not_leader = || ChangeResult::NotLeader(self.core.leader().map(|leader| leader.0));
        let Leadership::Leader { term, epoch } = *self.core.leadership.borrow() else {
            return Err(match self.core.leader() {
                Some(leader) if leader == self.core.node_id() => {
                    ChangeResult::Nothing("the leader has just been elected".to_owned())
                }
                _ => not_leader(),
            });
        };
        let leader = self.core.raft.as_leader().map_err(|_| not_leader())?;
        if leader.term() != term {
            return Err(not_leader());
        }
        let state = self.core.raft.with_raft_state(|state| {
            let memberships = &state.membership_state;
            (memberships.effective().clone(), *memberships.committed().log_id())
        });
        let (membership, committed) =
            state.await.map_err(|error| ChangeResult::Nothing(error.to_string()))?;
        if *membership.log_id() != committed {
            return Err(ChangeResult::Nothing("an earlier change is not committed yet".to_owned()));
        }
        let fence = Fence { term, epoch: Some(epoch) };
        Ok(MembershipContext { fence, leader: leader.to_committed_leader_id(), membership })
    }

    /// Commits the audit record that must precede a change, and returns its log index.
    pub(super) async fn record(
        &self,
        context: &MembershipContext,
        actor: &Actor,
        change: MembershipChange,
    ) -> Result<u64, ChangeResult> {
        let command = RecordMembership { fence: context.fence, change };
        let envelope = Envelope::new(actor.clone(), Command::RecordMembership(command));
        match self.proposals.propose_leader_work(&envelope, RECORD_TIMEOUT).await {
            Ok(committed) => match committed.outcome {
                Outcome::Rejected(rejection) if rejection.kind == RejectionKind::Fenced => {
                    Err(ChangeResult::NotLeader(None))
                }
                Outcome::Rejected(rejection) => Err(ChangeResult::Rejected(rejection)),
                _ => Ok(committed.applied_index),
            },
            Err(ProposeError::Unknown(reason)) => Err(ChangeResult::Unknown(reason)),
            Err(ProposeError::NotLeader) => Err(ChangeResult::NotLeader(None)),
            Err(error) => Err(ChangeResult::Nothing(error.to_string())),
        }
    }

    /// Records a plan and makes the change, unless the membership has changed since the plan was
    /// validated.
    pub(super) async fn apply_plan(
        &self,
        context: &MembershipContext,
        actor: &Actor,
        plan: Plan,
        deadline: Instant,
    ) -> Result<MembershipChanged, ChangeResult> {
        tracing::info!(change = ?plan.record, by = actor.principal, "changing membership");
        let index = self.record(context, actor, plan.record).await?;
        let conditions = [
            Precondition::CommittedLeaderId { committed_leader_id: context.leader },
            Precondition::LastMembershipLogId {
                last_membership_log_id: *context.membership.log_id(),
            },
        ];
        let changing = self.core.raft.change_membership_if(plan.changes, false, conditions);
        match tokio::time::timeout_at(deadline, changing).await {
            Ok(Ok(done)) => Ok(MembershipChanged {
                membership: done.log_id.index,
                node: NodeId(plan.node),
                index: index.max(done.log_id.index),
            }),
            Ok(Err(error)) => Err(after_recording(error)),
            Err(_) => Err(ChangeResult::Unknown(
                "timed out waiting for a quorum; the change may still take effect".to_owned(),
            )),
        }
    }
}

/// Translates a Raft error that occurred after the change was recorded.
fn after_recording(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeResult {
    match error {
        // Raft wrote nothing. A recorded removal is final regardless, and the next leader completes it.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            error @ ChangeMembershipError::InProgress(_),
        )) => ChangeResult::Nothing(error.to_string()),
        error => ChangeResult::Unknown(format!("error after the change was recorded: {error}")),
    }
}

pub(super) fn record_of(node: u64, member: &Member) -> MemberRecord {
    MemberRecord {
        node: NodeId(node),
        name: member.name.clone(),
        peer_address: member.peer_address.clone(),
    }
}
