//! The warnings that follow from a sink's settings and their history, rather than from checking its destination.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::query::{JournalBounds, cursor_lag};
use peat_gateway_state::record::{
    Backfill, Coverage, Cursor, Document, EventKind, Sink, SinkFilter, SkipReason,
};
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;
use peat_gateway_state::{ReadError, Reader, query};
use tokio::time::{Instant, sleep_until};

use super::attempt_log::AttemptLog;
use super::journal::{Journal, read_blocking};
use super::sinks::shared_folder::shared_folder_warning;
use super::{coverage, erasures, withheld};

/// The number of documents at which counting stops.
const COUNTED_MAX: usize = 1000;
/// Minimum interval between two counts.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
/// After counting, the sink waits this many times as long before it counts again.
const RECOUNT_DELAY_FACTOR: u32 = 200;
/// The share of the journal's quota from which a halted sink's events cause a warning: half of what forces a trim.
const HELD_SHARE_WARNED: f64 = 0.4;

/// Keeps a sink's warnings up to date, until the future is dropped. Its worker must have recorded the current settings.
pub(crate) async fn watch<J: Journal>(journal: &Arc<J>, sink: &Sink, log: &AttemptLog) -> ! {
    let mut changes = journal.changes();
    let mut may_have_gaps = true;
    loop {
        let started = Instant::now();
        let owned = sink.clone();
        let seen = changes.borrow_and_update().sinks;
        let found = read_blocking(journal, move |journal| {
            if journal.coverage(&owned)?.is_none() {
                return Ok((Vec::new(), None));
            }
            let view = journal.view();
            let gaps =
                if may_have_gaps { gap_warnings(view.as_ref(), &owned)? } else { Vec::new() };
            let others = query::sinks(view.as_ref(), &owned.org_id, None, usize::MAX)?;
            Ok((gaps, shared_folder_warning(&owned, &others)))
        });
        let found = found.await;
        let next_at = Instant::now() + COUNT_INTERVAL.max(started.elapsed() * RECOUNT_DELAY_FACTOR);
        match found {
            Ok((gaps, folder)) => {
                // Only a change of the sink or an erasure, which restart this task, can add to what it lacks.
                may_have_gaps = !gaps.is_empty();
                log.set_own_warnings(gaps.into_iter().chain(folder).collect());
                if !may_have_gaps && changes.wait_for(|now| now.sinks != seen).await.is_err() {
                    break;
                }
            }
            Err(error) => tracing::warn!(%error, "failed to count a sink's missing documents"),
        }
        sleep_until(next_at).await;
    }
    std::future::pending().await
}

/// Returns the warnings to show for a sink: those that its worker has reported, and those about the journal, withheld content
/// and a verification's differences, which need no worker.
///
/// # Errors
/// The state can't be read.
pub fn sink_warnings(view: &dyn Reader, sink: &Sink) -> Result<Vec<String>, ReadError> {
    let reported = query::sink_history(view, &sink.org_id, &sink.sink_id)?.warnings;
    let record = query::coverage(view, sink)?;
    let mut warnings = reported.unwrap_or_default();
    warnings.extend(journal_warning(view, sink)?);
    warnings.extend(withheld::warnings(&record.withheld.unwrap_or_default()));
    warnings.extend(record.differences.filter(|known| !known.is_accepted).map(|known| {
        format!(
            "documents that differed in their last verification: {}; run `sink verify --repair` to correct them, or \
             `sink backfill --dismiss` to leave them as they are",
            known.count
        )
    }));
    Ok(warnings)
}

/// Names the requests that end the warnings about what a sink's destination lacks or still has.
///
/// # Errors
/// The state can't be read.
pub fn warning_remedies(
    view: &dyn Reader,
    sink: &Sink,
    record: &Coverage,
) -> Result<Vec<&'static str>, ReadError> {
    let mut remedies = Vec::new();
    let has_gaps = record.skips.iter().any(|skip| !skip.is_accepted);
    if has_gaps || record.withheld.iter().flatten().any(|one| !one.is_accepted) {
        remedies.push("backfill");
    }
    if record.differences.as_ref().is_some_and(|known| !known.is_accepted) {
        remedies.push("repair");
    }
    let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    if !remedies.is_empty() || cursor.missed.is_some() || erasures::warning(view, sink)?.is_some() {
        remedies.push("dismiss");
    }
    Ok(remedies)
}

/// Warns that a sink has missed events, or is halted and soon will.
fn journal_warning(view: &dyn Reader, sink: &Sink) -> Result<Option<String>, ReadError> {
    let org = &sink.org_id;
    let cursor = query::cursor(view, org, &sink.sink_id)?.unwrap_or_default();
    if !sink.enabled {
        let JournalBounds { trimmed, last, bytes, .. } = query::journal_bounds(view, org)?;
        let after = cursor.needs_journal_after();
        if after < trimmed {
            return Ok(Some(format!(
                "events {} to {trimmed} were trimmed while the sink was halted; `sink resume` sends the current documents instead",
                after + 1
            )));
        }
        let all = cursor_lag(view, org, &Cursor { acknowledged: trimmed, ..Cursor::default() })?;
        let held = cursor_lag(view, org, &Cursor { acknowledged: after, ..Cursor::default() })?;
        let held_bytes = bytes as f64 * held as f64 / all.max(1) as f64;
        let quota =
            query::organization(view, org)?.map_or(0, |found| found.quotas.max_journal_bytes);
        if last > after && held_bytes >= quota as f64 * HELD_SHARE_WARNED {
            return Ok(Some(
                "the events that the sink holds will be trimmed once the journal is nearly full; run `sink resume`, or \
                 raise the organization's max_journal_bytes"
                    .to_owned(),
            ));
        }
    }
    // An earlier cluster version can't dismiss this warning.
    let version = query::settings(view)?.map_or(0, |settings| settings.version);
    Ok(cursor.missed.filter(|_| version >= SAFE_DEFAULTS_FROM).map(|(first, last)| {
        format!(
            "events {first} to {last} were replaced by the documents' current content, so intermediate changes are missing; \
             run `sink backfill --dismiss` to accept that"
        )
    }))
}

/// Returns a warning for each way in which a sink's destination is out of date because its settings were changed, or an
/// erasure has missed it. Blocks the calling thread.
///
/// # Errors
/// The state can't be read.
pub fn gap_warnings(view: &dyn Reader, sink: &Sink) -> Result<Vec<String>, ReadError> {
    Ok(erasures::warning(view, sink)?.into_iter().chain(skip_warnings(view, sink)?).collect())
}

fn skip_warnings(view: &dyn Reader, sink: &Sink) -> Result<Vec<String>, ReadError> {
    let mut record = coverage::current(view, sink)?;
    record.skips.retain(|skip| !skip.is_accepted);
    if record.skips.is_empty() {
        return Ok(Vec::new());
    }
    // A filter without snapshots has gaps too, although a backfill visits nothing for it.
    let any_kind =
        Sink { filter: SinkFilter { kinds: None, ..sink.filter.clone() }, ..sink.clone() };
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut total = 0;
    coverage::scan(view, &any_kind, &Backfill::default(), &mut |app, key, head| {
        let Some(record) = for_document(&record, &sink.filter, app, &key, head) else {
            return Ok(true);
        };
        let gap = coverage::gap(view, (sink, &record), (app, &key), head)?;
        let what = match gap.filter(|gap| gap.needs_backfill(head)).map(|gap| gap.reason) {
            None | Some(SkipReason::Discarded | SkipReason::Withheld) => return Ok(true),
            Some(_) if head.deleted => "deletions that an earlier filter kept from the destination",
            Some(SkipReason::Filtered) => {
                "documents that the destination lacks since the filter was widened"
            }
            Some(SkipReason::Reformatted) => {
                "documents that the destination has with an earlier redaction, payload or decoding"
            }
            Some(_) => "documents that the destination lacks since the destination was changed",
        };
        *counts.entry(what).or_default() += 1;
        total += 1;
        Ok(total < COUNTED_MAX)
    })?;
    let more = if total < COUNTED_MAX { "" } else { " or more" };
    let has_snapshots =
        sink.filter.kinds.as_ref().is_none_or(|kinds| kinds.contains(&EventKind::Snapshot));
    let first = if has_snapshots { "" } else { "add the kind 'snapshot' to the filter and " };
    let warning = |(what, count)| {
        format!(
            "{what}: {count}{more}; {first}run `sink backfill` to send them, or `sink backfill --dismiss` to leave them out"
        )
    };
    Ok(counts.into_iter().map(warning).collect())
}

/// Leaves out the earlier filters that passed every kind of a document's events that `filter` passes. Returns `None` if
/// that passes none.
fn for_document<'c>(
    record: &'c Coverage,
    filter: &SinkFilter,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Option<Cow<'c, Coverage>> {
    if filter.kinds.is_none() {
        return Some(Cow::Borrowed(record));
    }
    let kinds: &[EventKind] = if head.deleted {
        &[EventKind::Tombstone]
    } else {
        &[EventKind::Change, EventKind::Snapshot]
    };
    let wanted = || kinds.iter().filter(|kind| filter.matches(app, key, **kind));
    wanted().next()?;
    let mut record = record.clone();
    let has_passed = |old: &SinkFilter| wanted().all(|kind| old.matches(app, key, *kind));
    record.skips.retain(|skip| !skip.except.as_ref().is_some_and(has_passed));
    Some(Cow::Owned(record))
}
