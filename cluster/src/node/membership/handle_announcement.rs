//! The handling of an announcement, which detects removed, copied and moved members.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use peat_gateway_state::command::MembershipChange;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::RejectionKind;

use super::change::{Changes, Members, MembershipContext, Plan, record_of};
use super::request::{Announcement, ChangeResult};
use super::validation::{duplicate, rejected};
use crate::membership::code;
use crate::raft::Member;

impl Members<'_> {
    /// Validates a member's announcement. Returns a plan if the member's name or addresses have
    /// changed.
    pub(super) async fn handle_announcement(
        &self,
        context: &MembershipContext,
        announcement: Announcement,
    ) -> Result<Option<Plan>, ChangeResult> {
        let node = announcement.node_id;
        let Some(known) = context.member(node) else {
            self.check_not_removed(node)?;
            return Err(rejected(
                RejectionKind::Conflict,
                code::NOT_A_MEMBER,
                format!(
                    "node {} is not a member of this cluster; to add it, run: peat-gateway cluster join",
                    NodeId(node)
                ),
            ));
        };
        self.check_not_copied(&announcement, known).await?;
        let member = Member { learner_only: known.learner_only, ..announcement.member.clone() };
        if member == *known {
            return Ok(None);
        }
        if node != self.core.node_id().0 {
            self.check_reachable(&announcement).await?;
        }
        Ok(Some(Plan {
            record: MembershipChange::Update(record_of(node, &member)),
            changes: Changes::SetNodes(BTreeMap::from([(node, member)])),
            node,
        }))
    }

    /// Rejects the later of two processes with the same ID.
    async fn check_not_copied(
        &self,
        announcement: &Announcement,
        known: &Member,
    ) -> Result<(), ChangeResult> {
        let node = announcement.node_id;
        if node == self.core.node_id().0 {
            return if announcement.boot_id == self.core.boot_id {
                Ok(())
            } else {
                Err(duplicate(node, &self.core.member.peer_address))
            };
        }
        let seen =
            self.state.boots.lock().unwrap_or_else(PoisonError::into_inner).get(&node).copied();
        if seen == Some(announcement.boot_id) {
            return Ok(());
        }
        self.check_no_duplicate(announcement, known).await?;
        let mut boots = self.state.boots.lock().unwrap_or_else(PoisonError::into_inner);
        boots.insert(node, announcement.boot_id);
        Ok(())
    }

    /// The part that any member does, leader or not: rejects a copy, and otherwise has the search verify an
    /// address that is new to this node.
    pub(super) async fn receive_announcement(
        &self,
        announcement: &Announcement,
    ) -> Result<(), ChangeResult> {
        let node = announcement.node_id;
        let address = &announcement.member.peer_address;
        let membership = self.core.membership();
        let Some(known) = membership.get_node(&node) else {
            // The node may have joined while this one was down, and then knows where the others are.
            self.state.search.add_hint(node, address);
            return Ok(());
        };
        // A copy of the leader's data directory considers itself the leader, and so never announces itself to
        // the real one.
        if *address != known.peer_address || self.core.leader() == Some(NodeId(node)) {
            self.check_no_duplicate(announcement, known).await?;
        }
        if *address != self.core.peers.routes().address_of(node, &known.peer_address) {
            self.state.search.add_hint(node, address);
        }
        Ok(())
    }

    /// Rejects a process if another one with the same ID is running at the member's known address.
    async fn check_no_duplicate(
        &self,
        announcement: &Announcement,
        known: &Member,
    ) -> Result<(), ChangeResult> {
        let node = announcement.node_id;
        // If there is no response, or a different node responds, the earlier process is gone.
        if let Ok(found) = self.handshakes.identify(&known.peer_address).await
            && found.node_id == node
            && found.boot_id != announcement.boot_id
        {
            tracing::error!(
                node = %NodeId(node),
                known = known.peer_address,
                other = announcement.member.peer_address,
                "two processes are running with copies of one data directory; rejecting the later one"
            );
            return Err(duplicate(node, &known.peer_address));
        }
        Ok(())
    }
}
