//! An operator's answer to a sink's gaps: a backfill, a dismissal, or the decision about a repair.

use super::work::{ApplyContext, Decided, reject};
use super::{coverage, cursors, repair, sink_history, sink_row};
use crate::command::{Actor, ChangeCoverage, CoverageChange, RepairFrom};
use crate::outcome::Outcome;
use crate::query;
use crate::record::{BACKFILLS_MAX, Backfill, Coverage, Cursor, PendingRepair, Sink, SkipReason};
use crate::rejection::Message;
use crate::version_gates::SAFE_DEFAULTS_FROM;

pub(super) fn apply(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: ChangeCoverage,
) -> Decided {
    let ChangeCoverage { org_id, sink_id, change } = command;
    let sink = sink_row::existing(work, &org_id, &sink_id)?;
    let mut coverage = query::coverage(&work.rows, &sink)?;
    match change {
        CoverageChange::Backfill { scope, resends } => {
            if let Some(app) = &scope.app_id {
                work.parent_formation(&org_id, app)?;
            }
            if coverage.backfills.len() >= BACKFILLS_MAX {
                return reject(Message::TooManyBackfills);
            }
            for withheld in coverage.withheld.iter_mut().flatten() {
                withheld.is_resending |= scope.covers(withheld);
            }
            let index = work.entry.index;
            coverage.backfills.push(Backfill { index, scope, resends, position: None, sent: 0 });
            // A repair has to restore what the backfill sends, which precedes the sink's start.
            let mut cursor = query::cursor(&work.rows, &org_id, &sink_id)?.unwrap_or_default();
            cursor.origin = Some(0);
            cursors::write(work, &org_id, &sink_id, cursor)?;
        }
        CoverageChange::Dismiss => {
            coverage.backfills.clear();
            coverage.skips.iter_mut().for_each(|skip| skip.is_accepted = true);
            for withheld in coverage.withheld.iter_mut().flatten() {
                withheld.is_accepted = true;
                withheld.is_resending = false;
            }
            coverage.differences.iter_mut().for_each(|known| known.is_accepted = true);
            coverage.periods.iter_mut().for_each(|periods| periods.dismissed_at = work.entry.now);
            let cursor = query::cursor(&work.rows, &org_id, &sink_id)?.unwrap_or_default();
            if cursor.missed.is_some() && work.has_version(SAFE_DEFAULTS_FROM)? {
                cursors::write(work, &org_id, &sink_id, Cursor { missed: None, ..cursor })?;
            }
        }
        CoverageChange::Repair(is_confirmed) => {
            let Some(pending) = coverage.repair.filter(|one| one.revision == sink.revision) else {
                return reject(Message::NoPendingRepair);
            };
            coverage = decide_repair(work, actor, &sink, pending, is_confirmed)?;
        }
    }
    coverage::write(work, &org_id, &sink_id, &coverage)?;
    sink_row::reopen(work, sink)?;
    Ok(Outcome::Done)
}

/// Starts a repair, or accepts the destination as it is. Returns the resulting record.
fn decide_repair(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    sink: &Sink,
    pending: PendingRepair,
    is_confirmed: bool,
) -> Decided<Coverage> {
    let PendingRepair { from, reason, checkpoint, .. } = pending;
    let mut cursor = query::cursor(&work.rows, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    sink_history::reset(work, sink)?;
    if is_confirmed {
        let loss = repair::Loss { round: cursor.round, from, reason, checkpoint };
        repair::start(work, actor, sink, loss)?;
        return Ok(query::coverage(&work.rows, sink)?);
    }
    let after = if let RepairFrom::After(sequence) = from { sequence } else { 0 };
    coverage::record_loss(work, sink, after)?;
    let mut coverage = query::coverage(&work.rows, sink)?;
    coverage.skip(SkipReason::Lost, after, cursor.highest(), work.entry.now);
    coverage.repair = None;
    cursor.round = Some(work.entry.index);
    cursor.checkpoint = checkpoint;
    cursor.last_failure = None;
    cursors::write(work, &sink.org_id, &sink.sink_id, cursor)?;
    Ok(coverage)
}
