//! Keeps the record of what each sink lacks, and its backfills. (ADR 0033)

use super::work::{ApplyContext, Decided, check_revision, truncated};
use super::{cursors, sink_row, version};
use crate::command::{CoverageUpdate, ReportCoverage};
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};
use crate::outcome::Outcome;
use crate::query::DiscardedEvent;
use crate::query::recovery::erased_document;
use crate::record::differences::KnownDifferences;
use crate::record::periods::{DeletedDestination, DeliveryPeriods};
use crate::record::{
    BackfillScope, Coverage, DeadLetter, EventKind, JobProgress, Opening, PendingRepair, Sink,
    SinkFilter, SkipReason,
};
use crate::space::Space;
use crate::version_gates::{
    COVERAGE_FROM, DELIVERY_PERIODS_FROM, SAFE_DEFAULTS_FROM, SINK_ROUTES_FROM,
};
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
    coverage.periods = work.has_version(DELIVERY_PERIODS_FROM)?.then(DeliveryPeriods::default);
    coverage.skip(SkipReason::StartedLater, 0, start, work.entry.now);
    write(work, org, sink, &coverage)
}

/// Remembers what a sink that is about to be deleted has delivered to its destination, and in which format.
pub(super) fn record_deletion(work: &mut ApplyContext<'_>, sink: &Sink) -> Decided<()> {
    if !is_recorded(work)? {
        return Ok(());
    }
    let coverage = query::coverage(&work.rows, sink)?;
    let Some((destination, format)) = coverage.destination.zip(coverage.format) else {
        return Ok(());
    };
    let key = keys::deleted_sink(&sink.org_id, destination);
    let mut deleted: DeletedDestination =
        work.rows.record(Space::EventIndex, &key)?.unwrap_or_default();
    deleted.format = format;
    deleted.reformatted_through = coverage.reformatted_through;
    if work.has_version(DELIVERY_PERIODS_FROM)? {
        let periods = coverage.periods.unwrap_or_else(|| DeliveryPeriods::unrecorded(sink, None));
        deleted.add(sink, &periods, journal_head(work, sink)?);
    }
    Ok(work.rows.put_record(Space::EventIndex, key, &deleted)?)
}

/// Records that a sink's destination may have lost the events after a sequence, including the deletions of erasures.
pub(super) fn record_loss(work: &mut ApplyContext<'_>, sink: &Sink, after: u64) -> Decided<()> {
    let mut coverage = query::coverage(&work.rows, sink)?;
    let Some(periods) = &mut coverage.periods else { return Ok(()) };
    let cursor = query::cursor(&work.rows, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    periods.retract(after, u64::MAX, &cursor, journal_head(work, sink)?);
    write(work, &sink.org_id, &sink.sink_id, &coverage)
}

/// Records that a repair may remove the documents that a sink's filter excludes, whenever they were delivered.
pub(super) fn record_repair(work: &mut ApplyContext<'_>, org: &OrgId, id: &SinkId) -> Decided<()> {
    let Some(sink) = query::sink(&work.rows, org, id)? else { return Ok(()) };
    if !work.has_version(SAFE_DEFAULTS_FROM)? {
        return Ok(());
    }
    let mut coverage = query::coverage(&work.rows, &sink)?;
    coverage.filter_after = 0;
    write(work, org, id, &coverage)
}

/// Records the differences that a finished verification has left in a sink's destination.
pub(super) fn record_verification(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    id: &SinkId,
    result: &JobProgress,
) -> Decided<()> {
    let Some(comparison) = &result.comparison else { return Ok(()) };
    let Some(sink) = query::sink(&work.rows, org, id)? else { return Ok(()) };
    if !work.has_version(DELIVERY_PERIODS_FROM)? {
        return Ok(());
    }
    let mut coverage = query::coverage(&work.rows, &sink)?;
    let head = journal_head(work, &sink)?;
    coverage.differences = KnownDifferences::after(coverage.differences, comparison, head);
    work.effects.cursors = true;
    write(work, org, id, &coverage)
}

/// Records that the deletions of erasures among these dead letters will never reach the current location. Returns
/// whether there are any.
fn retract_erasures(
    work: &ApplyContext<'_>,
    sink: &Sink,
    coverage: &mut Coverage,
    letters: &[DeadLetter],
) -> Decided<bool> {
    let Some(periods) = &mut coverage.periods else { return Ok(false) };
    let mut sequences = Vec::new();
    for DeadLetter { app_id, document, sequence, .. } in letters {
        let erased = erased_document(&work.rows, &sink.org_id, app_id, document)?;
        if erased.and_then(|one| one.trace).is_some_and(|trace| trace.sequence == *sequence) {
            sequences.push(*sequence);
        }
    }
    let cursor = query::cursor(&work.rows, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    for sequence in &sequences {
        periods.retract(sequence - 1, *sequence, &cursor, journal_head(work, sink)?);
    }
    Ok(!sequences.is_empty())
}

fn journal_head(work: &ApplyContext<'_>, sink: &Sink) -> Decided<u64> {
    Ok(query::counters(&work.rows, &sink.org_id)?.journal_last)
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
    if let Some(periods) = &mut coverage.periods {
        periods.jump(from, to, journal_head(work, sink)?);
    }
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
    if retract_erasures(work, &sink, &mut coverage, letters)? || !coverage.backfills.is_empty() {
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
        CoverageUpdate::Opened(opening) => open(work, &sink, &mut coverage, opening)?,
        CoverageUpdate::Withheld(events) => {
            let known = coverage.withheld.get_or_insert_default();
            events.into_iter().for_each(|event| event.add_to(known));
            work.effects.cursors = true;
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
                    let newest =
                        forget_discards(work, &sink, &|app, key, _| scope.contains(app, key))?;
                    if work.has_version(SAFE_DEFAULTS_FROM)? {
                        coverage.discarded_through = coverage.discarded_through.max(newest);
                    }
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

/// Records the settings with which delivery is about to start.
fn open(
    work: &ApplyContext<'_>,
    sink: &Sink,
    coverage: &mut Coverage,
    opening: Opening,
) -> Decided<()> {
    let head = journal_head(work, sink)?;
    // A deleted sink may have delivered the same events to this destination. With the same settings, they must keep
    // their IDs, and with others, they must not.
    let key = keys::deleted_sink(&sink.org_id, opening.destination);
    if coverage.format.is_none()
        && let Some(DeletedDestination { format, reformatted_through, .. }) =
            work.rows.record(Space::EventIndex, &key)?
    {
        coverage.reformatted_through =
            if opening.format == Some(format) { reformatted_through } else { head };
    }
    if opening.location.is_some() {
        let unrecorded = || DeliveryPeriods::unrecorded(sink, opening.location);
        let current = &coverage.periods.get_or_insert_with(unrecorded).current;
        if current.as_ref().is_some_and(|period| period.location != opening.location) {
            // A redrive goes to the new location.
            let letters =
                query::dead_letters(&work.rows, &sink.org_id, &sink.sink_id, None, usize::MAX)?;
            retract_erasures(work, sink, coverage, &letters)?;
        }
    }
    let is_reformatted = opening.format.is_some() && opening.format != coverage.format;
    coverage.open(&sink.filter, opening, head, work.entry.now);
    if is_reformatted && work.has_version(SINK_ROUTES_FROM)? {
        let skips = coverage.skips.iter_mut();
        for skip in skips.filter(|skip| skip.reason == SkipReason::Reformatted) {
            skip.is_accepted = false;
        }
    }
    Ok(())
}

/// Deletes the records of the discarded events for which `is_sent` returns `true`. Returns their highest sequence.
fn forget_discards(
    work: &mut ApplyContext<'_>,
    sink: &Sink,
    is_sent: &dyn Fn(&AppId, &DocumentKey, u64) -> bool,
) -> Decided<Option<u64>> {
    let mut newest = None;
    for DiscardedEvent { app, key, sequence, .. } in
        query::discarded_events(&work.rows, sink, usize::MAX)?
    {
        if is_sent(&app, &key, sequence) {
            let row = keys::discarded_event(&sink.org_id, &sink.sink_id, &app, &key);
            work.rows.delete(Space::SinkHistory, row)?;
            newest = newest.max(Some(sequence));
        }
    }
    Ok(newest)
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
