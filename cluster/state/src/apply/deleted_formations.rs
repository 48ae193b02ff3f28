//! Remembers the documents of a deleted formation, so that sinks can be sent their deletions: on request, or at the
//! latest when another formation takes the same ID.

use super::work::{ApplyContext, Decided};
use super::{erasure, version};
use crate::codec::{self, take_text};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::keys::KeyRange;
use crate::query::restore::restore_state;
use crate::record::{
    DeletionReason, Document, Erasure, EventKind, EventRun, Images, JournalRow, Provenance,
    RunEvent,
};
use crate::space::Space;
use crate::version_gates::COVERAGE_FROM;
use crate::{keys, query};

/// Maximum number of deletions per journal row.
const ROW_EVENTS_MAX: usize = 256;

/// A live document of a deleted formation.
struct Leftover {
    document: DocumentKey,
    /// The document sequence of its last event.
    last_sequence: u64,
}

/// Records the live ones among the first documents in a range, which are about to be removed.
pub(super) fn record(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    range: &KeyRange,
    rows_max: u64,
) -> Decided<()> {
    if version::current(&work.rows)? < COVERAGE_FROM {
        return Ok(());
    }
    let mut live = Vec::new();
    let mut rows = 0;
    query::scan_records(&work.rows, Space::Document, range, false, &mut |key, head: Document| {
        rows += 1;
        live.extend(
            keys::document_key(key)
                .filter(|_| !head.deleted)
                .map(|key| (key, head.document_sequence)),
        );
        rows < rows_max
    })?;
    for (key, document_sequence) in live {
        work.rows.put_record(
            Space::EventIndex,
            keys::leftover(org, app, &key),
            &document_sequence,
        )?;
    }
    if rows > 0 {
        work.rows.put_record(
            Space::EventIndex,
            keys::deleted_formation(org, app),
            &work.entry.now,
        )?;
    }
    Ok(())
}

/// Journals the first deletions in a range, and returns the last one's key if more may follow. They may exceed the
/// journal's quota, because they are small and must not be lost.
pub(super) fn send_deletions(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    range: KeyRange,
    rows_max: u64,
) -> Decided<Option<Vec<u8>>> {
    let prefix = keys::leftover_range(org, app).0;
    let mut leftovers = Vec::new();
    query::scan_records(
        &work.rows,
        Space::EventIndex,
        &range,
        false,
        &mut |row, last_sequence: u64| {
            let key = row.strip_prefix(prefix.as_slice()).and_then(take_text);
            leftovers.extend(key.map(|(key, _)| Leftover {
                document: DocumentKey::from_trusted(key),
                last_sequence,
            }));
            (leftovers.len() as u64) < rows_max
        },
    )?;
    if leftovers.is_empty() {
        return Ok(None);
    }
    let deleted =
        work.rows.delete_range(Space::EventIndex, &range, &|so_far| so_far.rows < rows_max)?;
    append_deletions(work, org, app, DeletionReason::FormationDeleted, &leftovers)?;
    Ok(deleted.last_key.filter(|_| deleted.rows == rows_max))
}

/// Removes the journaled content of a deleted formation's document. Sinks that still have the document get its deletion.
pub(super) fn erase(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Decided<()> {
    if !query::has_organization(&work.rows, org)? {
        return Ok(());
    }
    let key = keys::leftover(org, app, document);
    let sequence = query::counters(&work.rows, org)?.journal_last + 1;
    if let Some(last_sequence) = work.rows.record(Space::EventIndex, &key)? {
        work.rows.delete(Space::EventIndex, key)?;
        let leftover = Leftover { document: document.clone(), last_sequence };
        append_deletions(work, org, app, DeletionReason::Erased, &[leftover])?;
    }
    let app_id = app.clone();
    let document = document.clone();
    erasure::begin(work, org, vec![Erasure { app_id, document, sequence, done_through: 0 }])
}

/// Journals a deletion of each document, after its last document sequence.
fn append_deletions(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    reason: DeletionReason,
    leftovers: &[Leftover],
) -> Decided<()> {
    let mut counters = query::counters(&work.rows, org)?;
    // A cluster that a restore has replaced may have assigned the next document sequences.
    let actor = reason.actor();
    let floor = restore_state(&work.rows)?.floor;
    let event = RunEvent {
        change_hash: sha256([actor.as_bytes(), &work.entry.index.to_be_bytes()]),
        patches: b"[]".to_vec(),
        wrapping: None,
        images: Some(Images::default()),
        device_time: None,
    };
    for documents in leftovers.chunks(ROW_EVENTS_MAX) {
        let deletion = |leftover: &Leftover| EventRun {
            app_id: app.clone(),
            document: leftover.document.clone(),
            kind: EventKind::Tombstone,
            actor: actor.clone(),
            observed_at: work.entry.now,
            document_sequence: floor.max(leftover.last_sequence).saturating_add(1),
            events: vec![event.clone()],
            provenance: Some(Provenance::default()),
        };
        let first_sequence = counters.journal_last + 1;
        let runs = documents.iter().map(deletion).collect();
        let row = codec::encode(&JournalRow { first_sequence, unused: [], runs });
        counters.journal_last += documents.len() as u64;
        counters.journal_bytes = counters.journal_bytes.saturating_add(row.len() as u64);
        work.rows.put_fresh(Space::Journal, keys::journal(org, counters.journal_last), row);
    }
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org), &counters)?;
    work.effects.journal = true;
    Ok(())
}
