//! Members periodically announce that they are running, and at which address. This detects nodes that were
//! removed, copied or moved.
//!
//! ```text
//!  member ──"I am 7, boot ID b1, at host:7400"──► leader ─┬─ removed?  member persists that and exits
//!                                                         ├─ 7 runs as b0 elsewhere?  rejected, exits
//!                                                         └─ new address?  the membership is updated
//! ```
//!
//! The leader doesn't rely on timing; it calls the member's known address. If a node responds there with the
//! same ID and a different boot ID, a second process is running with a copy of the data directory.
//!
//! Without a leader, a node announces itself to each member in turn, which passes the address to [`super::locate`].

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::code as state_code;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::message;
use super::request::{Announcement, ChangeResult, Operation, Request};
use super::route::MembershipRouter;
use crate::membership::code;
use crate::node::core::Core;
use crate::node::departure::Exit;
use crate::raft::Member;

/// Interval between announcements while this node is in contact with the leader.
const INTERVAL: Duration = Duration::from_secs(2);
/// Interval between announcements without leader contact, when this node may have been removed.
const INTERVAL_WITHOUT_LEADER: Duration = Duration::from_millis(500);
/// Timeout for one announcement.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Announces this node to the leader, and acts on the response.
pub(crate) struct Announcer<'a> {
    pub(crate) core: &'a Core,
    pub(crate) membership_router: MembershipRouter,
    pub(crate) exit: &'a Exit,
}

impl Announcer<'_> {
    async fn announce(&self, turn: usize) {
        let membership = self.core.membership();
        let own = self.core.node_id().0;
        let leader = self.core.leader().map(|leader| leader.0);
        let mut others: Vec<_> = membership.nodes().filter(|(node, _)| **node != own).collect();
        let has_leader_contact = self.core.leader_age().is_some_and(|age| age < INTERVAL);
        if leader == Some(own) {
            self.announce_to_self(membership.get_node(&own)).await;
            // A member that was down while the others moved needs their addresses to have its disk confirmed.
            others.retain(|(node, _)| self.is_silent(**node));
        } else if has_leader_contact && others.iter().any(|(node, _)| Some(**node) == leader) {
            others.retain(|(node, _)| Some(**node) == leader);
        }
        if let Some((node, member)) = others.get(turn % others.len().max(1)) {
            self.send(**node, &member.peer_address).await;
        }
    }

    /// The leader's configured details change only with a restart.
    async fn announce_to_self(&self, known: Option<&Member>) {
        let is_recorded = known.is_some_and(|known| {
            Member { learner_only: known.learner_only, ..self.core.member.clone() } == *known
        });
        if !is_recorded {
            let deadline = Instant::now() + TIMEOUT;
            let result = self.membership_router.change_locally(self.request(), deadline).await;
            self.handle_result(self.core.node_id(), result).await;
        }
    }

    /// Whether a member has stopped acknowledging this leader's heartbeats.
    fn is_silent(&self, node: u64) -> bool {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let acked_at = metrics.heartbeat.as_ref().and_then(|acks| *acks.get(&node)?);
        acked_at.is_none_or(|at| at.into_inner().elapsed() >= INTERVAL)
    }

    /// Announces this node to a member. Returns whether the response makes this node exit.
    pub(super) async fn send(&self, node: u64, recorded: &str) -> bool {
        let peer = self.core.peers.peer(node, recorded);
        let send = async {
            let mut client = peer.cluster()?;
            let call = peer.request(message::to_wire(&self.request(), TIMEOUT))?;
            client.change_membership(call).await
        };
        match tokio::time::timeout(TIMEOUT, send).await {
            Ok(Ok(response)) => {
                let result = message::result_from_wire(response.into_inner());
                return self.handle_result(NodeId(node), result).await;
            }
            Ok(Err(status)) => {
                if self.exit.handle_removal(self.core, &status).await {
                    return true;
                }
                tracing::debug!(%status, "could not announce this node");
            }
            Err(_) => {}
        }
        false
    }

    fn request(&self) -> Request {
        Request {
            operation: Operation::Announce(own_announcement(self.core)),
            actor: self.core.own_actor(),
            expected: None,
        }
    }

    /// Returns whether the result makes this node exit.
    async fn handle_result(&self, from: NodeId, result: ChangeResult) -> bool {
        let ChangeResult::Rejected(rejection) = result else { return false };
        // A member with an outdated membership must not stop a process that a leader has accepted.
        let may_stop = self.core.leader() == Some(from) || self.core.leader_age().is_none();
        match rejection.code.as_str() {
            state_code::NODE_REMOVED => self.exit.leave(self.core).await,
            code::DUPLICATE_NODE if may_stop => self.exit.fail(rejection.detail),
            _ => {
                tracing::warn!(member = %from, reason = rejection.detail, "a member rejected this node");
                return false;
            }
        }
        true
    }
}

/// Announces this node periodically until shutdown.
pub(crate) async fn run(announcer: Announcer<'_>, shutdown: CancellationToken) {
    let mut turn = 0;
    loop {
        let initialized = announcer.core.raft.is_initialized().await.unwrap_or(false);
        if initialized {
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = announcer.announce(turn) => {}
            }
            turn = turn.wrapping_add(1);
        }
        let has_leader_contact = announcer.core.leader_age().is_some_and(|age| age < INTERVAL);
        let delay =
            if has_leader_contact && initialized { INTERVAL } else { INTERVAL_WITHOUT_LEADER };
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(delay) => {}
        }
    }
}

/// Returns this node's announcement: its IDs, name and addresses.
fn own_announcement(core: &Core) -> Announcement {
    Announcement { node_id: core.node_id().0, member: core.member.clone(), boot_id: core.boot_id }
}
