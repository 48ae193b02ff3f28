//! Removes the documents and the journal of a deleted organization or formation, a bounded number of rows per entry.
//!
//! ```text
//!  Delete… ──► the record is gone, and the first step runs ──► ContinueDeletion … ──► the ID is free
//!  SendDeletions, or a new formation with the ID ──► the documents' deletions are journaled, also in steps
//! ```
//!
//! The progress is a row, so the next leader continues. Nothing can be created under an ID while its rows remain, and a
//! new formation can't journal events before its predecessor's deletions, so a step never touches a new owner.

use super::work::{ApplyContext, Decided, echo, reject};
use super::{deleted_content, deleted_formations};
use crate::ids::{AppId, OrgId};
use crate::keys::kinds::{Owner, Removal};
use crate::keys::{self, KeyRange, OwnedRow};
use crate::outcome::Outcome;
use crate::query;
use crate::query::maintenance::{is_being_deleted, pending_deletions};
use crate::record::pending_deletion::PendingDeletion;
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::DELETION_STEPS_FROM;

/// Maximum number of rows that one entry removes, and of deletions that it journals.
const STEP_ROWS_MAX: u64 = 2_048;
/// Maximum size of the rows that one entry removes, apart from the last.
const STEP_BYTES_MAX: u64 = 4 << 20;

/// What is left of one entry's limits.
struct Budget {
    rows: u64,
    bytes: u64,
}

/// Starts to remove the rows of an organization, or of its formation `app`, whose record has been deleted.
pub(super) fn begin(work: &mut ApplyContext<'_>, org: &OrgId, app: Option<&AppId>) -> Decided<()> {
    if app.is_none() {
        work.rows.delete(Space::Cluster, OwnedRow::Deletions.key(Some(org)))?;
    }
    let first_space = ranges(org, app).first().map(|(space, _)| space.byte());
    advance(work, org, app, |deletion| deletion.rows = first_space.map(|space| (space, Vec::new())))
}

/// Sends the sinks the deletions of a deleted formation's documents, instead of the content that they are still owed.
pub(super) fn remove_from_sinks(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
) -> Decided<()> {
    deleted_content::remove_from_sinks(work, org, app)?;
    send_deletions(work, org, app)
}

/// Starts to journal the deletions of a deleted formation's documents.
fn send_deletions(work: &mut ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<()> {
    advance(work, org, Some(app), |deletion| deletion.sends_after = Some(Vec::new()))
}

/// Ends the predecessor of a formation that is being created, so that their documents don't mix in any sink.
pub(super) fn end_predecessor(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
) -> Decided<()> {
    let key = keys::deleted_formation(org, app);
    if work.rows.record::<u64>(Space::EventIndex, &key)?.is_none() {
        return Ok(());
    }
    work.rows.delete(Space::EventIndex, key)?;
    send_deletions(work, org, app)
}

/// Does the next step of an organization's deletions.
pub(super) fn continue_deletion(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided {
    let pending = pending_deletions(&work.rows, org)?;
    if let Some(next) = pending.iter().find(|one| one.rows.is_some()).or_else(|| pending.first()) {
        advance(work, org, next.app_id.as_ref(), |_| {})?;
    }
    Ok(Outcome::Done)
}

/// Rejects the creation of an organization, or of its formation `app`, while its predecessor has rows.
pub(super) fn check_is_free(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: Option<&AppId>,
) -> Decided<()> {
    if is_being_deleted(&work.rows, org, app)? {
        reject(Message::DeletionInProgress { name: echo(app.map_or(org.as_str(), AppId::as_str)) })
    } else {
        Ok(())
    }
}

/// Rejects a formation's events until the deletions of its predecessor's documents precede them in the journal.
pub(super) fn check_predecessor_ended(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
) -> Decided<()> {
    if pending_deletions(&work.rows, org)?.iter().any(|one| one.app_id.as_ref() == Some(app)) {
        reject(Message::DeletionInProgress { name: echo(app.as_str()) })
    } else {
        Ok(())
    }
}

/// Changes a deletion, does one step of it, and stores what is left.
fn advance(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: Option<&AppId>,
    change: impl FnOnce(&mut PendingDeletion),
) -> Decided<()> {
    let mut all = pending_deletions(&work.rows, org)?;
    let position = all.iter().position(|one| one.app_id.as_ref() == app).unwrap_or(all.len());
    if position == all.len() {
        all.push(PendingDeletion { app_id: app.cloned(), ..PendingDeletion::default() });
    }
    let deletion = &mut all[position];
    change(deletion);
    let has_steps = work.has_version(DELETION_STEPS_FROM)?;
    let mut budget = if has_steps {
        Budget { rows: STEP_ROWS_MAX, bytes: STEP_BYTES_MAX }
    } else {
        Budget { rows: u64::MAX, bytes: u64::MAX }
    };
    if let Some((first_space, after)) = deletion.rows.take() {
        deletion.rows = remove_rows(work, org, app, first_space, after, &mut budget)?;
    }
    if deletion.rows.is_none()
        && let Some(app) = app
        && let Some(after) = &deletion.sends_after
        && (!has_steps || query::relocation(&work.rows, org)?.is_none())
    {
        let range = resume(keys::leftover_range(org, app), after);
        deletion.sends_after =
            deleted_formations::send_deletions(work, org, app, range, budget.rows.max(1))?;
    }
    all.retain(|one| one.rows.is_some() || one.sends_after.is_some());
    let key = OwnedRow::Deletions.key(Some(org));
    Ok(if all.is_empty() {
        work.rows.delete(Space::Cluster, key)
    } else {
        work.rows.put_record(Space::Cluster, key, &all)
    }?)
}

/// Removes rows from a position on, and returns the next position if the budget is used up.
fn remove_rows(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: Option<&AppId>,
    first_space: u8,
    mut after: Vec<u8>,
    budget: &mut Budget,
) -> Decided<Option<(u8, Vec<u8>)>> {
    let left = ranges(org, app).into_iter().skip_while(|(space, _)| space.byte() != first_space);
    for (space, whole) in left {
        let range = resume(whole, &std::mem::take(&mut after));
        if space == Space::Document
            && let Some(app) = app
        {
            deleted_formations::record(work, org, app, &range, budget.rows)?;
        }
        // Exactly the heads that were just recorded are removed.
        let bytes_max = if space == Space::Document { u64::MAX } else { budget.bytes };
        let deleted = work.rows.delete_range(space, &range, &|so_far| {
            so_far.rows < budget.rows && so_far.bytes < bytes_max
        })?;
        work.rows.released_bytes += deleted.bytes + deleted.rows * range.0.len() as u64;
        budget.rows = budget.rows.saturating_sub(deleted.rows);
        budget.bytes = budget.bytes.saturating_sub(deleted.bytes);
        if budget.rows == 0 || budget.bytes == 0 {
            return Ok(Some((space.byte(), deleted.last_key.unwrap_or_default())));
        }
    }
    Ok(None)
}

/// Returns the ranges of an organization, or of its formation `app`, in the order of their removal.
fn ranges(org: &OrgId, app: Option<&AppId>) -> Vec<(Space, KeyRange)> {
    match app {
        Some(app) => Owner::Formation.ranges(&[org.as_str(), app.as_str()], Removal::InSteps),
        None => Owner::Organization.ranges(&[org.as_str()], Removal::InSteps),
    }
}

/// Skips the part of a range that is done. A scan would otherwise walk over all of its tombstones again.
fn resume(range: KeyRange, after: &[u8]) -> KeyRange {
    if after.is_empty() { range } else { keys::after(range, after) }
}
