//! Reads of the NATS ingress's queues, dead letters and health.

use super::{record, records};
use crate::ids::OrgId;
use crate::keys;
use crate::record::{IngressCommand, IngressCursor, IngressHealth};
use crate::space::{ReadError, Reader, Space};

/// Returns an organization's progress in the stream.
pub fn ingress_cursor(reader: &dyn Reader, org: &OrgId) -> Result<IngressCursor, ReadError> {
    Ok(record(reader, Space::IngressCursor, &keys::organization(org))?.unwrap_or_default())
}

/// Returns the first commands of an organization's queue.
pub fn ingress_queue(
    reader: &dyn Reader,
    org: &OrgId,
    limit: usize,
) -> Result<Vec<IngressCommand>, ReadError> {
    records(reader, Space::IngressQueue, &keys::organization_range(org), limit)
}

/// Lists an organization's ingress dead letters, oldest first, starting after the ID `after`.
pub fn ingress_dead_letters(
    reader: &dyn Reader,
    org: &OrgId,
    after: Option<&u64>,
    limit: usize,
) -> Result<Vec<IngressCommand>, ReadError> {
    let last = keys::ingress_command(org, after.copied().unwrap_or_default());
    records(
        reader,
        Space::IngressDeadLetter,
        &keys::after(keys::organization_range(org), &last),
        limit,
    )
}

/// Counts the rows of [`Space::IngressQueue`] or [`Space::IngressDeadLetter`], for one organization or for all.
pub fn count_ingress_commands(
    reader: &dyn Reader,
    space: Space,
    org: Option<&OrgId>,
) -> Result<usize, ReadError> {
    let (start, end) = org.map_or_else(keys::full_range, keys::organization_range);
    let mut count = 0;
    reader.scan(space, &start, &end, false, &mut |_, _| {
        count += 1;
        true
    })?;
    Ok(count)
}

/// Returns the leader's last report about an organization, or about its connection for `None`.
pub fn ingress_health(
    reader: &dyn Reader,
    org: Option<&OrgId>,
) -> Result<Option<IngressHealth>, ReadError> {
    record(reader, Space::IngressHealth, &keys::audit_head(org))
}
