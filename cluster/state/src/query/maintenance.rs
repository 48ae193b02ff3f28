//! Reads of unfinished deletions, and of a jump of the clock.

use super::{record, relocation, scan_records};
use crate::command::maintenance::ClockJump;
use crate::ids::{AppId, OrgId};
use crate::keys::OwnedRow;
use crate::outcome::code;
use crate::record::pending_deletion::PendingDeletion;
use crate::record::uptime::Uptime;
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::SINK_ROUTES_FROM;

/// The code of a rejection because a deletion is still in progress.
pub const DELETION_IN_PROGRESS: &str = code::DELETION_IN_PROGRESS;

pub(crate) fn pending_deletions(
    reader: &dyn Reader,
    org: &OrgId,
) -> Result<Vec<PendingDeletion>, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::Deletions.key(Some(org)))?.unwrap_or_default())
}

/// Whether rows remain of a deleted organization with this ID, or of its deleted formation `app`.
pub fn is_being_deleted(
    reader: &dyn Reader,
    org: &OrgId,
    app: Option<&AppId>,
) -> Result<bool, ReadError> {
    Ok(pending_deletions(reader, org)?
        .iter()
        .any(|one| one.rows.is_some() && one.app_id.as_ref() == app))
}

/// Returns the organizations with a deletion that can continue. The journal of one that is moving can't grow.
pub fn deleting_organizations(reader: &dyn Reader) -> Result<Vec<OrgId>, ReadError> {
    let mut pending = Vec::new();
    let mut found = Vec::new();
    scan_records(reader, Space::Cluster, &OwnedRow::Deletions.range(), false, &mut |key,
                                                                                    all: Vec<
        PendingDeletion,
    >| {
        pending.extend(
            OwnedRow::owner(key).map(|org| (org, all.iter().any(|one| one.rows.is_some()))),
        );
        true
    })?;
    for (org, has_rows) in pending {
        if has_rows || relocation(reader, &org)?.is_none() {
            found.push(org);
        }
    }
    Ok(found)
}

/// Returns the jump of the clock that no operator has confirmed or undone yet.
pub fn clock_jump(reader: &dyn Reader) -> Result<Option<ClockJump>, ReadError> {
    record(reader, Space::Cluster, &OwnedRow::ClockJump.key(None))
}

/// Returns the periods of more than [`ClockJump::TOLERANCE_MS`] that the cluster's clock has skipped, as outages. A leader
/// writes more often than that, so the cluster wasn't running, or its clock jumped. Empty before cluster version 11.
pub fn clock_gaps(reader: &dyn Reader) -> Result<Uptime, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::ClockGaps.key(None))?.unwrap_or_default())
}

/// Returns the time by which old rows are removed when the clock shows `now`.
pub(crate) fn retention_time(reader: &dyn Reader, now: u64) -> Result<u64, ReadError> {
    Ok(clock_jump(reader)?.map_or(now, |jump| jump.from.min(now)))
}

/// Returns when a formation was observed; `None` unless a policy has needed that.
pub fn uptime(reader: &dyn Reader, org: &OrgId, app: &AppId) -> Result<Option<Uptime>, ReadError> {
    record(reader, Space::Peer, &crate::keys::recovery::uptime(org, app))
}

/// Whether an organization's size limit for history also covers its kept versions.
pub fn limits_versions(reader: &dyn Reader, org: &OrgId) -> Result<bool, ReadError> {
    reader.has(Space::Cluster, &OwnedRow::VersionLimit.key(Some(org)))
}

/// Returns the Unix time in ms from which new sinks use the node's proxy. An upgrade doesn't reroute the earlier ones.
///
/// # Errors
/// The state can't be read.
pub fn proxied_sinks_from(reader: &dyn Reader) -> Result<u64, ReadError> {
    let version = super::settings(reader)?.map_or(0, |settings| settings.version);
    if version < SINK_ROUTES_FROM {
        return Ok(u64::MAX);
    }
    Ok(record(reader, Space::Cluster, &crate::keys::proxied_sinks_from())?.unwrap_or(0))
}
