//! Records that an access has ended or was granted again (ADR 0007).
//!
//! Without the records, a restore returns the roles that were removed after its backup, and admits those who have left. A
//! record of the removal alone would end the role again after every later grant, because the log keeps it forever.

use crate::apply::work::{ApplyContext, Decided};
use crate::keys;
use crate::query::access_decisions::access_order;
use crate::record::{AccessDecision, AccessSubject};
use crate::space::{Reader, Space};
use crate::version_gates::SAFE_DEFAULTS_FROM;

/// Records that an access ends. The grant must still be stored, because the record is ordered after it.
pub(super) fn record_end(work: &mut ApplyContext<'_>, subject: AccessSubject) -> Decided<()> {
    if work.has_version(SAFE_DEFAULTS_FROM)? {
        let order = next_order(work, &subject)?;
        store(work, &AccessDecision { subject, order, is_ended: true })?;
    }
    Ok(())
}

/// Records a grant, if that access has ended before.
pub(super) fn record_grant(work: &mut ApplyContext<'_>, subject: AccessSubject) -> Decided<()> {
    if work.rows.has(Space::Cluster, &keys::recovery::access_decision(&subject))? {
        let order = next_order(work, &subject)?;
        store(work, &AccessDecision { subject, order, is_ended: false })?;
    }
    Ok(())
}

fn next_order(work: &ApplyContext<'_>, subject: &AccessSubject) -> Decided<u64> {
    Ok(access_order(&work.rows, subject)?.saturating_add(1).max(work.entry.now))
}

pub(super) fn store(work: &mut ApplyContext<'_>, record: &AccessDecision) -> Decided<()> {
    work.effects.revocations = true;
    let key = keys::recovery::access_decision(&record.subject);
    Ok(work.rows.put_record(Space::Cluster, key, record)?)
}
