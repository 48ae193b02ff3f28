//! Trimming the journal up to the slowest enabled sink.

use super::work::{ApplyContext, Decided, reject};
use super::{deleted_content, missed_deletions};
use crate::command::TrimJournal;
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;

/// Maximum number of rows that one command deletes.
const TRIMMED_ROWS_MAX: u64 = 256;
/// Maximum number of bytes that one command deletes, not counting the last row. Deleted rows are held in
/// memory until the batch is written.
const TRIMMED_BYTES_MAX: u64 = 8 << 20;

/// Deletes the oldest rows up to `through`.
pub(super) fn trim(work: &mut ApplyContext<'_>, command: &TrimJournal) -> Decided {
    let TrimJournal { org_id, through, .. } = command;
    work.parent_organization(org_id)?;
    let mut delivered = u64::MAX;
    for sink in query::sinks(&work.rows, org_id, None, usize::MAX)? {
        let cursor = query::cursor(&work.rows, org_id, &sink.sink_id)?.unwrap_or_default();
        delivered = delivered.min(cursor.acknowledged);
        let acknowledged = cursor.needs_journal_after();
        if sink.enabled && acknowledged < *through {
            return reject(Message::JournalInUse {
                sink: sink.sink_id,
                acknowledged,
                through: *through,
            });
        }
    }
    let mut counters = query::counters(&work.rows, org_id)?;
    let Some(oldest) = counters.journal_trimmed.checked_add(1) else {
        return Ok(Outcome::Done);
    };
    let end = match through.checked_add(1) {
        Some(end) => keys::journal(org_id, end),
        None => keys::organization_range(org_id).1,
    };
    let range = (keys::journal(org_id, oldest), end);
    let keeps_deletions = work.has_version(SAFE_DEFAULTS_FROM)?;
    let missed = if keeps_deletions && delivered < *through {
        missed_deletions::find(work, &range, delivered, TRIMMED_ROWS_MAX, TRIMMED_BYTES_MAX)?
    } else {
        Vec::new()
    };
    let deleted = work.rows.delete_range(Space::Journal, &range, &|so_far| {
        so_far.rows < TRIMMED_ROWS_MAX && so_far.bytes < TRIMMED_BYTES_MAX
    })?;
    if let Some(key) = deleted.last_key {
        counters.journal_trimmed = keys::journal_last_sequence(&key).unwrap_or(*through);
        counters.journal_bytes = counters.journal_bytes.saturating_sub(deleted.bytes);
        let mut kept = counters.missed_deletions.unwrap_or(0);
        if kept > 0 {
            kept = kept.saturating_sub(missed_deletions::release(work, org_id, delivered)?);
        }
        kept = missed_deletions::keep(work, org_id, missed, counters.journal_trimmed, kept)?;
        counters.missed_deletions = Some(kept).filter(|kept| *kept > 0);
        work.rows.put_record(Space::OrganizationCounters, keys::organization(org_id), &counters)?;
        deleted_content::prune(work, org_id)?;
    }
    Ok(Outcome::Done)
}
