//! Removes an erased document's content from the journal and the dead letters. (ADR 0062)
//!
//! The journal has no gaps, so each of the document's events becomes a deletion with a new ID. A journal can have
//! gigabytes, so the leader has it rewritten in steps.

use super::documents::{OpenDocument, past};
use super::work::{ApplyContext, Decided};
use super::{dead_letters, sink_history, sink_row, version};
use crate::command::ContinueErasure;
use crate::ids::OrgId;
use crate::keys::{self, OwnedRow};
use crate::outcome::Outcome;
use crate::record::{Erasure, JournalRow};
use crate::space::{Reader as _, Space};
use crate::version_gates::{DESCRIPTIONS_FROM, ERASURE_RECORDS_FROM};
use crate::{codec, query};

/// Maximum number of journal rows that one step reads.
const STEP_ROWS_MAX: usize = 4096;
/// Maximum size of the rows that one step reads, apart from the last row.
const STEP_BYTES_MAX: usize = 4 << 20;

/// Queues the erasures of documents whose deletions have just been journaled.
pub(super) fn begin(work: &mut ApplyContext<'_>, org: &OrgId, new: Vec<Erasure>) -> Decided<()> {
    let mut erasures = query::erasures(&work.rows, org)?;
    erasures.extend(new.iter().cloned());
    step(work, org, erasures)?;
    if work.has_version(ERASURE_RECORDS_FROM)? {
        // Reads hide what the later steps remove, but dead letters and workers have copies of their own.
        let mut left = query::erasures(&work.rows, org)?;
        left.retain(|one| new.iter().any(|begun| begun.sequence == one.sequence));
        if !left.is_empty() {
            clear_sinks(work, org, &left)?;
        }
    }
    Ok(())
}

pub(super) fn continue_erasure(work: &mut ApplyContext<'_>, command: &ContinueErasure) -> Decided {
    let erasures = query::erasures(&work.rows, &command.org_id)?;
    step(work, &command.org_id, erasures)?;
    Ok(Outcome::Done)
}

/// Advances the oldest erasure, together with all that are as far along.
fn step(work: &mut ApplyContext<'_>, org: &OrgId, erasures: Vec<Erasure>) -> Decided<()> {
    let Some(after) = erasures.first().map(|oldest| oldest.done_through) else { return Ok(()) };
    let (current, waiting): (Vec<_>, Vec<_>) =
        erasures.into_iter().partition(|one| one.done_through == after);
    let done_through = rewrite_journal(work, org, &current, after)?;
    let mut finished = Vec::new();
    let mut left = Vec::new();
    for erasure in current {
        let is_finished = past::erase(work, org, &erasure.app_id, &erasure.document)?
            && done_through >= erasure.sequence
            && purge_changes(work, org, &erasure)?;
        if is_finished { &mut finished } else { &mut left }
            .push(Erasure { done_through, ..erasure });
    }
    if !finished.is_empty() {
        clear_sinks(work, org, &finished)?;
    }
    left.extend(waiting);
    let key = OwnedRow::Erasures.key(Some(org));
    if left.is_empty() {
        work.rows.delete(Space::Cluster, key)?
    } else {
        work.rows.put_record(Space::Cluster, key, &left)?
    }
    work.effects.configuration = true;
    Ok(())
}

/// Rewrites the next rows after a sequence. Returns the last sequence that it covered.
fn rewrite_journal(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    erasures: &[Erasure],
    after: u64,
) -> Decided<u64> {
    let mut counters = query::counters(&work.rows, org)?;
    let newest = erasures.iter().map(|erasure| erasure.sequence).max().unwrap_or(0);
    let start = keys::journal(org, after.max(counters.journal_trimmed) + 1);
    let end = keys::organization_range(org).1;
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut through = newest.max(after);
    work.rows.scan(Space::Journal, &start, &end, false, &mut |key, value| {
        let last = keys::journal_last_sequence(key).unwrap_or(u64::MAX);
        bytes += value.len();
        rows.push((key.to_vec(), value.to_vec()));
        let is_full = rows.len() >= STEP_ROWS_MAX || bytes >= STEP_BYTES_MAX;
        if is_full {
            through = last;
        }
        !is_full && last < newest
    })?;
    for (key, stored) in rows {
        let mut row: JournalRow = query::decode(Space::Journal, &stored)?;
        if row.erase(erasures) {
            let rewritten = codec::encode(&row);
            counters.journal_bytes = (counters.journal_bytes + rewritten.len() as u64)
                .saturating_sub(stored.len() as u64);
            work.rows.put(Space::Journal, key, rewritten)?;
        }
    }
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org), &counters)?;
    Ok(through)
}

/// Deletes change rows that were too many for the deletion's own command. Returns whether none is left.
fn purge_changes(work: &mut ApplyContext<'_>, org: &OrgId, erasure: &Erasure) -> Decided<bool> {
    let mut open = OpenDocument::open(work, org, &erasure.app_id, &erasure.document)?;
    if open.record.replaced_bytes.is_none() {
        return Ok(true);
    }
    open.purge_replaced(work)?;
    let is_purged = open.record.replaced_bytes.is_none();
    open.close(work)?;
    Ok(is_purged)
}

/// Deletes the documents' dead letters and the responses that may quote them, and restarts the workers that may hold
/// their events.
fn clear_sinks(work: &mut ApplyContext<'_>, org: &OrgId, erasures: &[Erasure]) -> Decided<()> {
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        let mut letters = query::dead_letters(&work.rows, org, &sink.sink_id, None, usize::MAX)?;
        letters.retain(|letter| {
            erasures.iter().any(|one| {
                letter.sequence < one.sequence
                    && one.document == letter.document
                    && one.app_id == letter.app_id
            })
        });
        let acknowledged =
            query::cursor(&work.rows, org, &sink.sink_id)?.map_or(0, |cursor| cursor.acknowledged);
        let is_behind = erasures.iter().any(|one| acknowledged + 1 < one.sequence);
        let id = sink.sink_id.clone();
        // A worker also keeps its last event as a probe, and responses that it hasn't reported yet.
        let forgets_responses = version::current(&work.rows)? >= DESCRIPTIONS_FROM;
        if forgets_responses {
            sink_history::forget_responses(work, &sink)?;
        }
        if sink.enabled && (is_behind || forgets_responses) {
            sink_row::reopen(work, sink)?;
        }
        if !letters.is_empty() {
            dead_letters::remove_all(work, org, &id, &letters)?;
        }
    }
    Ok(())
}
