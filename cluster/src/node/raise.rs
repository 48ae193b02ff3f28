//! Raises the cluster version, at an operator's request or once every member agrees.
//!
//! ```text
//!  every member reports [min, max] of its build ──► lowest max above the cluster version?
//!     operator request, or every member agrees ──► RaiseVersion, leader work, at that version
//!     applied ──► commands up to it may be proposed; FORMAT is updated: older builds no longer start
//! ```
//!
//! A member may be downgraded between reporting its version and the upgrade. The older build can't decode the
//! entry that raises the version and stops there, so it never misreads later entries.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use peat_gateway_proto::cluster as proto;
use peat_gateway_state::command::{Fence, RaiseVersion};
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::Upgrade as Who;
use peat_gateway_state::version_gates::FLOOR_VERSION;
use peat_gateway_state::{Actor, Command, Envelope, Outcome, VERSION};
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::status;
use super::versions::{QUERY_TIMEOUT, Versions, upgrade};
use super::write::Proposals;
use crate::error::{ProposeError, RaiseError};
use crate::status::{Leadership, Upgrade, VersionRaised};

/// Timeout for raising the version.
const RAISE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the leader checks whether all members agree to an automatic upgrade.
const AGREEMENT_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Raises the cluster's version.
pub(crate) struct VersionUpgrader<'a> {
    pub(crate) core: &'a Core,
    pub(crate) versions: Versions<'a>,
    pub(crate) proposals: Proposals<'a>,
}

impl VersionUpgrader<'_> {
    /// Raises the version locally if this node is the leader, or else forwards the request to the leader.
    pub(crate) async fn raise_version(
        &self,
        actor: Actor,
        without: Vec<NodeId>,
        timeout: Duration,
    ) -> Result<VersionRaised, RaiseError> {
        let raised = async {
            match self.core.leader() {
                None => Err(RaiseError::Unavailable("no leader is known".to_owned())),
                Some(leader) if leader == self.core.node_id() => {
                    self.raise_locally(actor, &without).await
                }
                Some(leader) => self.forward_to_leader(leader.0, actor, &without).await,
            }
        };
        match tokio::time::timeout(timeout, raised).await {
            Ok(raised) => raised,
            Err(_) => Err(RaiseError::Unknown("timed out".to_owned())),
        }
    }

    async fn forward_to_leader(
        &self,
        leader: u64,
        actor: Actor,
        without: &[NodeId],
    ) -> Result<VersionRaised, RaiseError> {
        let unavailable = |reason: &dyn std::fmt::Display| {
            RaiseError::Unavailable(format!("could not reach the leader {leader:016x}: {reason}"))
        };
        let address = {
            let metrics = self.core.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let member = metrics.membership_config.get_node(&leader);
            member.map(|member| member.peer_address.clone())
        };
        let address = address.ok_or_else(|| unavailable(&"it is not a member"))?;
        let peer = self.core.peers.peer(leader, &address);
        let mut client = peer.cluster().map_err(|status| unavailable(&status.message()))?;
        let request = proto::RaiseVersionRequest {
            principal: actor.principal,
            source: actor.source,
            request_id: actor.request_id,
            method: actor.method,
            without: without.iter().map(|node| node.0).collect(),
        };
        let call = peer.request(request).map_err(|status| unavailable(&status.message()))?;
        match client.raise_version(call).await {
            Ok(response) => raised_from_wire(response.into_inner()),
            Err(status) => Err(RaiseError::Unknown(status.message().to_owned())),
        }
    }

    /// On the leader, raises the version to the highest that every member supports.
    ///
    /// Members in `without` are considered only if they respond. A member that returns with an older build
    /// stops at the entry that raises the version, so it can do no harm.
    async fn raise_locally(
        &self,
        actor: Actor,
        without: &[NodeId],
    ) -> Result<VersionRaised, RaiseError> {
        self.fence()?;
        let from = self.versions.cluster_version();
        let mut members = status::members(self.core, QUERY_TIMEOUT).await;
        members.retain(|member| member.versions.is_some() || !without.contains(&member.node_id));
        let Some(Upgrade { to, held_back_by, .. }) = upgrade(from, Who::Manual, &members) else {
            let applied_index = self.core.store.view().applied_index();
            return Ok(VersionRaised { from, to: from, applied_index });
        };
        // This node is among the members, so this check covers its own build too.
        if !held_back_by.is_empty() {
            return Err(RaiseError::HeldBack(held_back_by.join("; ")));
        }
        self.raise_to(actor, to).await
    }

    /// Returns this leader's fence.
    fn fence(&self) -> Result<Fence, RaiseError> {
        match *self.core.leadership.borrow() {
            Leadership::Leader { term, epoch } => Ok(Fence { term, epoch: Some(epoch) }),
            Leadership::Follower => {
                Err(RaiseError::Unavailable("this node is not the leader yet".to_owned()))
            }
        }
    }

    /// Returns the actor of a raise that no operator has requested.
    pub(super) fn own_actor(&self) -> Actor {
        let principal = format!("node:{}", self.core.node_id());
        Actor { principal, source: String::new(), request_id: String::new(), method: None }
    }

    /// On the leader, raises the version without asking the members.
    pub(super) async fn raise_to(
        &self,
        actor: Actor,
        to: u16,
    ) -> Result<VersionRaised, RaiseError> {
        let from = self.versions.cluster_version();
        let command = Command::RaiseVersion(RaiseVersion { fence: self.fence()?, version: to });
        let envelope = Envelope::new(actor, command);
        let committed = match self.proposals.propose_leader_work(&envelope, RAISE_TIMEOUT).await {
            Ok(committed) => committed,
            Err(ProposeError::Unknown(reason)) => return Err(RaiseError::Unknown(reason)),
            Err(error) => return Err(RaiseError::Unavailable(error.to_string())),
        };
        match committed.outcome {
            Outcome::Rejected(rejection) => Err(RaiseError::Unavailable(rejection.detail)),
            _ => {
                tracing::info!(from, to, "raised the cluster's version");
                Ok(VersionRaised { from, to, applied_index: committed.applied_index })
            }
        }
    }

    /// Raises the version if all members are upgraded and agree.
    async fn raise_if_all_agree(&self) {
        if !(FLOOR_VERSION..VERSION).contains(&self.versions.cluster_version()) {
            return;
        }
        let upgrade = self.versions.upgrade(&status::members(self.core, QUERY_TIMEOUT).await);
        let Some(Upgrade { automatic_in: Some(Duration::ZERO), .. }) = upgrade else {
            return;
        };
        if let Err(error) = self.raise_locally(self.own_actor(), &[]).await {
            tracing::warn!(%error, "could not finish the upgrade");
        }
    }
}

/// Completes upgrades automatically while this node is the leader, until `shutdown`.
pub(super) async fn raise_when_all_agree(
    upgrader: VersionUpgrader<'_>,
    shutdown: CancellationToken,
) {
    let mut leadership = upgrader.core.leadership.clone();
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        if leads {
            upgrader.raise_if_all_agree().await;
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(AGREEMENT_POLL_INTERVAL), if leads => {}
        }
    }
}

/// Handles another node's request to raise the version. The request is never forwarded again.
pub(crate) async fn handle_raise_request(
    upgrader: VersionUpgrader<'_>,
    request: proto::RaiseVersionRequest,
) -> proto::RaiseVersionResponse {
    use proto::raise_version_response::Result as Wire;
    let leader = upgrader.core.leader();
    let result = if leader != Some(upgrader.core.node_id()) {
        Wire::NotLeader(proto::NotLeader { leader: leader.map_or(0, |leader| leader.0) })
    } else {
        let actor = Actor {
            principal: request.principal,
            source: request.source,
            request_id: request.request_id,
            method: request.method,
        };
        let without: Vec<NodeId> = request.without.into_iter().map(NodeId).collect();
        match upgrader.raise_locally(actor, &without).await {
            Ok(raised) => Wire::Raised(proto::VersionRaised {
                from: raised.from.into(),
                to: raised.to.into(),
                applied_index: raised.applied_index,
            }),
            Err(RaiseError::HeldBack(reason)) => Wire::HeldBack(reason),
            Err(RaiseError::Unavailable(reason)) => Wire::Unavailable(reason),
            Err(RaiseError::Unknown(reason)) => Wire::Unknown(reason),
        }
    };
    proto::RaiseVersionResponse { result: Some(result) }
}

fn raised_from_wire(response: proto::RaiseVersionResponse) -> Result<VersionRaised, RaiseError> {
    use proto::raise_version_response::Result as Wire;
    let number = |wide: u32| u16::try_from(wide).unwrap_or(u16::MAX);
    match response.result {
        Some(Wire::Raised(raised)) => Ok(VersionRaised {
            from: number(raised.from),
            to: number(raised.to),
            applied_index: raised.applied_index,
        }),
        Some(Wire::HeldBack(reason)) => Err(RaiseError::HeldBack(reason)),
        Some(Wire::Unavailable(reason)) => Err(RaiseError::Unavailable(reason)),
        Some(Wire::NotLeader(_)) => {
            Err(RaiseError::Unavailable("the target node is no longer the leader".to_owned()))
        }
        Some(Wire::Unknown(reason)) => Err(RaiseError::Unknown(reason)),
        None => Err(RaiseError::Unknown("the leader's response is empty".to_owned())),
    }
}
