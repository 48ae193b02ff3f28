//! The two-person rule. The log entry that performs the action also consumes its approval, so no race can
//! use an approval twice.

use super::rows;
use crate::apply::work::{ApplyContext, Decided, found, reject};
use crate::command::{Actor, Command};
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{APPROVALS_MAX, Approval, GuardedAction, REASON_BYTES_MAX};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Consumes the actor's approval for a command that requires two people, or rejects the command if there
/// is none.
pub(in crate::apply) fn consume_approval(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: &Command,
) -> Decided<()> {
    let (org, act) = match command {
        Command::DeleteOrganization(c) => (&c.org_id, GuardedAction::DeleteOrganization),
        Command::ExportCredentials(c) => {
            (&c.org_id, GuardedAction::ExportCredentials(c.app_id.clone()))
        }
        Command::RevokeCertificate(c) if c.eject => (
            &c.org_id,
            GuardedAction::EjectNode { app_id: c.app_id.clone(), node_id: c.node_id.clone() },
        ),
        Command::SetHistoryRetention(c) => {
            let stored = query::organization(&work.rows, &c.org_id)?;
            let current = stored.and_then(|organization| organization.history_retention);
            match c.retention.filter(|retention| retention.is_stricter_than(current)) {
                Some(retention) => (&c.org_id, GuardedAction::LimitHistory(retention)),
                None => return Ok(()),
            }
        }
        _ => return Ok(()),
    };
    consume(work, actor, org, &act)
}

fn consume(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    org: &OrgId,
    act: &GuardedAction,
) -> Decided<()> {
    if !query::has_two_person_rule(&work.rows, org)? {
        return Ok(());
    }
    let fitting =
        query::owned_by::<Approval>(&work.rows, Some(org))?.into_iter().find(|approval| {
            approval.act == *act
                && approval.requested_by == actor.principal
                && approval.approved_by.is_some()
                && work.entry.now < approval.expires_at()
        });
    let Some(approval) = fitting else {
        return reject(Message::ApprovalRequired { org: org.clone(), action: act.clone() });
    };
    rows::delete::<Approval>(work, &approval.id).map(drop)
}

pub(super) fn set_rule(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    org: &OrgId,
    enabled: bool,
) -> Decided {
    if enabled {
        work.rows.put(Space::TwoPersonRule, keys::organization(org), Vec::new())?;
    } else {
        consume(work, actor, org, &GuardedAction::LiftRule)?;
        work.rows.delete(Space::TwoPersonRule, keys::organization(org))?;
    }
    Ok(Outcome::Done)
}

pub(super) fn request(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    id: ScopedId,
    act: GuardedAction,
    reason: String,
) -> Decided {
    if reason.trim().is_empty() || reason.len() > REASON_BYTES_MAX {
        return reject(Message::ApprovalReasonLength);
    }
    if let (Some(org), Some(app)) = (&id.org, act.formation()) {
        work.parent_formation(org, app)?;
    }
    for other in query::owned_by::<Approval>(&work.rows, id.org.as_ref())? {
        if other.expires_at() <= work.entry.now {
            rows::delete::<Approval>(work, &other.id)?;
        }
    }
    rows::check_new::<Approval>(work, &id, APPROVALS_MAX)?;
    let (requested_by, requested_at) = (actor.principal.clone(), work.entry.now);
    store(work, Approval { id, act, reason, requested_by, requested_at, approved_by: None })
}

pub(super) fn approve(work: &mut ApplyContext<'_>, actor: &Actor, id: &ScopedId) -> Decided {
    let open = query::scoped::<Approval>(&work.rows, id)?
        .filter(|approval| work.entry.now < approval.expires_at());
    let mut approval = found(open, || Message::OpenApprovalNotFound { id: id.id.clone() })?;
    if without_provider(&approval.requested_by) == without_provider(&actor.principal) {
        return reject(Message::SelfApproval);
    }
    approval.approved_by.get_or_insert_with(|| actor.principal.clone());
    store(work, approval)
}

/// Strips the provider from a principal, so that one person with a password and a smart card counts once.
fn without_provider(principal: &str) -> &str {
    principal.rsplit_once(" (").map_or(principal, |(name, _)| name)
}

fn store(work: &mut ApplyContext<'_>, approval: Approval) -> Decided {
    rows::put(work, &approval.id, &approval)?;
    Ok(Outcome::Approval(Box::new(approval)))
}
