//! Commands that operate on the audit log itself: accesses, checkpoints and forwarding.

use super::audit::{DONE, NewEntry, append_detailed};
use super::chain::set_mark;
use super::relocation;
use super::work::{ApplyContext, Decided, check_revision, found, reject, truncated};
use crate::audit::chain_target;
use crate::command::{Actor, RecordAccesses, ReportForwarding, SetForwarding, SignAudit};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{AuditAction, AuditMark, Forwarding};
use crate::rejection::Message;
use crate::space::{Reader, Space};

/// Writes one entry per access.
pub(super) fn record_accesses(work: &mut ApplyContext<'_>, command: RecordAccesses) -> Decided {
    for access in command.accesses {
        // Accesses are recorded with a delay. The ID may since have been reused by a new organization,
        // whose users must not see them.
        let chain = match &access.organization {
            Some((org, created_at)) => query::organization(&work.rows, org)?
                .is_some_and(|now| now.created_at == *created_at)
                .then_some(org),
            None => None,
        };
        let new = NewEntry {
            actor: &access.actor,
            action: access.action,
            target: &access.target,
            result: DONE,
            count: access.count.max(1),
        };
        append_detailed(&mut work.rows, &work.entry, chain, new, access.details)?;
    }
    Ok(Outcome::Done)
}

/// Appends a checkpoint, and stores the signing key that comes with the first checkpoint.
pub(super) fn sign(work: &mut ApplyContext<'_>, actor: &Actor, command: &SignAudit) -> Decided {
    let SignAudit { org_id, checkpoint, new_key } = command;
    let chain = org_id.as_ref();
    let head = checkpoint.head;
    if let Some(org) = chain {
        relocation::check_running(work, org)?;
    }
    let signed = query::audit_entry(&work.rows, chain, head.number)?;
    found(signed.filter(|entry| entry.hash == head.hash), || Message::AuditEntryNotFound {
        number: head.number,
        hash: head.hash,
    })?;
    if let Some(key) = new_key {
        if work.rows.has(Space::AuditKey, &keys::audit_secret(None))? {
            return reject(Message::CheckpointKeyExists);
        }
        work.rows.put_record(Space::AuditKey, keys::audit_secret(None), key)?;
    }
    let target = &chain_target(chain);
    let new = NewEntry { actor, action: AuditAction::Checkpoint, target, result: DONE, count: 1 };
    let number = append_detailed(&mut work.rows, &work.entry, chain, new, checkpoint.details())?;
    set_mark(&mut work.rows, chain, AuditMark::Checkpoint, number)?;
    Ok(Outcome::Done)
}

/// Configures or disables audit forwarding. Changing the settings keeps the positions.
pub(super) fn set_forwarding(work: &mut ApplyContext<'_>, command: SetForwarding) -> Decided {
    let SetForwarding { org_id, expected_revision, settings, credentials } = command;
    let owner = org_id.as_ref();
    if let Some(org) = owner {
        work.parent_organization(org)?;
    }
    let before = query::forwarding(&work.rows, owner)?;
    check_revision(expected_revision, before.as_ref().map_or(0, |before| before.revision))?;
    let key = keys::audit_head(owner);
    let secret_key = keys::audit_secret(owner);
    match credentials {
        Some(sealed) => work.rows.put_record(Space::ForwardingCredentials, secret_key, &sealed)?,
        None => work.rows.delete(Space::ForwardingCredentials, secret_key)?,
    }
    match settings {
        Some(settings) => {
            let forwarding =
                Forwarding { org_id, settings, revision: work.entry.index, failure: None };
            work.rows.put_record(Space::Forwarding, key, &forwarding)?;
        }
        None => {
            found(before, || Message::ForwardingNotFound)?;
            work.rows.delete(Space::Forwarding, key)?;
            work.rows.delete_range(Space::AuditMark, &keys::forwarded_range(owner), &|_| true)?;
        }
    }
    Ok(Outcome::Done)
}

/// Advances an audit forwarding position, and records or clears the failure.
pub(super) fn report_forwarding(
    work: &mut ApplyContext<'_>,
    command: &ReportForwarding,
) -> Decided {
    let owner = command.org_id.as_ref();
    let stored = query::forwarding(&work.rows, owner)?;
    let Some(mut forwarding) = stored.filter(|stored| stored.revision == command.revision) else {
        return Ok(Outcome::Done);
    };
    if let Some((chain, number)) = &command.reached {
        let mark = AuditMark::Forwarded(chain.as_ref());
        if query::audit_mark(&work.rows, owner, mark)? < Some(*number) {
            set_mark(&mut work.rows, owner, mark, *number)?;
        }
    }
    forwarding.failure = command.failure.as_deref().map(|text| truncated(text).to_owned());
    work.rows.put_record(Space::Forwarding, keys::audit_head(owner), &forwarding)?;
    Ok(Outcome::Done)
}
