//! Reads of the audit log.

use std::ops::Range;

use super::{organization, organization_row, record, scan_records};
use crate::audit::entry_hash;
use crate::ids::OrgId;
use crate::keys::{self, OwnedRow};
use crate::record::{AuditAction, AuditEntry, AuditHead};
use crate::space::{ReadError, Reader, Space};

/// The result of verifying a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditVerdict {
    /// Every entry up to this head is present and unmodified.
    Intact(AuditHead),
    /// The chain is broken.
    Broken {
        /// Number of the first entry that fails verification.
        number: u64,
        /// The check that failed.
        fault: AuditFault,
    },
}

/// How a chain is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditFault {
    /// The entry is missing.
    Missing,
    /// The entry doesn't reference the previous entry's hash.
    Unlinked,
    /// The entry's hash doesn't match its content.
    Altered,
    /// The chain's head doesn't match its last entry.
    WrongHead,
}

impl AuditFault {
    /// Checks an entry that should follow `end`, and returns the fault, if any.
    pub fn of(entry: &AuditEntry, end: AuditHead) -> Option<Self> {
        if entry.number.checked_sub(1) != Some(end.number) {
            Some(Self::Missing)
        } else if entry.previous != end.hash {
            Some(Self::Unlinked)
        } else {
            (entry.hash != entry_hash(entry)).then_some(Self::Altered)
        }
    }

    /// Returns the name used in reports.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Unlinked => "unlinked",
            Self::Altered => "altered",
            Self::WrongHead => "wrong_head",
        }
    }
}

/// Returns the head of a chain; `None` selects the cluster's chain.
pub fn audit_head(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<AuditHead, ReadError> {
    if let Some(org) = chain
        && let Some(head) = organization_row(reader, org)?.and_then(|row| row.audit_head)
    {
        return Ok(head);
    }
    Ok(record(reader, Space::AuditHead, &keys::audit_head(chain))?.unwrap_or_default())
}

/// Returns the last entry that retention has removed, to which the first remaining one links. Its number is 0 if there
/// is none.
pub fn audit_floor(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<AuditHead, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::AuditFloor.key(chain))?.unwrap_or_default())
}

/// Returns at most `limit` entries of a chain, newest first, with numbers below `before`.
///
/// An organization's chain outlives it.
pub fn audit_entries(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<AuditEntry>, ReadError> {
    let mut found = Vec::new();
    if limit > 0 {
        scan_audit(reader, chain, 1..before.unwrap_or(u64::MAX), true, &mut |entry| {
            found.push(entry);
            found.len() < limit
        })?;
    }
    Ok(found)
}

/// Returns one entry of a chain.
pub fn audit_entry(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    number: u64,
) -> Result<Option<AuditEntry>, ReadError> {
    record(reader, Space::Audit, &keys::audit(chain, number))
}

/// Visits the entries with these numbers until `visit` returns `false`.
pub fn scan_audit(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    numbers: Range<u64>,
    newest_first: bool,
    visit: &mut dyn FnMut(AuditEntry) -> bool,
) -> Result<(), ReadError> {
    if numbers.is_empty() {
        return Ok(());
    }
    let range = (keys::audit(chain, numbers.start), keys::audit(chain, numbers.end));
    scan_records(reader, Space::Audit, &range, newest_first, &mut |_, entry| visit(entry))
}

/// Returns the number of the first entry written at or after `time_ms`. The cluster's clock is monotonic,
/// which allows a binary search.
pub fn audit_number_at(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    time_ms: u64,
) -> Result<u64, ReadError> {
    let mut low = audit_floor(reader, chain)?.number + 1;
    let mut high = audit_head(reader, chain)?.number + 1;
    while low < high {
        let middle = low.midpoint(high);
        match audit_entry(reader, chain, middle)? {
            Some(entry) if entry.appended_at() < time_ms => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// Returns the entry that created the organization that currently has this ID. Earlier entries in the chain
/// belong to a deleted organization with the same ID.
pub fn creation_entry(reader: &dyn Reader, org: &OrgId) -> Result<Option<AuditEntry>, ReadError> {
    let Some(organization) = organization(reader, org)? else { return Ok(None) };
    let later = audit_number_at(reader, Some(org), organization.created_at + 1)?;
    let mut creation = None;
    scan_audit(reader, Some(org), 1..later, true, &mut |entry| {
        creation = (entry.action == AuditAction::CreateOrganization && entry.result == "done")
            .then_some(entry);
        creation.is_none()
    })?;
    Ok(creation)
}

/// Returns the organizations that have a chain, deleted ones included. For background work only.
pub fn audited_organizations(reader: &dyn Reader) -> Result<Vec<OrgId>, ReadError> {
    let mut found = Vec::new();
    let (start, end) = keys::full_range();
    // Counters outlive their organization, as its chain does.
    reader.scan(Space::OrganizationCounters, &start, &end, false, &mut |key, _| {
        found.extend(keys::organization_id(key));
        true
    })?;
    Ok(found)
}

/// Verifies a whole chain from its first remaining entry to its head, reading one entry at a time.
pub fn verify_audit(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<AuditVerdict, ReadError> {
    let mut end = audit_floor(reader, chain)?;
    let mut broken = None;
    let range = keys::after(keys::audit_range(chain), &keys::audit(chain, end.number));
    scan_records(reader, Space::Audit, &range, false, &mut |_, entry: AuditEntry| {
        let number = end.number + 1;
        broken = AuditFault::of(&entry, end).map(|fault| AuditVerdict::Broken { number, fault });
        end = AuditHead { number, hash: entry.hash };
        broken.is_none()
    })?;
    let head = audit_head(reader, chain)?;
    Ok(match broken {
        Some(broken) => broken,
        None if head == end => AuditVerdict::Intact(head),
        None if head.number > end.number => {
            AuditVerdict::Broken { number: end.number + 1, fault: AuditFault::Missing }
        }
        None => AuditVerdict::Broken { number: end.number, fault: AuditFault::WrongHead },
    })
}
