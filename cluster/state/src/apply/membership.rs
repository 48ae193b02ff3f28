//! Recording membership changes. The consensus layer makes the change itself.

use super::audit;
use super::work::{ApplyContext, Decided, reject};
use crate::command::{Actor, MemberRecord, MembershipChange, RecordMembership};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{AuditAction, RemovedNode};
use crate::rejection::Message;
use crate::space::Space;

/// The audit entry's result. The change is made afterward, so it isn't known to have succeeded yet.
const DECIDED: &str = "decided";

/// Writes the audit entry, and retires the ID of a node that is removed.
pub(super) fn record(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: RecordMembership,
) -> Decided {
    if !query::is_initialized(&work.rows)? {
        return reject(Message::NotInitialized);
    }
    let (action, target) = match command.change {
        MembershipChange::Add(member) => {
            check_not_removed(work, &member)?;
            (AuditAction::AddMember, describe(&member))
        }
        MembershipChange::Promote { node, replaces: None } => {
            (AuditAction::PromoteMember, format!("node/{node}"))
        }
        MembershipChange::Promote { node, replaces: Some(old) } => {
            retire(work, &old)?;
            (AuditAction::PromoteMember, format!("node/{node} replaces {}", describe(&old)))
        }
        MembershipChange::Remove { member, forced } => {
            retire(work, &member)?;
            let target = match forced {
                Some(reason) => format!("{}, forced: {reason}", describe(&member)),
                None => describe(&member),
            };
            (AuditAction::RemoveMember, target)
        }
        MembershipChange::Update(member) => {
            check_not_removed(work, &member)?;
            (AuditAction::UpdateMember, describe(&member))
        }
        MembershipChange::Finish => (AuditAction::FinishMembership, "cluster".to_owned()),
        MembershipChange::Transfer { to } => {
            let target =
                to.map_or_else(|| "closest node".to_owned(), |node| format!("node/{node}"));
            (AuditAction::TransferLeadership, target)
        }
    };
    work.effects.configuration = true;
    let new = audit::NewEntry { actor, action, target: &target, result: DECIDED, count: 1 };
    audit::append(&mut work.rows, &work.entry, None, new)?;
    Ok(Outcome::Done)
}

fn describe(member: &MemberRecord) -> String {
    format!("node/{} {} at {}", member.node, member.name, member.peer_address)
}

fn check_not_removed(work: &ApplyContext<'_>, member: &MemberRecord) -> Decided<()> {
    match query::removed_node(&work.rows, member.node)? {
        None => Ok(()),
        Some(_) => reject(Message::NodeRemoved { node: member.node }),
    }
}

/// Permanently retires the node's ID. Idempotent.
fn retire(work: &mut ApplyContext<'_>, member: &MemberRecord) -> Decided<()> {
    if query::removed_node(&work.rows, member.node)?.is_some() {
        return Ok(());
    }
    let removed = RemovedNode {
        node: member.node,
        name: member.name.clone(),
        peer_address: member.peer_address.clone(),
        removed_at: work.entry.now,
        index: work.entry.index,
    };
    // A removed node's report of its encryption keys is no longer needed.
    work.rows.delete(Space::NodeKeys, keys::node_keys(member.node))?;
    Ok(work.rows.put_record(Space::RemovedNode, keys::removed_node(member.node), &removed)?)
}
