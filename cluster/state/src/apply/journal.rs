//! Journaling observed events. Each command writes one journal row.
//!
//! ```text
//!   batches ─► per document: known? ─► ancestors? ─► document rows, index
//!                                                └─► journal row, counters
//! ```

use std::collections::BTreeMap;

use super::documents::lifecycle::{self, Status};
use super::documents::{Extension, OpenDocument, past};
use super::work::{ApplyContext, Decided, reject};
use super::{erased, erasure, relocation, staging, version};
use crate::command::{AppendChanges, DocumentBatch, EventBody, NewEvent, RowForm, SequencedEvent};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::outcome::Outcome;
use crate::record::erased::ErasedDocument;
use crate::record::{
    Arrival, CollectionPolicies, Deletion, DeletionReason, DocumentRequests, Erasure, EventKind,
    EventRun, Formation, FormationStatus, Images, JournalRow, Organization, Provenance, RunEvent,
    StoredChange, event_id,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{DELIVERY_FROM, DIVERGENCE_FROM, ERASURE_RECORDS_FROM, POLICIES_FROM};
use crate::{codec, keys, query};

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
    /// The cluster's version.
    version: u16,
    /// The documents that the command erases.
    erasures: Vec<Erasure>,
}

/// A formation, and whether its record must be written.
struct NamedFormation {
    formation: Formation,
    changed: bool,
    has_deletions: bool,
    /// Read when the first event with images needs them.
    policies: Option<CollectionPolicies>,
    /// Empty for the erasure that a request applies itself.
    requests: DocumentRequests,
}

impl From<Formation> for NamedFormation {
    fn from(formation: Formation) -> Self {
        Self {
            formation,
            changed: false,
            has_deletions: false,
            policies: None,
            requests: DocumentRequests::default(),
        }
    }
}

/// Journals the events that are new.
pub(super) fn append(work: &mut ApplyContext<'_>, command: AppendChanges) -> Decided {
    let AppendChanges { org_id, batches, rows: RowForm::Shared, .. } = command;
    append_batches(work, &org_id, None, batches)
}

/// Erases a document without the observer. Before cluster version 10, that takes a suspended formation.
pub(super) fn append_erasure(
    work: &mut ApplyContext<'_>,
    formation: Formation,
    document: &DocumentKey,
) -> Decided {
    let org = formation.org_id.clone();
    let app_id = formation.app_id.clone();
    let hash = sha256([&b"erased"[..], &work.entry.index.to_be_bytes()]);
    let event = NewEvent::of_deletion(hash, &Deletion::by_gateway(DeletionReason::Erased), None);
    let events = vec![SequencedEvent::Inline(event)];
    let batch = DocumentBatch { app_id, document: document.clone(), events, sender: None };
    append_batches(work, &org, Some(formation), vec![batch])?;
    Ok(Outcome::Done)
}

/// Journals events. Their formations must be active, except for `erasing`.
fn append_batches(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    erasing: Option<Formation>,
    batches: Vec<DocumentBatch>,
) -> Decided {
    let organization = work.parent_organization(org)?;
    let is_from_observer = erasing.is_none();
    let formations = erasing.into_iter().map(|one| (one.app_id.clone(), one.into())).collect();
    let version = version::current(&work.rows)?;
    let newest = if version >= DELIVERY_FROM {
        Some(query::counters(&work.rows, org)?.journal_last)
    } else {
        None
    };
    let runs = Vec::new();
    let erasures = Vec::new();
    let mut batch = Batch { organization, formations, runs, known: 0, newest, version, erasures };
    for events in batches {
        append_document(work, &mut batch, org, events)?;
    }
    for (app_id, named) in &mut batch.formations {
        let forgotten = if named.has_deletions {
            lifecycle::forget_excess(
                work,
                org,
                app_id,
                batch.organization.quotas.max_documents_per_formation,
            )?
        } else {
            0
        };
        named.formation.documents = named.formation.documents.saturating_sub(forgotten);
        // Keep the revision, because `If-Match` only covers writes by clients.
        if named.changed || forgotten > 0 {
            work.rows.put_record(
                Space::Formation,
                keys::formation(org, app_id),
                &named.formation,
            )?;
        }
    }
    let erasures = std::mem::take(&mut batch.erasures);
    if is_from_observer && !batch.runs.is_empty() {
        relocation::check_running(work, org)?;
    }
    // An erasure is small and frees space, so not even a full journal delays it.
    let is_forced = version >= ERASURE_RECORDS_FROM && batch.runs.len() == erasures.len();
    let outcome = write_row(work, &batch.organization, batch.runs, batch.known, is_forced)?;
    if !erasures.is_empty() {
        erasure::begin(work, org, erasures)?;
    }
    Ok(outcome)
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
        let requests = query::document_requests(&work.rows, org, &app_id)?;
        batch.formations.insert(app_id.clone(), NamedFormation { requests, ..formation.into() });
    }
    let events = without_outdated(work, batch, org, &app_id, &document, events)?;
    let mut runs: Vec<EventRun> = Vec::new();
    let mut open = OpenDocument::open(work, org, &app_id, &document)?;
    open.continue_predecessors(work)?;
    let before = if open.existed { Status::of(&open.record) } else { Status::default() };
    let has_provenance = batch.version >= DIVERGENCE_FROM;
    let erasures = batch.erasures.len();
    let arrival = sender.map(|sender| Arrival { at: work.entry.now, sender, clock_reading: None });
    let sender = sender.filter(|_| has_provenance);
    let received_from =
        sender.map(|key| query::device_name(&work.rows, org, &app_id, &key)).transpose()?;
    for event in events {
        let event = unstaged(work, org, &app_id, &document, event)?;
        let deletion = event.deletion();
        let reason = deletion.as_ref().map(|deletion| deletion.reason);
        if reason == Some(DeletionReason::Erased) && batch.version >= ERASURE_RECORDS_FROM {
            let record = ErasedDocument { erased_at: work.entry.now, ..ErasedDocument::default() };
            erased::remember(work, org, &app_id, &document, record)?;
        }
        let is_about_deletion =
            open.record.deleted && matches!(event.body, EventBody::Versions { .. });
        let kind = if is_about_deletion { EventKind::Tombstone } else { event.kind() };
        let device_time = match event.body {
            // The content stays the same.
            EventBody::Versions { .. } => open.record.device_time.clone(),
            _ => event.reported_time.map(|time| time.judge(work.entry.now)),
        };
        if let Some(arrival) = arrival {
            let clock_reading = device_time.as_ref().map(|time| time.reading);
            open.record_arrival(Arrival { clock_reading, ..arrival });
        }
        let NewEvent {
            change_hash, actor, mut patches, body, wrapping, too_deep, mut images, ..
        } = event;
        let id = || event_id(org, &app_id, &document, kind, &change_hash);
        let mut versions = None;
        let superseded = past::current(&open.record);
        let added = match body {
            EventBody::Change { deps, bytes } => {
                open.add_change(work, change_hash, &deps, bytes)?
            }
            EventBody::Snapshot { heads, hashes, saved } => {
                open.replace(work, &id(), heads, &hashes, &saved)?
            }
            EventBody::Tombstone => open.add_tombstone(work, &id(), deletion)?,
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
        open.record_device_time(device_time.clone(), superseded.from);
        if reason.is_some() || is_about_deletion {
            patches = b"[]".to_vec();
        }
        if reason == Some(DeletionReason::Erased) {
            let app_id = app_id.clone();
            let document = document.clone();
            let sequence = batch.newest.unwrap_or(0);
            batch.erasures.push(Erasure { app_id, document, sequence, done_through: 0 });
            // A `before` image would carry the content to the sinks once more.
            images = Some(Images::default());
            open.record.time_order = None;
        }
        if versions.is_none() {
            open.record.holder = sender;
        }
        let provenance = has_provenance.then(|| Provenance {
            received_from: received_from.clone(),
            diverged: open.record.divergence.is_some(),
            // The schemas of events allow versions only in a snapshot.
            versions: versions.filter(|_| !is_about_deletion),
        });
        let event = RunEvent { change_hash, patches, wrapping, images, device_time };
        if event.images.is_some()
            && reason != Some(DeletionReason::Erased)
            && keeps_versions(work, batch, org, &app_id, &document)?
        {
            past::keep(work, org, &app_id, &document, superseded, kind, &event)?;
        }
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
    let after = Status::of(&open.record);
    let existed = open.existed;
    open.close(work)?;
    if batch.version < POLICIES_FROM {
        let change = CountChange { is_new: !existed, needs_room: !existed, is_deletion: false };
        return count_document(work, batch, &app_id, change);
    }
    let is_erased = batch.erasures.len() > erasures;
    if is_erased || (before.is_diverged && !after.is_diverged) {
        lifecycle::finish_request(work, org, &app_id, &document, is_erased)?;
    }
    let is_deletion = lifecycle::record(work, org, &app_id, &document, before, after)?;
    let needs_room = after.is_live && !before.is_live;
    count_document(work, batch, &app_id, CountChange { is_new: !existed, needs_room, is_deletion })
}

/// Drops the events that the observer made of a document before it learned of its erasure. Its own deletion ends them.
fn without_outdated(
    work: &mut ApplyContext<'_>,
    batch: &mut Batch,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    events: Vec<SequencedEvent>,
) -> Decided<Vec<SequencedEvent>> {
    let Some(named) = batch.formations.get_mut(app) else { return Ok(events) };
    if !erased::awaits_observer(work, org, app, &named.requests, document)? {
        return Ok(events);
    }
    let mut events = events.into_iter();
    for event in events.by_ref() {
        let deletion = unstaged(work, org, app, document, event)?.deletion();
        if deletion.is_some_and(|deletion| deletion.reason == DeletionReason::Erased) {
            named.requests.pending.remove(document);
            lifecycle::finish_request(work, org, app, document, true)?;
            break;
        }
    }
    Ok(events.collect())
}

fn unstaged(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    event: SequencedEvent,
) -> Decided<NewEvent> {
    match event {
        SequencedEvent::Inline(event) => Ok(event),
        SequencedEvent::Staged { id, parts } => {
            let bytes = staging::take(work, org, app, document, &id, parts)?;
            staged_event(work, id, &bytes)
        }
    }
}

/// Whether a document's policy keeps its superseded versions.
fn keeps_versions(
    work: &ApplyContext<'_>,
    batch: &mut Batch,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Decided<bool> {
    let Some(named) = batch.formations.get_mut(app) else { return Ok(false) };
    let policies = match &mut named.policies {
        Some(policies) => policies,
        unread => unread.insert(query::collection_policies(&work.rows, org, app)?),
    };
    Ok(policies.of(document).is_some_and(|policy| policy.keep_versions_ms.is_some()))
}

/// Decodes a staged event. Its content isn't visible in the command, so its version is checked here.
fn staged_event(work: &ApplyContext<'_>, id: Hash32, bytes: &[u8]) -> Decided<NewEvent> {
    let Ok(event) = codec::decode_exact::<NewEvent>(bytes) else {
        return reject(Message::StagedEventMalformed { id });
    };
    let needed = event.minimum_version();
    let version = version::current(&work.rows)?;
    if needed > version {
        return reject(Message::StagedEventTooNew { id, needed, version });
    }
    Ok(event)
}

/// How a document's events affect the counts of its formation.
#[derive(Clone, Copy)]
struct CountChange {
    is_new: bool,
    /// Whether the events make the document count against the quota.
    needs_room: bool,
    is_deletion: bool,
}

/// Counts a document's events for its formation.
fn count_document(
    work: &ApplyContext<'_>,
    batch: &mut Batch,
    app: &AppId,
    change: CountChange,
) -> Decided<()> {
    let max = batch.organization.quotas.max_documents_per_formation;
    let Some(named) = batch.formations.get_mut(app) else {
        return Ok(());
    };
    named.formation.documents = named.formation.documents.saturating_add(change.is_new.into());
    named.changed |= change.is_new;
    named.has_deletions |= change.is_deletion;
    if change.needs_room && query::live_documents(&work.rows, &named.formation)? > max {
        return reject(Message::DocumentQuota { app: app.clone(), max });
    }
    Ok(())
}

fn active_formation(work: &ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<Formation> {
    let formation = work.parent_formation(org, app)?;
    super::deletion_steps::check_predecessor_ended(work, org, app)?;
    match formation.status {
        FormationStatus::Active => Ok(formation),
        FormationStatus::Suspended => {
            reject(Message::FormationSuspended { org: org.clone(), app: app.clone() })
        }
    }
}

/// Writes the journal row and assigns the events their sequences. With `is_forced`, it may exceed the quota.
pub(super) fn write_row(
    work: &mut ApplyContext<'_>,
    organization: &Organization,
    runs: Vec<EventRun>,
    known: u32,
    is_forced: bool,
) -> Decided {
    let org = &organization.org_id;
    if runs.is_empty() {
        return Ok(Outcome::Appended { first: 0, last: 0, known });
    }
    let mut counters = query::counters(&work.rows, org)?;
    let first = counters.journal_last + 1;
    let last = counters.journal_last + runs.iter().map(|run| run.events.len() as u64).sum::<u64>();
    let row = codec::encode(&JournalRow { first_sequence: first, unused: [], runs });
    let bytes_max = organization.quotas.max_journal_bytes;
    let bytes = counters.journal_bytes.saturating_add(row.len() as u64);
    if bytes > bytes_max && !is_forced {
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
