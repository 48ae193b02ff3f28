//! The two-person rule. The log entry that performs the action also consumes its approval, so no race can
//! use an approval twice.

use super::{parties, rows};
use crate::apply::work::{ApplyContext, Decided, found, reject};
use crate::command::{Actor, Command, Guard};
use crate::description::{Approval as Needed, Request};
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{APPROVALS_MAX, Approval, GuardedAction, Identity, Provider, REASON_BYTES_MAX};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;
use crate::{keys, query};

/// Consumes the actor's approval for a command that requires two people, or rejects the command if there
/// is none.
pub(in crate::apply) fn consume_approval(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: &Command,
) -> Decided<()> {
    if matches!(command, Command::ImportResource(_)) {
        // The command that it wraps consumes the approval.
        return Ok(());
    }
    if let Some(Guard { org_id: Some(org), action }) =
        work.origin.and_then(|origin| origin.guard.as_ref())
    {
        consume(work, actor, org, action)?;
    }
    let Some(Request { target, approval: Needed::InApply(act), .. }) = command.describe().request()
    else {
        return Ok(());
    };
    let Some(org) = target.org else { return Ok(()) };
    if let GuardedAction::LimitHistory(retention) = act {
        let stored = query::organization(&work.rows, org)?;
        if !retention.is_stricter_than(stored.and_then(|stored| stored.history_retention)) {
            return Ok(());
        }
    }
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
    for approval in query::owned_by::<Approval>(&work.rows, Some(org))? {
        if approval.act == *act
            && approval.approved_by.is_some()
            && work.entry.now < approval.expires_at()
            && is_requester(work, actor, &approval)?
        {
            return rows::delete::<Approval>(work, &approval.id).map(drop);
        }
    }
    reject(Message::ApprovalRequired { org: org.clone(), action: act.clone() })
}

/// Whether the caller requested the approval, or is an API token that the requester created.
fn is_requester(work: &ApplyContext<'_>, actor: &Actor, approval: &Approval) -> Decided<bool> {
    let Some((origin, requester)) = work.origin.zip(approval.requester.as_ref()) else {
        return Ok(approval.requested_by == actor.principal);
    };
    if let Some(person) = requester.identity.person() {
        // In a provider that was deleted and created again, the same subject may be another person.
        let provider = query::scoped::<Provider>(&work.rows, &person.provider)?;
        if provider.is_none_or(|provider| provider.created_at > approval.requested_at) {
            return Ok(false);
        }
    }
    // Unauthenticated clients of an open gateway share the admin's identity, but not the principal.
    Ok(parties::accountable(work, origin)? == requester.identity
        && (origin.identity != Identity::Admin || approval.requested_by == actor.principal))
}

pub(super) fn set_rule(work: &mut ApplyContext<'_>, org: &OrgId, enabled: bool) -> Decided {
    if enabled {
        let value = match (work.origin, query::two_person_rule_index(&work.rows, org)?) {
            (None, _) => Vec::new(),
            // Enabling the rule again must not accept the access that was granted in the meantime.
            (Some(_), index) => index.unwrap_or(work.entry.index).to_be_bytes().to_vec(),
        };
        work.rows.put(Space::TwoPersonRule, keys::organization(org), value)?;
    } else {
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
    if let Some(org) = &id.org
        && let Some(app) = act.formation()
    {
        work.parent_formation(org, app)?;
    }
    for other in query::owned_by::<Approval>(&work.rows, id.org.as_ref())? {
        let is_superseded = other.denied_by.is_some() && other.requested_by == actor.principal;
        if other.expires_at() <= work.entry.now || is_superseded {
            rows::delete::<Approval>(work, &other.id)?;
        }
    }
    rows::check_new::<Approval>(work, &id, APPROVALS_MAX)?;
    let requested_by = actor.principal.clone();
    let requested_at = work.entry.now;
    let requester = parties::caller(work, id.org.as_ref())?;
    store(
        work,
        Approval {
            id,
            act,
            reason,
            requested_by,
            requested_at,
            approved_by: None,
            requester,
            denied_by: None,
        },
    )
}

pub(super) fn approve(work: &mut ApplyContext<'_>, actor: &Actor, id: &ScopedId) -> Decided {
    let open = query::scoped::<Approval>(&work.rows, id)?
        .filter(|approval| approval.is_open_at(work.entry.now));
    let mut approval = found(open, || Message::OpenApprovalNotFound { id: id.id.clone() })?;
    if without_provider(&approval.requested_by) == without_provider(&actor.principal) {
        return reject(Message::SelfApproval);
    }
    match (&approval.requester, parties::caller(work, id.org.as_ref())?) {
        (Some(requester), Some(approver)) => {
            parties::check_independent(work, requester, &approver)?
        }
        // Before cluster version 8, only the names can be compared.
        (None, None) => {}
        (Some(_), None) | (None, Some(_)) => return reject(Message::ApprovalOutdated),
    }
    approval.approved_by.get_or_insert_with(|| actor.principal.clone());
    store(work, approval)
}

/// Withdraws the actor's own request, or denies another person's.
pub(super) fn delete(work: &mut ApplyContext<'_>, actor: &Actor, id: &ScopedId) -> Decided {
    let mut approval: Approval = rows::existing(work, id)?;
    if approval.requested_by == actor.principal || !work.has_version(SAFE_DEFAULTS_FROM)? {
        return rows::delete::<Approval>(work, id);
    }
    approval.approved_by = None;
    approval.denied_by = Some(actor.principal.clone());
    rows::put(work, id, &approval)?;
    Ok(Outcome::Done)
}

/// Strips the provider from a principal, so that one person with a password and a smart card counts once.
fn without_provider(principal: &str) -> &str {
    principal.rsplit_once(" (").map_or(principal, |(name, _)| name)
}

fn store(work: &mut ApplyContext<'_>, approval: Approval) -> Decided {
    rows::put(work, &approval.id, &approval)?;
    Ok(Outcome::Approval(Box::new(approval)))
}
