//! Keeps the deletions among trimmed events until every sink has them.
//!
//! A sink that catches up from snapshots learns of a deletion from the document's head record. A deleted formation has
//! none, and the oldest deletions are forgotten, so the destination would keep those documents indefinitely.

use super::work::{ApplyContext, Decided};
use crate::ids::OrgId;
use crate::keys::{self, KeyRange};
use crate::query;
use crate::record::{EventKind, EventRun, JournalRow, Provenance, RunEvent};
use crate::space::{Reader as _, Space};

/// Maximum number of deletions that an organization keeps. Later ones are lost with the trim, and `sink verify` finds them.
const KEPT_MAX: u32 = 1_000_000;
/// Maximum number of deletions that one trim releases. The next trim continues.
const RELEASED_MAX: u64 = 16_384;

/// Deletes the kept deletions that every sink has. Returns their number.
pub(super) fn release(work: &mut ApplyContext<'_>, org: &OrgId, acknowledged: u64) -> Decided<u32> {
    let range =
        (keys::missed_deletion(org, 0), keys::missed_deletion(org, acknowledged.saturating_add(1)));
    let deleted =
        work.rows.delete_range(Space::EventIndex, &range, &|so_far| so_far.rows < RELEASED_MAX)?;
    Ok(deleted.rows as u32)
}

/// Returns the deletions after `acknowledged` in a range of the journal, by sequence, each as a row without content.
pub(super) fn find(
    work: &ApplyContext<'_>,
    range: &KeyRange,
    acknowledged: u64,
    rows_max: u64,
    bytes_max: u64,
) -> Decided<Vec<JournalRow>> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    work.rows.scan(Space::Journal, &range.0, &range.1, false, &mut |_, value| {
        rows.push(value.to_vec());
        bytes += value.len() as u64;
        (rows.len() as u64) < rows_max && bytes < bytes_max
    })?;
    let mut found = Vec::new();
    for stored in rows {
        let row: JournalRow = query::decode(Space::Journal, &stored)?;
        let mut first_sequence = row.first_sequence;
        for run in row.runs {
            let count = run.events.len() as u64;
            if run.kind == EventKind::Tombstone && first_sequence + count > acknowledged + 1 {
                found.push(JournalRow {
                    first_sequence,
                    unused: [],
                    runs: vec![without_content(run)],
                });
            }
            first_sequence += count;
        }
    }
    Ok(found)
}

/// Stores those of the `found` deletions that were trimmed, and returns the new number of `kept` ones.
pub(super) fn keep(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    found: Vec<JournalRow>,
    trimmed: u64,
    mut kept: u32,
) -> Decided<u32> {
    for row in found {
        let last = row.first_sequence
            + row.runs.iter().map(|run| run.events.len() as u64).sum::<u64>()
            - 1;
        if last <= trimmed && kept < KEPT_MAX {
            work.rows.put_record(Space::EventIndex, keys::missed_deletion(org, last), &row)?;
            kept += 1;
        }
    }
    Ok(kept)
}

/// No erasure looks at these rows, so they must have nothing to erase.
fn without_content(mut run: EventRun) -> EventRun {
    for event in &mut run.events {
        *event = RunEvent {
            change_hash: event.change_hash,
            patches: b"[]".to_vec(),
            wrapping: None,
            images: None,
            device_time: None,
        };
    }
    run.provenance = run.provenance.map(|_| Provenance::default());
    run
}
