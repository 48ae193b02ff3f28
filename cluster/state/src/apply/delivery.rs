//! What the leader reports of a sink: attempts, failures, catching up, and halts.

use super::audit::{self, NewEntry};
use super::work::{Decided, Work, check_revision};
use super::{cursors, sink, version};
use crate::command::{Actor, DELIVERY_FROM, ReportSink, SinkNews};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{ATTEMPTS_KEPT, Attempt, AuditAction, Sink, Trouble};
use crate::space::Space;

/// Notes news of a sink, unless the sink was changed since: the news may be about another destination then.
pub(super) fn report(work: &mut Work<'_>, actor: &Actor, command: ReportSink) -> Decided {
    let ReportSink { org_id, sink_id, revision, news, .. } = command;
    let sink = sink::existing(work, &org_id, &sink_id)?;
    check_revision(Some(revision), sink.revision)?;
    match news {
        SinkNews::Tried { attempts, trouble } => note(work, &sink, attempts, trouble)?,
        SinkNews::CatchesUp(through) => {
            let last = query::counters(&work.rows, &org_id)?.journal_last;
            let mut cursor = query::cursor(&work.rows, &org_id, &sink_id)?.unwrap_or_default();
            cursor.by_content_through = cursor.by_content_through.max(Some(through.min(last)));
            cursors::write(work, (&org_id, &sink_id), cursor)?;
        }
        SinkNews::Halted(cause) => {
            sink::halt(work, sink, cause)?;
            let target = &format!("sink/{org_id}/{sink_id}: {}", cause.word());
            let entry =
                NewEntry { actor, action: AuditAction::HaltSink, target, result: "done", count: 1 };
            audit::append(&mut work.rows, &work.entry, Some(&org_id), entry)?;
        }
    }
    Ok(Outcome::Done)
}

/// Forgets that a sink's destination failed: an operator has done something about the failure.
pub(super) fn begin_anew(work: &mut Work<'_>, sink: &Sink) -> Decided<()> {
    if version::current(&work.rows)? < DELIVERY_FROM {
        return Ok(());
    }
    note(work, sink, Vec::new(), None)
}

fn note(
    work: &mut Work<'_>,
    sink: &Sink,
    attempts: Vec<Attempt>,
    trouble: Option<Trouble>,
) -> Decided<()> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    let mut history = query::sink_history(&work.rows, org_id, sink_id)?;
    if trouble.is_none() && (cursor.trouble.is_some() || !sink.enabled) {
        history.recovered_at = Some(work.entry.now);
    }
    history.attempts.extend(attempts);
    history.attempts.drain(..history.attempts.len().saturating_sub(ATTEMPTS_KEPT));
    work.rows.put_record(Space::SinkHistory, keys::sink(org_id, sink_id), &history)?;
    if cursor.trouble != trouble {
        cursor.trouble = trouble;
        cursors::write(work, (org_id, sink_id), cursor)?;
    }
    Ok(())
}
