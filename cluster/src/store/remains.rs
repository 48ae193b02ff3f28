//! Reads what the files outside the database reveal about a corrupt node's cluster. Modifies nothing.

use std::path::Path;

use openraft::EntryPayload;

use super::directory::Directory;
use super::peer_acks::read_acks;
use super::segments::Segments;
use crate::raft::StoredMembership;

/// Returns the newest membership in the readable part of the log.
pub(crate) fn logged_membership(data_dir: &Path) -> Option<StoredMembership> {
    let log = Segments::salvage(&Directory::at(data_dir).log()).ok()?;
    let bounds = log.bounds();
    let mut rows = log.rows(bounds.first?, bounds.last?.index + 1).ok()?;
    let mut newest = None;
    while let Ok(Some((entry, _))) = rows.next() {
        if let EntryPayload::Membership(members) = entry.payload {
            newest = Some(StoredMembership::new(Some(entry.log_id), members));
        }
    }
    newest
}

/// Returns whether this node has recorded a vote or ack from a node that isn't in `membership`.
pub(crate) fn knows_other_nodes(data_dir: &Path, membership: &StoredMembership) -> bool {
    let acks = read_acks(&Directory::at(data_dir).peer_acks());
    acks.iter().any(|ack| membership.membership().get_node(&ack.node_id).is_none())
}
