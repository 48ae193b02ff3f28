//! Keeps the permanent record of each erased document (ADR 0062). Since cluster version 10.
//!
//! ```text
//!   request ──► record, deletion ──► journal rewritten in steps
//!      └──► pending until the observer's own deletion: the events that it has in flight are dropped
//! ```

use super::work::{ApplyContext, Decided};
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::query::recovery::erased_document;
use crate::query::restore::{all_formations, restore_state};
use crate::record::erased::{ErasedDocument, ErasureTrace};
use crate::record::{DeletionReason, Document, DocumentAction, DocumentRequests};
use crate::space::Space;
use crate::version_gates::DELIVERY_PERIODS_FROM;
use crate::{keys, query};

/// Writes the record, with what earlier erasures and the document's head record add to `new`. Once per entry.
pub(super) fn remember(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    new: ErasedDocument,
) -> Decided<()> {
    let earlier = erased_document(&work.rows, org, app, document)?.unwrap_or_default();
    if earlier.index == work.entry.index {
        return Ok(());
    }
    let head = query::document(&work.rows, org, app, document)?.unwrap_or_default();
    let deletion =
        query::document_notes(&work.rows, (org, app), document)?.deletion.filter(|_| head.deleted);
    let deleted_version =
        deletion.filter(|one| one.tombstone.is_none()).and_then(|one| one.last_version);
    let mut erased = ErasedDocument {
        erased_at: new.erased_at.max(earlier.erased_at + 1),
        index: work.entry.index,
        last_version: new.last_version.or(deleted_version).or(earlier.last_version),
        is_accepted: false,
        versions: earlier.versions,
        trace: None,
    };
    let alternatives = head.divergence.into_iter().flat_map(|one| one.alternatives);
    erased.add_versions(alternatives.map(|one| one.heads).chain([head.heads]).chain(new.versions));
    work.effects.revocations = true;
    Ok(work.rows.put_record(
        Space::Cluster,
        keys::recovery::erased_document(org, app, document),
        &erased,
    )?)
}

/// Describes the events of a document that is about to be erased; `None` before cluster version 11.
pub(super) fn begin_trace(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Decided<Option<ErasureTrace>> {
    if !work.has_version(DELIVERY_PERIODS_FROM)? {
        return Ok(None);
    }
    let sequence = query::counters(&work.rows, org)?.journal_last + 1;
    let mut trace = ErasureTrace { at: work.entry.now, sequence, ..ErasureTrace::default() };
    let head = query::document(&work.rows, org, app, document)?.unwrap_or_default();
    let earlier = erased_document(&work.rows, org, app, document)?;
    let repeated = earlier.as_ref().and_then(|one| one.trace);
    if let Some(repeated) = repeated.filter(|one| head.sequence == Some(one.sequence)) {
        trace.last_event = repeated.last_event;
        trace.sole_event_since = repeated.sole_event_since;
        return Ok(Some(trace));
    }
    trace.last_event = head.sequence;
    // A key counts from the start again after its deletion is forgotten, and a restore loses events.
    let is_sole_event = head.document_sequence == 1
        && earlier.is_none()
        && query::document_totals(&work.rows, org, app)?.forgotten_sequence == 0
        && restore_state(&work.rows)?.floor == 0;
    if is_sole_event {
        trace.sole_event_since = query::formation(&work.rows, org, app)?.map(|one| one.created_at);
    }
    Ok(Some(trace))
}

/// Adds the trace to the record, once the erasure's deletion is journaled.
pub(super) fn finish_trace(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    trace: Option<ErasureTrace>,
) -> Decided<()> {
    let Some(mut trace) = trace else { return Ok(()) };
    let deletion = query::journal_events(&work.rows, org, trace.sequence - 1, 1, 0)?.pop();
    if let Some(deletion) = deletion {
        trace.sequence = deletion.sequence;
        trace.document_sequence = Some(deletion.event.document_sequence);
    }
    let mut erased = erased_document(&work.rows, org, app, document)?.unwrap_or_default();
    erased.trace = Some(trace);
    let key = keys::recovery::erased_document(org, app, document);
    Ok(work.rows.put_record(Space::Cluster, key, &erased)?)
}

/// Whether a document is erased, and the observer may still send events that it made before it knew.
pub(super) fn awaits_observer(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    requests: &DocumentRequests,
    document: &DocumentKey,
) -> Decided<bool> {
    let Some((DocumentAction::Erase, index)) = requests.pending.get(document) else {
        return Ok(false);
    };
    // A request from before the upgrade is still the observer's to carry out.
    Ok(erased_document(&work.rows, org, app, document)?
        .is_some_and(|erased| erased.index >= *index))
}

/// Records that an operator has chosen a version that was withheld.
pub(super) fn accept(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Decided<()> {
    if let Some(erased) = erased_document(&work.rows, org, app, document)? {
        let key = keys::recovery::erased_document(org, app, document);
        work.rows.put_record(
            Space::Cluster,
            key,
            &ErasedDocument { is_accepted: true, ..erased },
        )?;
    }
    Ok(())
}

/// Writes the records of the documents that were erased before cluster version 10, as far as they are remembered.
pub(super) fn record_all(work: &mut ApplyContext<'_>) -> Decided<()> {
    for formation in all_formations(&work.rows)? {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let mut deleted = Vec::new();
        if query::document_totals(&work.rows, org, app)?.deleted > 0 {
            query::scan_documents(
                &work.rows,
                (org, app),
                "",
                None,
                &mut |document, head: Document| {
                    deleted.extend(head.deleted.then_some((document, head.last_modified)));
                    true
                },
            )?;
        }
        for (document, erased_at) in deleted {
            let deletion = query::document_notes(&work.rows, (org, app), &document)?.deletion;
            if deletion.is_some_and(|deletion| deletion.reason == DeletionReason::Erased) {
                remember(
                    work,
                    org,
                    app,
                    &document,
                    ErasedDocument { erased_at, ..ErasedDocument::default() },
                )?;
            }
        }
    }
    Ok(())
}
