//! Stores collection policies, requests about single documents, application keys and the decoding of sinks.

use super::documents::lifecycle;
use super::work::{ApplyContext, Decided, check_revision, echo, found, reject};
use super::{deleted_formations, erased, journal, sink_row};
use crate::command::recovery::RecordUptime;
use crate::command::{ChangeDocument, SetApplicationKey, SetPolicies, SetSinkDecoding};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::outcome::Outcome;
use crate::query::recovery::{erased_document, publishes_withheld};
use crate::query::restore::is_held;
use crate::record::erased::{ErasedDocument, ErasureTerms};
use crate::record::{
    ALTERNATIVES_MAX, CollectionPolicies, CollectionPolicy, DOCUMENT_REQUESTS_MAX, Document,
    DocumentAction, Formation, FormationStatus, POLICIES_MAX, Sink,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::ERASURE_RECORDS_FROM;
use crate::{keys, query};

/// Maximum number of dismissed versions per document. A new one evicts the oldest.
const DISMISSED_MAX: usize = 2 * ALTERNATIVES_MAX;

pub(super) fn set_policies(work: &mut ApplyContext<'_>, command: SetPolicies) -> Decided {
    let SetPolicies { org_id, app_id, expected_revision, policies, peat_defaults } = command;
    if policies.len() > POLICIES_MAX || policies.iter().any(|policy| policy.problem().is_some()) {
        return reject(Message::InvalidPolicies);
    }
    let formation = work.parent_formation(&org_id, &app_id)?;
    let stored = query::collection_policies(&work.rows, &org_id, &app_id)?;
    check_revision(expected_revision, stored.revision)?;
    if !policies.iter().any(CollectionPolicy::counts_time) {
        // The leader stops updating the record, so it would later count all that time as an outage.
        work.rows.delete(Space::Peer, keys::recovery::uptime(&org_id, &app_id))?;
    }
    let policies = CollectionPolicies {
        policies,
        revision: work.entry.index,
        changed_at: work.entry.now,
        peat_defaults: peat_defaults.or(stored.peat_defaults),
    };
    work.rows.put_record(Space::Peer, keys::collection_policies(&org_id, &app_id), &policies)?;
    wake_observer(work, formation)
}

pub(super) fn record_uptime(work: &mut ApplyContext<'_>, command: &RecordUptime) -> Decided {
    let RecordUptime { org_id, app_id, uptime, .. } = command;
    let policies = query::collection_policies(&work.rows, org_id, app_id)?.policies;
    if policies.iter().any(CollectionPolicy::counts_time) {
        work.rows.put_record(Space::Peer, keys::recovery::uptime(org_id, app_id), uptime)?;
    }
    Ok(Outcome::Done)
}

/// Queues a request for the leader, whose copy of the document may be ahead of the state.
pub(super) fn change_document(work: &mut ApplyContext<'_>, command: ChangeDocument) -> Decided {
    let ChangeDocument { org_id, app_id, document, action, terms } = &command;
    if *action == DocumentAction::Erase && work.has_version(ERASURE_RECORDS_FROM)? {
        return request_erasure(work, org_id, app_id, document, terms.clone().unwrap_or_default());
    }
    let formation = work.parent_formation(org_id, app_id)?;
    let record = query::document(&work.rows, org_id, app_id, document)?;
    let record = found(record, || Message::DocumentNotFound { document: echo(document.as_str()) })?;
    let mut requests = query::document_requests(&work.rows, org_id, app_id)?;
    let action = match action {
        DocumentAction::Erase => {
            if query::erasures(&work.rows, org_id)?.len() >= DOCUMENT_REQUESTS_MAX {
                return reject(Message::TooManyDocumentRequests);
            }
            if formation.status == FormationStatus::Suspended {
                return journal::append_erasure(work, formation, document);
            }
            DocumentAction::Erase
        }
        DocumentAction::Resolve(heads) => {
            let heads = dismiss_others(work, &command, &record, heads.as_deref())?;
            let is_erased =
                matches!(requests.pending.get(document), Some((DocumentAction::Erase, _)));
            if record.divergence.is_none() || is_erased {
                return Ok(Outcome::Done);
            }
            if let Some(heads) = &heads
                && publishes_withheld(&work.rows, org_id, app_id, document, heads)?
            {
                erased::accept(work, org_id, app_id, document)?;
            }
            DocumentAction::Resolve(heads)
        }
    };
    requests.pending.insert(document.clone(), (action, work.entry.index));
    if requests.pending.len() > DOCUMENT_REQUESTS_MAX {
        return reject(Message::TooManyDocumentRequests);
    }
    lifecycle::write_requests(work, org_id, app_id, &requests)?;
    wake_observer(work, formation)
}

/// Applies an operator's request to erase a document.
fn request_erasure(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    ErasureTerms { allows_unknown, last_version }: ErasureTerms,
) -> Decided {
    work.parent_organization(org)?;
    if !allows_unknown && erased_document(&work.rows, org, app, document)?.is_none() {
        work.parent_formation(org, app)?;
        if query::document(&work.rows, org, app, document)?.is_none() {
            return reject(Message::DocumentNotFound { document: echo(document.as_str()) });
        }
    }
    erase(
        work,
        org,
        app,
        document,
        ErasedDocument { erased_at: work.entry.now, last_version, ..ErasedDocument::default() },
    )?;
    Ok(Outcome::Done)
}

/// Erases a document, whether or not it, its formation or its organization exists.
pub(super) fn erase(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    erased: ErasedDocument,
) -> Decided<()> {
    if query::erasures(&work.rows, org)?.len() >= DOCUMENT_REQUESTS_MAX {
        return reject(Message::TooManyDocumentRequests);
    }
    let trace = erased::begin_trace(work, org, app, document)?;
    erased::remember(work, org, app, document, erased)?;
    work.effects.configuration = true;
    let Some(formation) = query::formation(&work.rows, org, app)? else {
        deleted_formations::erase(work, org, app, document)?;
        return erased::finish_trace(work, org, app, document, trace);
    };
    let is_observed = formation.status == FormationStatus::Active && !is_held(&work.rows)?;
    journal::append_erasure(work, formation, document)?;
    erased::finish_trace(work, org, app, document, trace)?;
    if is_observed {
        let mut requests = query::document_requests(&work.rows, org, app)?;
        requests.pending.insert(document.clone(), (DocumentAction::Erase, work.entry.index));
        if requests.pending.len() > DOCUMENT_REQUESTS_MAX {
            return reject(Message::TooManyDocumentRequests);
        }
        lifecycle::write_requests(work, org, app, &requests)?;
        let formation = work.parent_formation(org, app)?;
        wake_observer(work, formation)?;
    }
    Ok(())
}

/// Records that all versions but the chosen one are unwanted. Returns its heads unless it is the current one.
fn dismiss_others(
    work: &mut ApplyContext<'_>,
    command: &ChangeDocument,
    record: &Document,
    chosen: Option<&[Hash32]>,
) -> Decided<Option<Vec<Hash32>>> {
    let ChangeDocument { org_id, app_id, document, .. } = command;
    let alternatives = record.divergence.iter().flat_map(|divergence| &divergence.alternatives);
    let versions: Vec<&Vec<Hash32>> =
        [&record.heads].into_iter().chain(alternatives.map(|one| &one.heads)).collect();
    let mut chosen = chosen.unwrap_or(&record.heads).to_vec();
    chosen.sort_unstable();
    if !versions.contains(&&chosen) {
        return reject(Message::DocumentVersionNotFound { document: document.clone() });
    }
    if record.divergence.is_some() {
        let mut notes = query::document_notes(&work.rows, (org_id, app_id), document)?;
        notes.dismissed.retain(|heads| !versions.contains(&heads));
        notes.dismissed.extend(versions.into_iter().filter(|heads| **heads != chosen).cloned());
        notes.dismissed.drain(..notes.dismissed.len().saturating_sub(DISMISSED_MAX));
        work.rows.put_record(
            Space::EventIndex,
            keys::document(org_id, app_id, document),
            &notes,
        )?;
    }
    Ok((chosen != record.heads).then_some(chosen))
}

/// Gives a formation a new revision, which is what an idle observation waits for.
pub(super) fn wake_observer(work: &mut ApplyContext<'_>, formation: Formation) -> Decided {
    let formation =
        Formation { revision: work.entry.index, changed: work.last_change()?, ..formation };
    super::formation::write(work, formation)?;
    Ok(Outcome::Done)
}

pub(super) fn set_application_key(
    work: &mut ApplyContext<'_>,
    command: SetApplicationKey,
) -> Decided {
    let SetApplicationKey { org_id, app_id, key } = command;
    work.parent_formation(&org_id, &app_id)?;
    match key {
        Some(key) => {
            work.rows.put_record(Space::Genesis, keys::application_key(&org_id, &app_id), &key)?
        }
        None => work.rows.delete(Space::Genesis, keys::application_key(&org_id, &app_id))?,
    }
    sink_row::reopen_decrypting(work, &org_id)?;
    Ok(Outcome::Done)
}

pub(super) fn set_decoding(work: &mut ApplyContext<'_>, command: &SetSinkDecoding) -> Decided {
    let SetSinkDecoding { org_id, sink_id, decoding } = command;
    let sink = sink_row::existing(work, org_id, sink_id)?;
    let key = keys::sink_decoding(org_id, sink_id);
    if decoding.is_on() {
        work.rows.put_record(Space::SinkHistory, key, decoding)?
    } else {
        work.rows.delete(Space::SinkHistory, key)?
    }
    sink_row::reopen(work, Sink { changed: work.last_change()?, ..sink })?;
    Ok(Outcome::Done)
}
