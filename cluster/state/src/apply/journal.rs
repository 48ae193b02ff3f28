//! Journaling observed events. Each command writes one journal row.
//!
//! ```text
//!   batches ─► per document: known? ─► ancestors? ─► document rows, index
//!                                                └─► journal row, counters
//! ```

use std::collections::BTreeMap;

use super::documents::{Extension, OpenDocument};
use super::staging;
use super::version;
use super::work::{ApplyContext, Decided, reject};
use crate::codec;
use crate::command::{
    AppendChanges, DELIVERY_FROM, DIVERGENCE_FROM, DocumentBatch, EventBody, NewEvent, RowForm,
    SequencedEvent,
};
use crate::ids::{AppId, Hash32, OrgId};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{
    Arrival, EventRun, Formation, FormationStatus, JournalRow, Organization, Provenance, RunEvent,
    StoredChange, event_id,
};
use crate::rejection::Message;
use crate::space::Space;

/// What one command adds to the journal.
struct Batch {
    organization: Organization,
    /// Formations that the command refers to.
    formations: BTreeMap<AppId, NamedFormation>,
    runs: Vec<EventRun>,
    known: u32,
    /// Sequence of the newest event so far; `None` before the cluster version in which documents
    /// record a sequence.
    newest: Option<u64>,
    /// Whether the cluster version records where events came from.
    has_provenance: bool,
}

/// A formation, and whether its record must be written.
struct NamedFormation {
    formation: Formation,
    changed: bool,
}

/// Journals the events that are new.
pub(super) fn append(work: &mut ApplyContext<'_>, command: AppendChanges) -> Decided {
    let AppendChanges { org_id, batches, rows: RowForm::Shared, .. } = command;
    let organization = work.parent_organization(&org_id)?;
    let formations = BTreeMap::new();
    let version = version::current(&work.rows)?;
    let has_provenance = version >= DIVERGENCE_FROM;
    let newest = match version >= DELIVERY_FROM {
        true => Some(query::counters(&work.rows, &org_id)?.journal_last),
        false => None,
    };
    let mut batch =
        Batch { organization, formations, runs: Vec::new(), known: 0, newest, has_provenance };
    for events in batches {
        append_document(work, &mut batch, &org_id, events)?;
    }
    for (app_id, named) in &batch.formations {
        // Keep the revision, because `If-Match` only covers writes by clients.
        if named.changed {
            let key = keys::formation(&org_id, app_id);
            work.rows.put_record(Space::Formation, key, &named.formation)?;
        }
    }
    write_row(work, &org_id, batch)
}

/// Adds the events of one document.
fn append_document(
    work: &mut ApplyContext<'_>,
    batch: &mut Batch,
    org: &OrgId,
    events: DocumentBatch,
) -> Decided<()> {
    let DocumentBatch { app_id, document, events, sender } = events;
    staging::check_document_key(&document)?;
    if !batch.formations.contains_key(&app_id) {
        let formation = active_formation(work, org, &app_id)?;
        batch.formations.insert(app_id.clone(), NamedFormation { formation, changed: false });
    }
    let mut runs: Vec<EventRun> = Vec::new();
    let mut open = OpenDocument::open(work, org, &app_id, &document)?;
    if let Some(sender) = sender {
        open.record_arrival(Arrival { at: work.entry.now, sender });
    }
    let sender = sender.filter(|_| batch.has_provenance);
    let received_from =
        sender.map(|key| query::device_name(&work.rows, org, &app_id, &key)).transpose()?;
    for event in events {
        let event = match event {
            SequencedEvent::Inline(event) => event,
            SequencedEvent::Staged { id, parts } => {
                let bytes = staging::take(work, (org, &app_id, &document), &id, parts)?;
                staged_event(work, id, &bytes)?
            }
        };
        let kind = event.kind();
        let NewEvent { change_hash, actor, patches, body, wrapping, too_deep, images } = event;
        let id = || event_id(org, &app_id, &document, kind, &change_hash);
        let mut versions = None;
        let added = match body {
            EventBody::Change { deps, bytes } => {
                open.add_change(work, change_hash, &deps, bytes)?
            }
            EventBody::Snapshot { heads, hashes, saved } => {
                open.replace(work, &id(), heads, &hashes, &saved)?
            }
            EventBody::Tombstone => open.add_tombstone(work, &id())?,
            EventBody::Extension { heads, deps, hashes, changes } => {
                let change = StoredChange { hash: change_hash, bytes: changes };
                open.extend(work, &id(), Extension { heads, deps, hashes, change })?
            }
            EventBody::Versions { hashes, divergence, summary } => {
                versions = Some(summary);
                open.record_versions(work, &id(), &hashes, divergence)?
            }
        };
        let Some(document_sequence) = added else {
            batch.known = batch.known.saturating_add(1);
            continue;
        };
        batch.newest = batch.newest.map(|newest| newest + 1);
        open.record.sequence = batch.newest;
        open.record.too_deep = too_deep;
        if versions.is_none() {
            open.record.holder = sender;
        }
        let provenance = batch.has_provenance.then(|| Provenance {
            received_from: received_from.clone(),
            diverged: open.record.divergence.is_some(),
            versions,
        });
        let event = RunEvent { change_hash, patches, wrapping, images };
        match runs.last_mut() {
            Some(run) if run.kind == kind && run.actor == actor && run.provenance == provenance => {
                run.events.push(event)
            }
            _ => runs.push(EventRun {
                app_id: app_id.clone(),
                document: document.clone(),
                kind,
                actor,
                observed_at: work.entry.now,
                document_sequence,
                events: vec![event],
                provenance,
            }),
        }
    }
    if runs.is_empty() {
        return Ok(());
    }
    batch.runs.append(&mut runs);
    if !open.existed {
        count_document(batch, &app_id)?;
    }
    open.close(work)
}

/// Decodes a staged event. Its content isn't visible in the command, so its version is checked here.
fn staged_event(work: &ApplyContext<'_>, id: Hash32, bytes: &[u8]) -> Decided<NewEvent> {
    let Ok(event) = codec::decode_exact::<NewEvent>(bytes) else {
        return reject(Message::StagedEventMalformed { id });
    };
    let (needed, version) = (event.minimum_version(), version::current(&work.rows)?);
    if needed > version {
        return reject(Message::StagedEventTooNew { id, needed, version });
    }
    Ok(event)
}

/// Counts a new document against the quota.
fn count_document(batch: &mut Batch, app: &AppId) -> Decided<()> {
    let max = batch.organization.quotas.max_documents_per_formation;
    let Some(named) = batch.formations.get_mut(app) else {
        return Ok(());
    };
    if named.formation.documents >= max {
        return reject(Message::DocumentQuota { app: app.clone(), max });
    }
    named.formation.documents += 1;
    named.changed = true;
    Ok(())
}

fn active_formation(work: &ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<Formation> {
    let formation = work.parent_formation(org, app)?;
    match formation.status {
        FormationStatus::Active => Ok(formation),
        FormationStatus::Suspended => {
            reject(Message::FormationSuspended { org: org.clone(), app: app.clone() })
        }
    }
}

/// Writes the journal row and assigns the events their sequences.
fn write_row(work: &mut ApplyContext<'_>, org: &OrgId, batch: Batch) -> Decided {
    let Batch { organization, runs, known, .. } = batch;
    if runs.is_empty() {
        return Ok(Outcome::Appended { first: 0, last: 0, known });
    }
    let mut counters = query::counters(&work.rows, org)?;
    let first = counters.journal_last + 1;
    let last = counters.journal_last + runs.iter().map(|run| run.events.len() as u64).sum::<u64>();
    let row = codec::encode(&JournalRow { first_sequence: first, unused: [], runs });
    let bytes_max = organization.quotas.max_journal_bytes;
    let bytes = counters.journal_bytes.saturating_add(row.len() as u64);
    if bytes > bytes_max {
        return reject(Message::JournalFull {
            org: org.clone(),
            used: counters.journal_bytes,
            max: bytes_max,
            needed: row.len(),
        });
    }
    counters.journal_last = last;
    counters.journal_bytes = bytes;
    // Sequences only increase, even if an organization is re-created.
    work.rows.put_fresh(Space::Journal, keys::journal(org, last), row);
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org), &counters)?;
    work.effects.journal = true;
    Ok(Outcome::Appended { first, last, known })
}
