//! The checks that keep a node from becoming a member, or from moving.

use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::{Refusal, RefusalKind, code as state_code};
use peat_gateway_state::query;

use super::change::{Members, Standing};
use super::order::{Announced, Answer};
use crate::membership::code;
use crate::node::introduce::Found;

pub(super) fn refused(kind: RefusalKind, code: &str, detail: impl Into<String>) -> Answer {
    Answer::Refused(Refusal::new(kind, code, detail))
}

impl Members<'_> {
    /// Refuses a node that is a member or was one.
    pub(super) fn check_newcomer(&self, standing: &Standing, node: u64) -> Result<(), Answer> {
        self.check_not_removed(node)?;
        if standing.member(node).is_some() {
            let detail = format!("node {} is a member already", NodeId(node));
            return Err(refused(RefusalKind::Conflict, code::ALREADY_MEMBER, detail));
        }
        Ok(())
    }

    /// Refuses a node whose build is too old for the cluster, or too new.
    pub(super) fn check_version(&self, found: &Found) -> Result<(), Answer> {
        self.versions.admits_version(found.versions).map_err(|why| {
            let detail = format!("could not take in the node at {}: {why}", found.address);
            refused(RefusalKind::Conflict, code::UNSUPPORTED_VERSION, detail)
        })
    }

    pub(super) fn check_not_removed(&self, node: u64) -> Result<(), Answer> {
        let removed = query::removed_node(&self.core.store.view(), NodeId(node));
        match removed.map_err(|error| Answer::Nothing(error.to_string()))? {
            None => Ok(()),
            Some(_) => Err(refused(
                RefusalKind::Conflict,
                state_code::NODE_REMOVED,
                format!(
                    "node {} was removed and can't come back under its id; empty its data directory \
                     and let it join as a new node: peat-gateway cluster join",
                    NodeId(node)
                ),
            )),
        }
    }

    /// Refuses a node that isn't found at the address that it names.
    pub(super) async fn check_reachable(&self, node: &Announced) -> Result<(), Answer> {
        let address = &node.member.peer_address;
        let why = match self.introductions.identify(address).await {
            Ok(found) if found.node_id == node.node_id && found.boot_id == node.boot_id => {
                return self.check_version(&found);
            }
            Ok(found) if found.node_id == node.node_id => {
                return Err(duplicate(node.node_id, address));
            }
            Ok(found) => format!("{address}: node {} answers there", NodeId(found.node_id)),
            Err(why) => why,
        };
        Err(refused(
            RefusalKind::Conflict,
            code::UNREACHABLE_NODE,
            format!(
                "the leader can't find node {} at its peer address {why}; correct PEAT_PEER_ADDRESS",
                NodeId(node.node_id)
            ),
        ))
    }
}

pub(super) fn check_cluster(
    found: &Found,
    belongs_to: [u8; 16],
    own: [u8; 16],
) -> Result<(), Answer> {
    if belongs_to == own {
        return Ok(());
    }
    Err(refused(
        RefusalKind::Conflict,
        code::FOREIGN_CLUSTER,
        format!(
            "the node at {} belongs to cluster {}; stop it, empty its data directory, and start it \
             with PEAT_JOIN",
            found.address,
            hex::encode(belongs_to)
        ),
    ))
}

/// The refusal of a second process with the same id.
pub(super) fn duplicate(node: u64, address: &str) -> Answer {
    refused(
        RefusalKind::Conflict,
        code::DUPLICATE_NODE,
        format!(
            "node {} runs at {address} already: this data directory is a copy. Stop this process, \
             empty its data directory, and let it join as a new node: peat-gateway cluster join",
            NodeId(node)
        ),
    )
}
