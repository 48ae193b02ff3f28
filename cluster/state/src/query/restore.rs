//! Reads of what a restore has left for the cluster and its operators to do.

use super::{certificate, node_of_key, record, rotation, scan_records};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys::{self, OwnedRow};
use crate::record::raise::RAISE;
use crate::record::recovery::{ExpectedLog, RestoreState};
use crate::record::{Certificate, Cursor, Formation};
use crate::space::{ReadError, Reader, Space};

/// Returns the consequences of the latest restore.
pub fn restore_state(reader: &dyn Reader) -> Result<RestoreState, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::RestoreState.key(None))?.unwrap_or_default())
}

/// Returns the IDs of the clusters that this one continues, oldest first. One that was made before cluster version 11
/// knows only the latest.
pub fn predecessors(reader: &dyn Reader) -> Result<Vec<[u8; 16]>, ReadError> {
    match restore_state(reader)?.predecessors {
        Some(all) => Ok(all),
        None => Ok(Vec::from_iter(super::origin(reader)?.map(|origin| origin.cluster_id))),
    }
}

/// Returns the log that has what a restored or recovered state lacks; `None` for any other state.
pub fn expected_log(reader: &dyn Reader) -> Result<Option<ExpectedLog>, ReadError> {
    let of_origin = super::origin(reader)?.map(|origin| ExpectedLog {
        cluster_id: origin.cluster_id,
        as_of: origin.as_of.unwrap_or(0),
    });
    Ok(restore_state(reader)?.expected_log.or(of_origin))
}

/// Returns how many events a cursor hasn't acknowledged, without the sequences that the latest restore has skipped.
pub fn cursor_lag(reader: &dyn Reader, org: &OrgId, cursor: &Cursor) -> Result<u64, ReadError> {
    let last = super::journal_bounds(reader, org)?.last;
    let Some(head) = super::restored_head(reader, org)? else { return Ok(cursor.lag(last)) };
    let mut continued = [restore_state(reader)?.floor, head.saturating_add(RAISE)].into_iter();
    let gap_end = continued.find(|sequence| (head..=last).contains(sequence)).unwrap_or(head);
    Ok(cursor.lag(last).saturating_sub(unacknowledged(cursor, head, gap_end)))
}

/// Counts the sequences after `after`, up to and including `through`, that a cursor hasn't acknowledged.
fn unacknowledged(cursor: &Cursor, after: u64, through: u64) -> u64 {
    let after = after.max(cursor.acknowledged);
    let overlap =
        |&(first, last): &(u64, u64)| last.min(through).saturating_sub(after.max(first - 1));
    through.saturating_sub(after) - cursor.ahead.iter().map(overlap).sum::<u64>()
}

/// Whether a restored cluster waits for its release.
pub fn is_held(reader: &dyn Reader) -> Result<bool, ReadError> {
    Ok(super::origin(reader)?.is_some_and(|origin| origin.is_held == Some(true)))
}

/// Returns the formations whose rotation the latest restore may have reopened.
pub fn reopened_rotations(
    reader: &dyn Reader,
    state: &RestoreState,
) -> Result<Vec<(OrgId, AppId)>, ReadError> {
    let mut found = Vec::new();
    for Formation { org_id, app_id, .. } in all_formations(reader)? {
        if state.reopens(&rotation(reader, &org_id, &app_id)?) {
            found.push((org_id, app_id));
        }
    }
    Ok(found)
}

/// Returns the formations of all organizations, including the suspended ones.
pub fn all_formations(reader: &dyn Reader) -> Result<Vec<Formation>, ReadError> {
    super::records(reader, Space::Formation, &keys::full_range(), usize::MAX)
}

/// Whether a key gets the formation's current secret only once an operator has confirmed it. It may have been revoked
/// after the backup, and the secret rotated in order to lock it out.
pub fn awaits_confirmation(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    subject: &PublicKey,
) -> Result<bool, ReadError> {
    let row = keys::recovery::unconfirmed(org, app, subject);
    let Some(entitled) = record::<u64>(reader, Space::Peer, &row)? else { return Ok(false) };
    Ok(entitled != rotation(reader, org, app)?.secret_generation)
}

/// Returns the certificates that [await confirmation](awaits_confirmation) and aren't revoked.
pub fn unconfirmed_certificates(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Vec<Certificate>, ReadError> {
    let generation = rotation(reader, org, app)?.secret_generation;
    let mut subjects = Vec::new();
    if generation > 0 {
        let range = keys::recovery::unconfirmed_range(org, app);
        scan_records(reader, Space::Peer, &range, false, &mut |key, entitled: u64| {
            subjects.extend(
                key.last_chunk().filter(|_| entitled != generation).map(|key| PublicKey(*key)),
            );
            true
        })?;
    }
    let mut found = Vec::new();
    for subject in subjects {
        if let Some(node) = node_of_key(reader, org, app, &subject)? {
            found.extend(
                certificate(reader, org, app, &node)?
                    .filter(|one| one.subject == subject && one.revoked_at.is_none()),
            );
        }
    }
    Ok(found)
}
