//! Keeps a sink's latest delivery attempts, its current failure and its warnings.

use super::work::{ApplyContext, Decided, truncated};
use super::{cursors, version};
use crate::record::response::without_response;
use crate::record::{ATTEMPTS_KEPT, Attempt, DeliveryFailure, Sink};
use crate::space::Space;
use crate::version_gates::DELIVERY_FROM;
use crate::{keys, query};

/// Maximum number of warnings retained per sink.
const WARNINGS_KEPT: usize = 8;

/// Replaces a sink's warnings.
pub(super) fn set_warnings(
    work: &mut ApplyContext<'_>,
    sink: &Sink,
    warnings: &[String],
) -> Decided<()> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut history = query::sink_history(&work.rows, org_id, sink_id)?;
    let kept = warnings.iter().take(WARNINGS_KEPT).map(|warning| truncated(warning).to_owned());
    history.warnings = (!warnings.is_empty()).then(|| kept.collect());
    work.effects.cursors = true;
    Ok(work.rows.put_record(Space::SinkHistory, keys::sink(org_id, sink_id), &history)?)
}

/// Removes the destination's own words from a sink's attempts and failure, because they may quote any document.
pub(super) fn forget_responses(work: &mut ApplyContext<'_>, sink: &Sink) -> Decided<()> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    let mut history = query::sink_history(&work.rows, org_id, sink_id)?;
    let forget = |text: &mut String| {
        let before = text.len();
        let after = without_response(text).len();
        text.truncate(after);
        after < before
    };
    let attempts = history.attempts.iter_mut();
    if attempts.fold(false, |is_changed, attempt| forget(&mut attempt.answer) | is_changed) {
        work.rows.put_record(Space::SinkHistory, keys::sink(org_id, sink_id), &history)?;
    }
    if cursor.last_failure.as_mut().is_some_and(|failure| forget(&mut failure.reason)) {
        cursors::write(work, org_id, sink_id, cursor)?;
    }
    Ok(())
}

/// Clears a sink's failure state after an operator has intervened.
pub(super) fn reset(work: &mut ApplyContext<'_>, sink: &Sink) -> Decided<()> {
    if version::current(&work.rows)? < DELIVERY_FROM {
        return Ok(());
    }
    note(work, sink, Vec::new(), None)
}

/// Adds attempts to the history. Without `trouble`, a failing or halted sink counts as recovered.
pub(super) fn note(
    work: &mut ApplyContext<'_>,
    sink: &Sink,
    attempts: Vec<Attempt>,
    last_failure: Option<DeliveryFailure>,
) -> Decided<()> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    let mut history = query::sink_history(&work.rows, org_id, sink_id)?;
    if last_failure.is_none() && (cursor.last_failure.is_some() || !sink.enabled) {
        history.recovered_at = Some(work.entry.now);
    }
    history.attempts.extend(attempts);
    history.attempts.drain(..history.attempts.len().saturating_sub(ATTEMPTS_KEPT));
    work.rows.put_record(Space::SinkHistory, keys::sink(org_id, sink_id), &history)?;
    if cursor.last_failure != last_failure {
        cursor.last_failure = last_failure;
        cursors::write(work, org_id, sink_id, cursor)?;
    }
    Ok(())
}
