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

use std::time::Duration;

use peat_gateway_state::outcome::code as state_code;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;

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
        let others: Vec<_> = membership.nodes().filter(|(node, _)| **node != own).collect();
        let leader = self.core.leader().map(|leader| leader.0);
        let request = Request {
            operation: Operation::Announce(own_announcement(self.core)),
            actor: self.core.own_actor(),
            expected: None,
        };
        let known = membership.membership().get_node(&own);
        let target = others.iter().find(|(node, _)| Some(**node) == leader);
        let response = if leader == Some(own) {
            // The leader announces to itself. Its configured details change only with a restart.
            let same = known.is_some_and(|known| {
                Member { learner_only: known.learner_only, ..self.core.member.clone() } == *known
            });
            if same {
                return;
            }
            self.membership_router.change_locally(request, Instant::now() + TIMEOUT).await
        } else {
            let any = || others.get(turn % others.len().max(1));
            let has_leader_contact = self.core.leader_age().is_some_and(|age| age < INTERVAL);
            let Some((node, member)) = target.filter(|_| has_leader_contact).or_else(any) else {
                return;
            };
            let peer = self.core.peers.peer(**node, &member.peer_address);
            let send = async {
                let mut client = peer.cluster()?;
                let call = peer.request(message::to_wire(&request, TIMEOUT))?;
                client.change_membership(call).await
            };
            match tokio::time::timeout(TIMEOUT, send).await {
                Ok(Ok(response)) => message::result_from_wire(response.into_inner()),
                Ok(Err(status)) => return self.rejected_by_member(&status).await,
                Err(_) => return,
            }
        };
        self.handle_result(response).await;
    }

    async fn rejected_by_member(&self, status: &Status) {
        if !self.exit.handle_removal(self.core, status).await {
            tracing::debug!(%status, "could not announce this node");
        }
    }

    async fn handle_result(&self, response: ChangeResult) {
        let ChangeResult::Refused(rejection) = response else { return };
        match rejection.code.as_str() {
            state_code::NODE_REMOVED => self.exit.leave(self.core).await,
            code::DUPLICATE_NODE => {
                self.exit.handle_duplicate(rejection.detail);
            }
            _ => tracing::warn!(reason = rejection.detail, "the leader rejected this node"),
        }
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
