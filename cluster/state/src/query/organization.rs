//! Reads of organizations.

use std::collections::BTreeSet;

use super::{record, records, scan_records};
use crate::ids::OrgId;
use crate::keys;
use crate::record::{Organization, OrganizationCounters, OrganizationRow};
use crate::space::{ReadError, Reader, Space};

/// Returns an organization.
pub fn organization(reader: &dyn Reader, org: &OrgId) -> Result<Option<Organization>, ReadError> {
    Ok(organization_row(reader, org)?.map(|row| row.organization))
}

/// Returns an organization's full row.
pub fn organization_row(
    reader: &dyn Reader,
    org: &OrgId,
) -> Result<Option<OrganizationRow>, ReadError> {
    record(reader, Space::Organization, &keys::organization(org))
}

/// Whether an organization exists.
pub fn has_organization(reader: &dyn Reader, org: &OrgId) -> Result<bool, ReadError> {
    reader.has(Space::Organization, &keys::organization(org))
}

/// Returns at most `limit` organizations, ordered by ID, starting after `after`.
pub fn organizations(
    reader: &dyn Reader,
    after: Option<&OrgId>,
    limit: usize,
) -> Result<Vec<Organization>, ReadError> {
    let mut range = keys::full_range();
    if let Some(last) = after {
        range = keys::after(range, &keys::organization(last));
    }
    let rows = records::<OrganizationRow>(reader, Space::Organization, &range, limit)?;
    Ok(rows.into_iter().map(|row| row.organization).collect())
}

/// Returns the organizations that have ever journaled an event, even if it has been trimmed, ordered by ID.
pub fn organizations_with_events(reader: &dyn Reader) -> Result<Vec<Organization>, ReadError> {
    let mut ids = Vec::new();
    let mut visit = |key: &[u8], counters: OrganizationCounters| {
        if counters.journal_last > 0 {
            ids.extend(keys::organization_id(key));
        }
        true
    };
    scan_records(reader, Space::OrganizationCounters, &keys::full_range(), false, &mut visit)?;
    // A deleted organization keeps its counters.
    ids.iter().filter_map(|id| organization(reader, id).transpose()).collect()
}

/// Returns the organizations that have a formation or a sink, ordered by ID. The others add nothing to the cost.
pub fn organizations_in_use(reader: &dyn Reader) -> Result<Vec<Organization>, ReadError> {
    let mut ids = BTreeSet::from_iter(organizations_in(reader, Space::Formation)?);
    ids.extend(organizations_in(reader, Space::Sink)?);
    ids.iter().filter_map(|id| organization(reader, id).transpose()).collect()
}

/// Returns the organizations that have rows in a space whose keys start with an organization's ID. Costs one seek for each.
pub(super) fn organizations_in(reader: &dyn Reader, space: Space) -> Result<Vec<OrgId>, ReadError> {
    let mut found = Vec::new();
    let (mut start, end) = keys::full_range();
    loop {
        let mut first = None;
        reader.scan(space, &start, &end, false, &mut |key, _| {
            first = Some(keys::organization_id(key).ok_or("its key has no organization ID"));
            false
        })?;
        let Some(org) = first.transpose().map_err(|reason: &str| ReadError::Decode {
            space: space.name(),
            reason: reason.to_owned(),
        })?
        else {
            return Ok(found);
        };
        start = keys::organization_range(&org).1;
        found.push(org);
    }
}

/// Returns an organization's running totals, or zeros if it never existed.
pub fn counters(reader: &dyn Reader, org: &OrgId) -> Result<OrganizationCounters, ReadError> {
    let counters = record(reader, Space::OrganizationCounters, &keys::organization(org))?;
    Ok(counters.unwrap_or_default())
}
