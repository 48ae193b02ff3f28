//! Removes the oldest entries of an audit chain. The rest stays verifiable, because the hash of the last removed entry
//! is kept, and is also recorded in the chain itself.

use super::audit::{DONE, NewEntry, append_detailed};
use super::work::{ApplyContext, Decided, reject};
use crate::audit::chain_target;
use crate::command::{AUDIT_AGE_MS_MIN, Actor, SetAuditRetention, TrimAudit};
use crate::keys::{self, OwnedRow};
use crate::outcome::Outcome;
use crate::query::{self, AuditFault};
use crate::record::{AuditDetail, AuditHead};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::RETENTION_FROM;

/// Maximum number of entries that one command removes.
const TRIMMED_ENTRIES_MAX: u64 = 4096;

pub(super) fn set(work: &mut ApplyContext<'_>, command: &SetAuditRetention) -> Decided {
    // The chain of a deleted organization remains.
    if let Some(org) = &command.org_id
        && !(work.has_version(RETENTION_FROM)?
            && query::audit_head(&work.rows, Some(org))?.number > 0)
    {
        work.parent_organization(org)?;
    }
    let key = OwnedRow::AuditRetention.key(command.org_id.as_ref());
    match command.max_age_ms {
        Some(age_ms) if age_ms < AUDIT_AGE_MS_MIN => {
            return reject(Message::AuditAgeTooShort { age_ms });
        }
        Some(age_ms) => work.rows.put_record(Space::Cluster, key, &age_ms)?,
        None => work.rows.delete(Space::Cluster, key)?,
    }
    work.effects.configuration = true;
    Ok(Outcome::Done)
}

pub(super) fn trim(work: &mut ApplyContext<'_>, actor: &Actor, command: &TrimAudit) -> Decided {
    let chain = command.org_id.as_ref();
    let Some(last) = query::removable_audit(&work.rows, chain, work.retention_time()?)? else {
        return Ok(Outcome::Done);
    };
    let before = query::audit_floor(&work.rows, chain)?;
    let mut floor = before;
    let numbers = before.number + 1..last.min(before.number + TRIMMED_ENTRIES_MAX) + 1;
    // An entry that doesn't verify is evidence of tampering, so it stays, with all that follow it.
    query::scan_audit(&work.rows, chain, numbers, false, &mut |entry| {
        let is_intact = AuditFault::of(&entry, floor).is_none();
        if is_intact {
            floor = AuditHead { number: entry.number, hash: entry.hash };
        }
        is_intact
    })?;
    if floor == before {
        return Ok(Outcome::Done);
    }
    let range = (keys::audit(chain, before.number + 1), keys::audit(chain, floor.number + 1));
    work.rows.delete_range(Space::Audit, &range, &|_| true)?;
    work.rows.put_record(Space::Cluster, OwnedRow::AuditFloor.key(chain), &floor)?;
    let new = NewEntry {
        actor,
        action: crate::record::AuditAction::SetAuditRetention.stored_under(chain),
        target: &chain_target(chain),
        result: DONE,
        count: 1,
    };
    let details = vec![
        AuditDetail::new("removed_through", floor.number),
        AuditDetail::new("removed_hash", floor.hash),
    ];
    append_detailed(&mut work.rows, &work.entry, chain, new, details)?;
    Ok(Outcome::Done)
}
