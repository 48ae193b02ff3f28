//! Reads the records of ended access, and compares one from the recovery log with the state (ADR 0007).

use super::{record, records};
use crate::keys::{self, OwnedRow};
use crate::query;
use crate::record::{AccessDecision, AccessSubject, EntryKind, RoleBinding};
use crate::space::{ReadError, Reader, Space};

/// Returns the records of the platform and of all organizations, including deleted ones.
pub fn access_decisions(reader: &dyn Reader) -> Result<Vec<AccessDecision>, ReadError> {
    records(reader, Space::Cluster, &OwnedRow::AccessDecisions.range(), usize::MAX)
}

/// Whether a record is newer than everything that the state knows about its subject. One about an organization that the
/// state doesn't have isn't.
pub fn lacks_access_decision(
    reader: &dyn Reader,
    record: &AccessDecision,
) -> Result<bool, ReadError> {
    if let Some(org) = record.subject.owner()
        && !query::has_organization(reader, org)?
    {
        return Ok(false);
    }
    Ok(access_order(reader, &record.subject)? < record.order)
}

/// Returns the [`AccessDecision::order`] of the latest decision about a subject. A first grant has no record, so its time counts.
pub(crate) fn access_order(reader: &dyn Reader, subject: &AccessSubject) -> Result<u64, ReadError> {
    let recorded: Option<AccessDecision> =
        record(reader, Space::Cluster, &keys::recovery::access_decision(subject))?;
    let granted_at = match subject {
        AccessSubject::Role(id) => {
            query::scoped::<RoleBinding>(reader, id)?.map(|binding| binding.stamp.changed_at)
        }
        AccessSubject::User(provider, id) => {
            let user = query::directory_entry(reader, provider, EntryKind::User, id)?;
            user.map(|user| user.stamp.changed_at)
        }
        AccessSubject::Person(provider, subject) => {
            query::account(reader, provider, subject)?.map(|account| account.confirmed_at)
        }
    };
    // A new owner of an organization's ID must not get its predecessor's records into its audit log.
    let created_at = match subject.owner() {
        Some(org) => query::organization(reader, org)?.map(|owner| owner.created_at),
        None => None,
    };
    Ok(recorded.map(|own| own.order).max(granted_at).max(created_at).unwrap_or(0))
}
