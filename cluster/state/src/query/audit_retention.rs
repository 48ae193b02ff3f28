//! Reads of the audit log's retention.

use super::{
    audit_floor, audit_mark, audit_number_at, creation_entry, forwarding, has_organization, record,
    scan_records,
};
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::record::AuditMark;
use crate::space::{ReadError, Reader, Space};

/// Returns the age in ms at which a chain's entries are removed; `None` if they are all kept.
pub fn audit_retention(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
) -> Result<Option<u64>, ReadError> {
    record(reader, Space::Cluster, &OwnedRow::AuditRetention.key(chain))
}

/// Returns the chains that have a retention, each with its maximum age in ms.
pub fn audit_retentions(reader: &dyn Reader) -> Result<Vec<(Option<OrgId>, u64)>, ReadError> {
    let mut found = Vec::new();
    scan_records(
        reader,
        Space::Cluster,
        &OwnedRow::AuditRetention.range(),
        false,
        &mut |key, age_ms| {
            found.push((OwnedRow::owner(key), age_ms));
            true
        },
    )?;
    Ok(found)
}

/// Returns the number of the first remaining entry of the organization that currently has this ID; `None` if there is
/// no such organization.
pub fn first_own_entry(reader: &dyn Reader, org: &OrgId) -> Result<Option<u64>, ReadError> {
    if let Some(creation) = creation_entry(reader, org)? {
        return Ok(Some(creation.number));
    }
    let floor = audit_floor(reader, Some(org))?.number;
    Ok((floor > 0 && has_organization(reader, org)?).then_some(floor + 1))
}

/// Returns the number of the last entry that retention may remove at `now` (Unix ms): it is old enough, and every
/// forwarding that covers the chain has passed it. Returns `None` if that is no remaining entry.
pub fn removable_audit(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    now: u64,
) -> Result<Option<u64>, ReadError> {
    let Some(age_ms) = audit_retention(reader, chain)? else { return Ok(None) };
    // A removal appends an entry.
    if chain.map(|org| super::is_chain_closed(reader, org)).transpose()? == Some(true) {
        return Ok(None);
    }
    let mut last = audit_number_at(reader, chain, now.saturating_sub(age_ms))? - 1;
    for owner in [chain, None] {
        if forwarding(reader, owner)?.is_some_and(|one| owner == chain || one.settings.all_chains) {
            last = last.min(audit_mark(reader, owner, AuditMark::Forwarded(chain))?.unwrap_or(0));
        }
    }
    Ok((last > audit_floor(reader, chain)?.number).then_some(last))
}
