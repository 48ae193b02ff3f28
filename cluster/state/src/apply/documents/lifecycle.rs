//! Counts a formation's deleted and diverged documents, and forgets the oldest deletions. (ADR 0062)
//!
//! A deleted document keeps its head record and its hashes, by which the leader recognizes an old copy. Each deletion
//! beyond the formation's limit removes those of the oldest one, so the limit holds without a background task.

use super::OpenDocument;
use crate::apply::overlay::Deleted;
use crate::apply::work::{ApplyContext, Decided};
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::record::{Document, DocumentAction, DocumentRequests, DocumentTotals, Formation};
use crate::space::Space;
use crate::{keys, query};

/// Maximum number of rows that one command deletes in order to forget a formation's deletions.
const FORGOTTEN_ROWS_MAX: u64 = 16_384;
/// While a sink has yet to receive the oldest deletion, this many times the limit are remembered.
const LAGGING_SINK_FACTOR: u32 = 2;

/// The part of a head record that is counted. The default is that of a document without a record.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::apply) struct Status {
    pub is_live: bool,
    /// The journal sequence of a deleted document's latest event.
    deleted_at: Option<u64>,
    pub is_diverged: bool,
}

impl Status {
    pub(in crate::apply) fn of(record: &Document) -> Self {
        Self {
            is_live: !record.deleted,
            deleted_at: record.sequence.filter(|_| record.deleted),
            is_diverged: record.divergence.is_some(),
        }
    }
}

/// Updates the totals and the queue of deletions for a document's new status. Returns whether it joined the queue.
pub(in crate::apply) fn record(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    before: Status,
    after: Status,
) -> Decided<bool> {
    if (before.deleted_at, before.is_diverged) == (after.deleted_at, after.is_diverged) {
        return Ok(false);
    }
    let mut totals = query::document_totals(&work.rows, org, app)?;
    if let Some(sequence) = before.deleted_at {
        work.rows.delete(Space::ChangeIndex, keys::deletion(org, app, sequence))?;
        totals.deleted = totals.deleted.saturating_sub(1);
    }
    if let Some(sequence) = after.deleted_at {
        work.rows.put_record(Space::ChangeIndex, keys::deletion(org, app, sequence), document)?;
        totals.deleted = totals.deleted.saturating_add(1);
    }
    totals.diverged =
        (totals.diverged + u32::from(after.is_diverged)).saturating_sub(before.is_diverged.into());
    work.rows.put_record(Space::Peer, keys::document_totals(org, app), &totals)?;
    Ok(after.deleted_at.is_some())
}

/// Removes the request that a document's events have fulfilled.
pub(in crate::apply) fn finish_request(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    is_erased: bool,
) -> Decided<()> {
    let mut requests = query::document_requests(&work.rows, org, app)?;
    match requests.pending.remove(document) {
        Some((action, _)) if is_erased || action != DocumentAction::Erase => {
            write_requests(work, org, app, &requests)
        }
        _ => Ok(()),
    }
}

pub(in crate::apply) fn write_requests(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    requests: &DocumentRequests,
) -> Decided<()> {
    let key = keys::document_requests(org, app);
    if requests.pending.is_empty() {
        Ok(work.rows.delete(Space::Peer, key)?)
    } else {
        Ok(work.rows.put_record(Space::Peer, key, requests)?)
    }
}

/// Forgets the oldest deletions of a formation that remembers more than its quota allows. Returns their number.
pub(in crate::apply) fn forget_excess(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    quota: u32,
) -> Decided<u32> {
    let mut totals = query::document_totals(&work.rows, org, app)?;
    let limit = DocumentTotals::deleted_max(quota);
    if totals.deleted <= limit {
        return Ok(0);
    }
    // A sink that catches up from the documents learns of a deletion only from its head record.
    let mut delivered = u64::MAX;
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        let cursor = query::cursor(&work.rows, org, &sink.sink_id)?;
        delivered = delivered.min(cursor.map_or(0, |cursor| cursor.acknowledged));
    }
    let range = (
        keys::deletion(org, app, totals.forgotten_sequence + 1),
        keys::deletion(org, app, u64::MAX),
    );
    let mut oldest: Vec<(u64, DocumentKey)> = Vec::new();
    query::scan_records(&work.rows, Space::ChangeIndex, &range, false, &mut |key, document| {
        let sequence = keys::change_sequence(key).unwrap_or(0);
        let left = totals.deleted - oldest.len() as u32;
        let is_due = left
            > limit.saturating_mul(if sequence <= delivered { 1 } else { LAGGING_SINK_FACTOR });
        oldest.extend(is_due.then_some((sequence, document)));
        is_due && (oldest.len() as u64) < FORGOTTEN_ROWS_MAX / 4
    })?;
    let mut budget = FORGOTTEN_ROWS_MAX;
    let before = totals.deleted;
    for (sequence, document) in oldest {
        let Some(record) = forget(work, org, app, &document, &mut budget)? else { break };
        work.rows.delete(Space::ChangeIndex, keys::deletion(org, app, sequence))?;
        totals.deleted -= 1;
        totals.diverged = totals.diverged.saturating_sub(record.divergence.is_some().into());
        totals.forgotten_sequence = sequence;
        totals.forgotten_at = record.last_modified;
        if record.divergence.is_some() {
            finish_request(work, org, app, &document, false)?;
        }
    }
    work.rows.put_record(Space::Peer, keys::document_totals(org, app), &totals)?;
    Ok(before - totals.deleted)
}

/// Deletes a deleted document's rows, and returns its head record. Returns `None` if the budget ran out first.
fn forget(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    budget: &mut u64,
) -> Decided<Option<Document>> {
    let mut open = OpenDocument::open(work, org, app, document)?;
    if open.record.bytes > 0 {
        open.drop_bytes(work, open.record.document_sequence)?;
        open.close(work)?;
    }
    let record = query::document(&work.rows, org, app, document)?.unwrap_or_default();
    let range = keys::document_range(org, app, document);
    let replaced = record.replaced_bytes.map(|_| Space::DocumentChange);
    for space in replaced.into_iter().chain([Space::ChangeIndex, Space::EventIndex]) {
        let rows_max = *budget;
        let deleted =
            work.rows.delete_range(space, &range, &|so_far: &Deleted| so_far.rows < rows_max)?;
        *budget = budget.saturating_sub(deleted.rows);
        if *budget == 0 {
            return Ok(None);
        }
    }
    work.rows.delete(Space::Document, range.0)?;
    Ok(Some(record))
}

/// Counts the deleted and the diverged documents from before cluster version 9.
pub(in crate::apply) fn count_all(work: &mut ApplyContext<'_>) -> Decided<()> {
    let mut formations: Vec<Formation> = Vec::new();
    query::scan_records(
        &work.rows,
        Space::Formation,
        &keys::full_range(),
        false,
        &mut |_, formation: Formation| {
            formations.extend((formation.documents > 0).then_some(formation));
            true
        },
    )?;
    for formation in formations {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let mut counted = Vec::new();
        query::scan_documents(&work.rows, (org, app), "", None, &mut |document, head| {
            let status = Status::of(&head);
            counted.extend((!status.is_live || status.is_diverged).then_some((document, status)));
            true
        })?;
        for (document, status) in counted {
            record(work, org, app, &document, Status::default(), status)?;
        }
    }
    Ok(())
}
