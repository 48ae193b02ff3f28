//! Keeps the list of what deleted formations have left in an organization's journal.

use super::work::{ApplyContext, Decided};
use super::{sink_history, sink_row};
use crate::ids::{AppId, OrgId};
use crate::keys::OwnedRow;
use crate::query;
use crate::record::DeletedContent;
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;

/// Records a formation that is being deleted. The running workers are owed all that they can still read.
pub(super) fn record(work: &mut ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<()> {
    if !work.has_version(SAFE_DEFAULTS_FROM)? {
        return Ok(());
    }
    let mut owed = Vec::new();
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        // A destination's response may quote a document.
        if sink.filter.has_formation(app) {
            sink_history::forget_responses(work, &sink)?;
        }
        let cursor = query::cursor(&work.rows, org, &sink.sink_id)?.unwrap_or_default();
        owed.push((sink.sink_id, cursor.acknowledged));
    }
    let through = query::counters(&work.rows, org)?.journal_last;
    let mut all = query::deleted_content(&work.rows, org)?;
    all.push(DeletedContent { app_id: app.clone(), through, owed, is_removed: false });
    store(work, org, all)
}

/// Keeps a deleted formation's content from the sinks that are still owed it.
pub(super) fn remove_from_sinks(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
) -> Decided<()> {
    let mut all = query::deleted_content(&work.rows, org)?;
    let mut is_changed = false;
    for one in all.iter_mut().filter(|one| one.app_id == *app && !one.is_removed) {
        one.is_removed = true;
        is_changed = true;
    }
    if !is_changed {
        return Ok(());
    }
    // A worker has read the list at its start, and may hold events.
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        if sink.enabled && sink.filter.has_formation(app) {
            sink_row::reopen(work, sink)?;
        }
    }
    store(work, org, all)
}

/// Drops the formations whose events have all left the journal and the dead letters.
pub(super) fn prune(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    let all = query::deleted_content(&work.rows, org)?;
    if all.is_empty() { Ok(()) } else { store(work, org, all) }
}

fn store(work: &mut ApplyContext<'_>, org: &OrgId, mut all: Vec<DeletedContent>) -> Decided<()> {
    let mut oldest = query::counters(&work.rows, org)?.journal_trimmed.saturating_add(1);
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        let first = query::dead_letters(&work.rows, org, &sink.sink_id, None, 1)?.pop();
        oldest = oldest.min(first.map_or(u64::MAX, |letter| letter.sequence));
    }
    all.retain(|one| one.through >= oldest);
    let key = OwnedRow::DeletedContent.key(Some(org));
    Ok(if all.is_empty() {
        work.rows.delete(Space::Cluster, key)
    } else {
        work.rows.put_record(Space::Cluster, key, &all)
    }?)
}
