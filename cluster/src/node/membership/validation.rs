//! The checks that a node must pass to become a member or change its address.

use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::{Rejection, RejectionKind, code as state_code};
use peat_gateway_state::query;
use peat_gateway_state::query::requires_fips;

use super::change::{Members, MembershipContext};
use super::request::{Announcement, ChangeResult};
use crate::membership::code;
use crate::node::handshake::IdentifiedNode;
use peat_gateway_host::causes::chain;

pub(super) fn rejected(kind: RejectionKind, code: &str, detail: impl Into<String>) -> ChangeResult {
    ChangeResult::Rejected(Rejection::new(kind, code, detail))
}

impl Members<'_> {
    /// Rejects a current or former member.
    pub(super) fn check_new_member(
        &self,
        context: &MembershipContext,
        node: u64,
    ) -> Result<(), ChangeResult> {
        self.check_not_removed(node)?;
        if context.member(node).is_some() {
            let detail = format!("node {} is already a member", NodeId(node));
            return Err(rejected(RejectionKind::Conflict, code::ALREADY_MEMBER, detail));
        }
        Ok(())
    }

    /// Rejects a node whose build is too old or too new for the cluster.
    pub(super) fn check_version(&self, found: &IdentifiedNode) -> Result<(), ChangeResult> {
        self.versions.check_member_version(found.versions).map_err(|reason| {
            let detail = format!("could not add the node at {}: {reason}", found.address);
            rejected(RejectionKind::Conflict, code::UNSUPPORTED_VERSION, detail)
        })
    }

    /// Rejects a new member with the standard build, if the cluster requires the FIPS build.
    pub(super) fn check_fips(&self, found: &IdentifiedNode) -> Result<(), ChangeResult> {
        let is_required = requires_fips(&self.core.store.view());
        if found.is_fips || !is_required.map_err(|error| ChangeResult::Nothing(chain(&error)))? {
            return Ok(());
        }
        let detail = format!(
            "could not add the node at {}: the cluster requires the FIPS build; install it on that node",
            found.address
        );
        Err(rejected(RejectionKind::Conflict, code::UNSUPPORTED_VERSION, detail))
    }

    pub(super) fn check_not_removed(&self, node: u64) -> Result<(), ChangeResult> {
        let removed = query::removed_node(&self.core.store.view(), NodeId(node));
        match removed.map_err(|error| ChangeResult::Nothing(chain(&error)))? {
            None => Ok(()),
            Some(_) => Err(rejected(
                RejectionKind::Conflict,
                state_code::NODE_REMOVED,
                format!(
                    "node {} was removed and can't rejoin with the same ID; move its data directory \
                     aside and join it as a new node: peat-gateway cluster join",
                    NodeId(node)
                ),
            )),
        }
    }

    /// Rejects a node that isn't reachable at its advertised address.
    pub(super) async fn check_reachable(
        &self,
        node: &Announcement,
    ) -> Result<IdentifiedNode, ChangeResult> {
        let address = &node.member.peer_address;
        let reason = match self.handshakes.identify(address).await {
            Ok(found) if found.node_id == node.node_id && found.boot_id == node.boot_id => {
                return self.check_version(&found).map(|()| found);
            }
            Ok(found) if found.node_id == node.node_id => {
                return Err(duplicate(node.node_id, address));
            }
            Ok(found) => format!("{address}: node {} responded instead", NodeId(found.node_id)),
            Err(error) => chain(&error),
        };
        Err(rejected(
            RejectionKind::Conflict,
            code::UNREACHABLE_NODE,
            format!(
                "the leader can't reach node {} at its peer address {reason}; correct PEAT_PEER_ADDRESS",
                NodeId(node.node_id)
            ),
        ))
    }
}

pub(super) fn check_cluster(
    found: &IdentifiedNode,
    belongs_to: [u8; 16],
    own: [u8; 16],
) -> Result<(), ChangeResult> {
    if belongs_to == own {
        return Ok(());
    }
    Err(rejected(
        RejectionKind::Conflict,
        code::FOREIGN_CLUSTER,
        format!(
            "the node at {} belongs to cluster {}, and may have the only copy of its data; to add the \
             machine anyway, stop the node, move its data directory aside, and start it with PEAT_JOIN",
            found.address,
            hex::encode(belongs_to)
        ),
    ))
}

/// Returns the rejection for a second process with the same ID.
pub(super) fn duplicate(node: u64, address: &str) -> ChangeResult {
    rejected(RejectionKind::Conflict, code::DUPLICATE_NODE, describe_duplicate(node, address))
}

pub(super) fn describe_duplicate(node: u64, address: &str) -> String {
    format!(
        "node {} is already running at {address}: this data directory is a copy. Stop this process, \
         move its data directory aside, and join it as a new node: peat-gateway cluster join",
        NodeId(node)
    )
}
