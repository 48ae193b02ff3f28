//! Keeps the permanent record of each erased document (ADR 0062). Since cluster version 10.
//!
//! ```text
//!   request ──► record, deletion ──► journal rewritten in steps
//!      └──► pending until the observer's own deletion: the events that it has in flight are dropped
//! ```

use super::work::{ApplyContext, Decided};
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::query::recovery::erased_document;
use crate::query::restore::all_formations;
use crate::record::erased::ErasedDocument;
use crate::record::{DeletionReason, Document, DocumentAction, DocumentRequests};
use crate::space::Space;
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
pub(super) fn remember_all(work: &mut ApplyContext<'_>) -> Decided<()> {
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
