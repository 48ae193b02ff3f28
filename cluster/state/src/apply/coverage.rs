//! Keeps the record of what each sink lacks, and its backfills. (ADR 0033)

use super::work::{ApplyContext, Decided, check_revision, truncated};
use super::{cursors, sink_row, version};
use crate::codec::take_text;
use crate::command::{COVERAGE_FROM, CoverageUpdate, ReportCoverage};
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};
use crate::outcome::Outcome;
use crate::record::{
    BackfillScope, Coverage, DeadLetter, EventKind, PendingRepair, Sink, SinkFilter, SkipReason,
};
use crate::space::Space;
use crate::version_gates::SINK_ROUTES_FROM;
use crate::{keys, query};

/// Starts the record of a new sink, whose first event follows the sequence `start`.
pub(super) fn create(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
    filter: &SinkFilter,
    start: u64,
) -> Decided<()> {
    if !is_recorded(work)? {
        return Ok(());
    }
    let mut coverage =
        Coverage { filter: filter.clone(), filter_after: start, ..Coverage::default() };
    coverage.skip(SkipReason::StartedLater, 0, start, work.entry.now);
    write(work, org, sink, &coverage)
}

/// Remembers the format in which a sink that is about to be deleted has delivered to its destination.
pub(super) fn record_deletion(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
) -> Decided<()> {
    if !is_recorded(work)? {
        return Ok(());
    }
    let key = keys::sink_coverage(org, sink);
    if let Some(Coverage {
        destination: Some(destination),
        format: Some(format),
        reformatted_through,
        ..
    }) = work.rows.record(Space::SinkHistory, &key)?
    {
        let key = keys::deleted_sink(org, destination);
        work.rows.put_record(Space::EventIndex, key, &(format, reformatted_through))?;
    }
    Ok(())
}

/// Records that a seek or a repair is about to move a sink's cursor.
pub(super) fn record_move(
    work: &mut ApplyContext<'_>,
    sink: &Sink,
    from: u64,
    to: u64,
) -> Decided<()> {
    if !is_recorded(work)? {
        return Ok(());
    }
    let mut coverage = query::coverage(&work.rows, sink)?;
    coverage.rewind(to);
    coverage.skip(SkipReason::Seek, from, to, work.entry.now);
    coverage.repair = None;
    forget_discards(work, sink, &|_, _, sequence| sequence > to)?;
    write(work, &sink.org_id, &sink.sink_id, &coverage)
}

/// Records dead letters that are about to be discarded, in the order of their sequences.
pub(super) fn record_discards(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    id: &SinkId,
    letters: &[DeadLetter],
) -> Decided<()> {
    if letters.is_empty() || !is_recorded(work)? {
        return Ok(());
    }
    let sink = sink_row::existing(work, org, id)?;
    for DeadLetter { app_id, document, sequence, .. } in letters {
        let earlier = query::discarded_event(&work.rows, &sink, app_id, document)?;
        let newest = earlier.max(Some((*sequence, work.entry.now))).unwrap_or_default();
        let key = keys::discarded_event(org, id, app_id, document);
        work.rows.put_record(Space::SinkHistory, key, &newest)?;
    }
    let mut coverage = query::coverage(&work.rows, &sink)?;
    if !coverage.backfills.is_empty() {
        coverage.restart_backfills();
        write(work, org, id, &coverage)?;
        sink_row::reopen(work, sink)?;
    }
    Ok(())
}

pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportCoverage) -> Decided {
    let ReportCoverage { org_id, sink_id, revision, update, .. } = command;
    let sink = sink_row::existing(work, &org_id, &sink_id)?;
    check_revision(Some(revision), sink.revision)?;
    let mut coverage = query::coverage(&work.rows, &sink)?;
    match update {
        CoverageUpdate::Opened(opening) => {
            let head = query::counters(&work.rows, &org_id)?.journal_last;
            // A deleted sink may have delivered the same events to this destination. With the same settings, they must
            // keep their IDs, and with others, they must not.
            let predecessor = keys::deleted_sink(&org_id, opening.destination);
            if coverage.format.is_none()
                && let Some((format, through)) =
                    work.rows.record(Space::EventIndex, &predecessor)?
            {
                coverage.reformatted_through =
                    if opening.format == Some(format) { through } else { head };
            }
            let is_reformatted = opening.format.is_some() && opening.format != coverage.format;
            coverage.open(&sink.filter, opening, head, work.entry.now);
            if is_reformatted && version::current(&work.rows)? >= SINK_ROUTES_FROM {
                let skips = coverage.skips.iter_mut();
                for skip in skips.filter(|skip| skip.reason == SkipReason::Reformatted) {
                    skip.is_accepted = false;
                }
            }
        }
        CoverageUpdate::Backfilled { index, position, sent } => {
            let Some(running) = coverage.backfills.first_mut().filter(|one| one.index == index)
            else {
                return Ok(Outcome::Done);
            };
            running.position = position;
            running.sent = sent;
            if running.position.is_none() {
                let scope: BackfillScope = coverage.backfills.remove(0).scope;
                // The filter may have been changed since the backfill began, so that it has sent nothing.
                if sink
                    .filter
                    .kinds
                    .as_ref()
                    .is_none_or(|kinds| kinds.contains(&EventKind::Snapshot))
                {
                    coverage.fill(&scope);
                    forget_discards(work, &sink, &|app, key, _| scope.contains(app, key))?;
                }
            }
        }
        CoverageUpdate::Lost(pending) => {
            let reason = truncated(&pending.reason).to_owned();
            let checkpoint = cursors::bounded(pending.checkpoint);
            coverage.repair = Some(PendingRepair::new(revision, pending.from, reason, checkpoint));
        }
    }
    write(work, &org_id, &sink_id, &coverage)?;
    Ok(Outcome::Done)
}

/// Deletes the records of the discarded events for which `is_sent` returns `true`.
fn forget_discards(
    work: &mut ApplyContext<'_>,
    sink: &Sink,
    is_sent: &dyn Fn(&AppId, &DocumentKey, u64) -> bool,
) -> Decided<()> {
    let range = keys::discarded_range(&sink.org_id, &sink.sink_id);
    let mut sent = Vec::new();
    let mut visit = |row: &[u8], (sequence, _): (u64, u64)| {
        if let Some((app, rest)) = row.strip_prefix(range.0.as_slice()).and_then(take_text)
            && let Some((key, _)) = take_text(rest)
            && is_sent(&AppId::from_trusted(app), &DocumentKey::from_trusted(key), sequence)
        {
            sent.push(row.to_vec());
        }
        true
    };
    query::scan_records(&work.rows, Space::SinkHistory, &range, false, &mut visit)?;
    Ok(sent.into_iter().try_for_each(|row| work.rows.delete(Space::SinkHistory, row))?)
}

fn is_recorded(work: &ApplyContext<'_>) -> Decided<bool> {
    Ok(version::current(&work.rows)? >= COVERAGE_FROM)
}

pub(super) fn write(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
    coverage: &Coverage,
) -> Decided<()> {
    Ok(work.rows.put_record(Space::SinkHistory, keys::sink_coverage(org, sink), coverage)?)
}
