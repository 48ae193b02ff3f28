//! Routes a membership request from any node to the leader.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_proto::cluster as proto;
use peat_gateway_state::Actor;
use peat_gateway_state::ids::NodeId;
use tokio::time::Instant;

use super::change::Members;
use super::message::{self, result_from_wire};
use super::request::{Announcement, ChangeResult, Operation, Request};
use crate::membership::{MembershipChanged, MembershipError};
use crate::node::find_leader::{FindLeader, LeaderFinder};

/// Maximum timeout for a forwarded request. Longer timeouts are clamped to this.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// Delay before retrying a request that had no effect.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long the leader may take to admit a new node.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);

/// Owns the state that a membership change needs.
pub(crate) trait HasMembers: Send + Sync {
    fn members(&self) -> Members<'_>;
}

/// Routes requests to the leader. Shares ownership of the node, because a change can outlive its caller.
pub(crate) struct MembershipRouter(pub(crate) Arc<dyn HasMembers>);

impl MembershipRouter {
    /// Executes a request locally if this node is the leader, or else forwards it to the leader.
    pub(crate) async fn change_members(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<MembershipChanged, MembershipError> {
        let deadline = Instant::now() + timeout;
        loop {
            let nothing = match self.try_change(&request, deadline).await {
                ChangeResult::Changed(changed) => return Ok(changed),
                ChangeResult::Rejected(rejection) => {
                    return Err(MembershipError::Rejected(rejection));
                }
                ChangeResult::Unknown(reason) => return Err(MembershipError::Unknown(reason)),
                ChangeResult::NotLeader(_) => "the target node is no longer the leader".to_owned(),
                ChangeResult::Nothing(reason) => reason,
            };
            if Instant::now() + RETRY_DELAY >= deadline {
                return Err(MembershipError::Unavailable(nothing));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn try_change(&self, request: &Request, deadline: Instant) -> ChangeResult {
        let core = self.0.members().core;
        let finder = LeaderFinder { raft: core.raft.clone(), peers: core.peers.clone() };
        let peer = match finder.find() {
            Ok(None) => return self.change_locally(request.clone(), deadline).await,
            Ok(Some(peer)) => peer,
            Err(error) => return ChangeResult::Nothing(error.to_string()),
        };
        let timeout = deadline.saturating_duration_since(Instant::now());
        let send = async {
            let mut client = peer.cluster()?;
            let call = peer.request(message::to_wire(request, timeout))?;
            client.change_membership(call).await
        };
        match tokio::time::timeout_at(deadline, send).await {
            Ok(Ok(response)) => result_from_wire(response.into_inner()),
            // Admission rejects a call before the request is read. After any other failure, the request
            // may have been executed.
            Ok(Err(status)) if status.code() == tonic::Code::FailedPrecondition => {
                ChangeResult::Nothing(status.message().to_owned())
            }
            Ok(Err(status)) => {
                ChangeResult::Unknown(format!("the leader's response was lost: {status}"))
            }
            Err(_) => {
                ChangeResult::Unknown("timed out waiting for the leader's response".to_owned())
            }
        }
    }

    /// Executes a request that another node forwarded. The request is never forwarded again.
    pub(crate) async fn change_members_locally(
        &self,
        message: proto::MembershipRequest,
        from: u64,
    ) -> Result<proto::MembershipResponse, String> {
        let timeout = Duration::from_millis(message.timeout_ms).min(REQUEST_TIMEOUT_MAX);
        let request = message::from_wire(message)?;
        if let Operation::Announce(announcement) = &request.operation {
            if announcement.node_id != from {
                return Err("a node may only announce itself".to_owned());
            }
            if let Err(rejected) = self.0.members().receive_announcement(announcement).await {
                return Ok(message::result_to_wire(rejected));
            }
        }
        let response = self.change_locally(request, Instant::now() + timeout).await;
        Ok(message::result_to_wire(response))
    }

    /// Forwards a new node's join request to the leader.
    pub(crate) async fn handle_join(
        &self,
        joining: Announcement,
        source: String,
    ) -> proto::MembershipResponse {
        let actor = Actor {
            principal: format!("node:{}", NodeId(joining.node_id)),
            source,
            request_id: String::new(),
            method: None,
        };
        let request = Request { operation: Operation::Join(joining), actor, expected: None };
        let response = match self.change_members(request, JOIN_TIMEOUT).await {
            Ok(changed) => ChangeResult::Changed(changed),
            Err(MembershipError::Rejected(rejection)) => ChangeResult::Rejected(rejection),
            Err(MembershipError::Unavailable(reason)) => ChangeResult::Nothing(reason),
            Err(MembershipError::Unknown(reason)) => ChangeResult::Unknown(reason),
        };
        message::result_to_wire(response)
    }

    /// Executes a request if this node is the leader. Continues even if the caller goes away.
    pub(super) async fn change_locally(&self, request: Request, deadline: Instant) -> ChangeResult {
        let node = self.0.clone();
        let changing =
            tokio::spawn(async move { node.members().change_exclusively(request, deadline).await });
        match changing.await {
            Ok(Ok(changed)) => ChangeResult::Changed(changed),
            Ok(Err(response)) => response,
            Err(error) => ChangeResult::Unknown(format!("the change was aborted: {error}")),
        }
    }
}
