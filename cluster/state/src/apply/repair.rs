//! Rewinds a sink whose destination has lost data. (ADR 0045)

use super::audit::{self, NewEntry};
use super::work::{ApplyContext, Decided, truncated};
use super::{coverage, cursors};
use crate::audit_text::AuditTarget;
use crate::command::{Actor, RepairFrom};
use crate::keys;
use crate::query;
use crate::record::{AuditAction, REPAIRS_KEPT, Repair, Sink};
use crate::space::Space;

/// The contents of a [`crate::command::SinkUpdate::Lost`].
pub(super) struct Loss {
    pub(super) round: Option<u64>,
    pub(super) from: RepairFrom,
    pub(super) reason: String,
    pub(super) checkpoint: Option<String>,
}

/// Moves the cursor back in a new round, and records the repair in the sink's history and the audit log.
pub(super) fn start(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    sink: &Sink,
    loss: Loss,
) -> Decided<()> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    if cursor.round != loss.round {
        return Ok(());
    }
    let through = cursor.acknowledged;
    let origin = cursor.origin.unwrap_or(0);
    cursor.acknowledged = match loss.from {
        RepairFrom::After(sequence) => sequence.max(origin).min(through),
        RepairFrom::Origin => origin.min(through),
        RepairFrom::Snapshot => {
            cursor.by_content_through = Some(query::counters(&work.rows, org_id)?.journal_last);
            cursor.origin = Some(0);
            0
        }
    };
    coverage::record_loss(work, sink, cursor.acknowledged)?;
    coverage::record_move(work, sink, through, cursor.acknowledged)?;
    cursor.ahead.clear();
    cursor.round = Some(work.entry.index);
    cursor.checkpoint = cursors::bounded(loss.checkpoint);
    cursors::write(work, org_id, sink_id, cursor)?;
    cursors::catch_up_with_trimming(work, org_id, sink_id)?;

    let cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    let reason = truncated(&loss.reason);
    let mut history = query::sink_history(&work.rows, org_id, sink_id)?;
    let repairs = history.repairs.get_or_insert_default();
    repairs.push(Repair {
        at: work.entry.now,
        reason: reason.to_owned(),
        after: cursor.acknowledged,
        through,
        by_snapshot: cursor.is_catching_up(),
    });
    repairs.drain(..repairs.len().saturating_sub(REPAIRS_KEPT));
    work.rows.put_record(Space::SinkHistory, keys::sink(org_id, sink_id), &history)?;

    let target = &AuditTarget::with_note(&format!("sink/{org_id}/{sink_id}"), reason);
    let entry =
        NewEntry { actor, action: AuditAction::RepairSink, target, result: "done", count: 1 };
    audit::append(&mut work.rows, &work.entry, Some(org_id), entry)?;
    Ok(())
}
