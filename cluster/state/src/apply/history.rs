//! Checkpoints, trims and the forgetting of change hashes (ADR 0029).
//!
//! The leader prepares each command from an older view, so every handler checks that the command still
//! fits the document.

use super::documents::OpenDocument;
use super::staging;
use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::{
    CheckpointDocument, ForgetChanges, HISTORY_ROWS_MAX, PurgeReplacedChanges, ReportHistoryUsage,
    TrimHistory, TrimmedBase,
};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{EventKind, Floor, StoredChange, event_id};
use crate::rejection::Message;
use crate::space::{Reader as _, Space};
use crate::version_gates::RETENTION_FROM;

/// Stores the leader's measurement.
pub(super) fn report_usage(work: &mut ApplyContext<'_>, command: &ReportHistoryUsage) -> Decided {
    work.parent_organization(&command.org_id)?;
    let key = keys::organization(&command.org_id);
    work.rows.put_record(Space::HistoryUsage, key, &command.usage)?;
    Ok(Outcome::Done)
}

/// Replaces a document's checkpoint with a newer one.
pub(super) fn checkpoint(work: &mut ApplyContext<'_>, command: CheckpointDocument) -> Decided {
    let CheckpointDocument { org_id, app_id, document, through, heads, saved, .. } = command;
    let saved = staging::take_saved(work, &org_id, &app_id, &document, saved)?;
    let mut open = existing(work, &org_id, &app_id, &document)?;
    let record = &open.record;
    if !record.has_history() {
        return reject(Message::DocumentDeleted { document: document.clone() });
    }
    // A replacement raises `base_sequence` above every sequence that the leader can have read before.
    let fits = (record.base_sequence..=record.document_sequence).contains(&through)
        && record.checkpoint.is_none_or(|previous| previous.through < through);
    if !fits || !open.has_changes(work, &heads)? {
        return stale(&document);
    }
    open.write_checkpoint(work, through, &saved)?;
    open.close(work)?;
    Ok(Outcome::Done)
}

/// Raises a document's floor, and replaces the history below it if the command has a new base.
pub(super) fn trim(work: &mut ApplyContext<'_>, command: TrimHistory) -> Decided {
    let TrimHistory { org_id, app_id, document, floor: sequence, base, .. } = command;
    check_retention(work, &org_id)?;
    let mut open = existing(work, &org_id, &app_id, &document)?;
    let base_sequence = open.record.base_sequence;
    let newest = open.record.document_sequence;
    let first = || Floor { exact_after: newest, ..Floor::default() };
    let mut floor = open.record.floor.clone().unwrap_or_else(first);
    if sequence < floor.sequence.max(1) || sequence > newest {
        return stale(&document);
    }
    floor.sequence = sequence;
    match base {
        None if sequence > base_sequence => return stale(&document),
        None => {}
        Some(TrimmedBase { replaces, mut heads, saved, remainder }) => {
            let fits = open.record.has_history()
                && replaces == base_sequence
                && remainder.is_some() == (sequence < base_sequence)
                // Lowering the base's sequence would expose the rows of a replaced history.
                && (remainder.is_none() || open.record.replaced_bytes.is_none())
                && is_one_step(work, &org_id, &app_id, &document, base_sequence, sequence)?;
            if !fits || heads.is_empty() || !open.has_changes(work, &heads)? {
                return stale(&document);
            }
            let saved = staging::take_saved(work, &org_id, &app_id, &document, saved)?;
            open.compact(work, sequence, &saved)?;
            if let Some(remainder) = remainder {
                let bytes = staging::take_saved(work, &org_id, &app_id, &document, remainder)?;
                let change = StoredChange { hash: sha256([&bytes[..]]), bytes };
                open.store_change(work, base_sequence, change);
                floor.exact_after = floor.exact_after.max(base_sequence);
            }
            if open.record.checkpoint.is_some_and(|checkpoint| checkpoint.through <= sequence) {
                open.drop_checkpoint(work)?;
            }
            heads.sort_unstable();
            heads.dedup();
            floor.heads = heads;
        }
    }
    open.record.floor = Some(floor);
    open.close(work)?;
    Ok(Outcome::Done)
}

/// Whether a trim from one document sequence to another deletes few enough rows. A restore leaves a gap without any.
fn is_one_step(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    from: u64,
    to: u64,
) -> Decided<bool> {
    if to.saturating_sub(from) <= HISTORY_ROWS_MAX as u64 {
        return Ok(true);
    }
    let head = keys::document(org, app, document);
    let mut rows = 0;
    let [start, end] = [from, to].map(|sequence| keys::document_change(&head, sequence + 1));
    work.rows.scan(Space::DocumentChange, &start, &end, false, &mut |_, _| {
        rows += 1;
        rows <= HISTORY_ROWS_MAX
    })?;
    Ok(rows <= HISTORY_ROWS_MAX && work.has_version(RETENTION_FROM)?)
}

/// Deletes index rows at or below the floor.
pub(super) fn forget(work: &mut ApplyContext<'_>, command: &ForgetChanges) -> Decided {
    let ForgetChanges { org_id, app_id, document, through, hashes, .. } = command;
    check_retention(work, org_id)?;
    let record = existing(work, org_id, app_id, document)?.record;
    let is_below_floor = record.floor.as_ref().is_some_and(|floor| *through <= floor.sequence);
    if !is_below_floor || hashes.len() > HISTORY_ROWS_MAX {
        return stale(document);
    }
    let row = keys::document(org_id, app_id, document);
    let pinned = record.pinned_hashes();
    for hash in hashes.iter().filter(|hash| !pinned.contains(hash)) {
        let sequence = query::change_sequence(&work.rows, org_id, app_id, document, hash)?;
        if sequence.is_none_or(|sequence| sequence > *through) {
            continue;
        }
        work.rows.delete(Space::ChangeIndex, keys::change_index(&row, hash))?;
        // The event index doesn't record times, but the ID of a snapshot with this change as
        // its only head can be derived. That covers nearly all snapshots.
        let snapshot = sha256([&hash.0[..]]);
        let id = event_id(org_id, app_id, document, EventKind::Snapshot, &snapshot);
        work.rows.delete(Space::EventIndex, keys::event_index(org_id, app_id, &id))?;
        work.rows.delete(Space::EventIndex, keys::document_event(&row, &id))?;
    }
    Ok(Outcome::Done)
}

/// Deletes change rows that a replacement or a tombstone left behind.
pub(super) fn purge(work: &mut ApplyContext<'_>, command: &PurgeReplacedChanges) -> Decided {
    let mut open = existing(work, &command.org_id, &command.app_id, &command.document)?;
    open.purge_replaced(work)?;
    open.close(work)?;
    Ok(Outcome::Done)
}

fn existing<'d>(
    work: &ApplyContext<'_>,
    org: &'d OrgId,
    app: &'d AppId,
    document: &'d DocumentKey,
) -> Decided<OpenDocument<'d>> {
    let open = OpenDocument::open(work, org, app, document)?;
    if open.existed {
        Ok(open)
    } else {
        reject(Message::DocumentNotFound { document: echo(document.as_str()) })
    }
}

/// Rejects a deletion that was prepared before retention was turned off.
fn check_retention(work: &ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    match work.parent_organization(org)?.history_retention {
        Some(_) => Ok(()),
        None => reject(Message::HistoryRetentionOff { org: org.clone() }),
    }
}

fn stale(document: &DocumentKey) -> Decided {
    reject(Message::StaleHistoryCommand { document: document.clone() })
}
