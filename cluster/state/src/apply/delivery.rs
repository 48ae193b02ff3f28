//! The leader's sink status reports: attempts, failures, catch-ups, repairs and halts.

use super::audit::{self, NewEntry};
use super::work::{ApplyContext, Decided, check_revision};
use super::{cursors, repair, sink, sink_history, sink_row};
use crate::audit_text::AuditTarget;
use crate::command::{Actor, ReportSink, SinkUpdate};
use crate::outcome::Outcome;
use crate::query;
use crate::record::AuditAction;

/// Records a sink status update, unless the sink has been modified in the meantime, in which case the
/// update may refer to a different destination.
pub(super) fn report(work: &mut ApplyContext<'_>, actor: &Actor, command: ReportSink) -> Decided {
    let ReportSink { org_id, sink_id, revision, update, .. } = command;
    let sink = sink_row::existing(work, &org_id, &sink_id)?;
    check_revision(Some(revision), sink.revision)?;
    match update {
        SinkUpdate::Tried { attempts, last_failure } => {
            sink_history::note(work, &sink, attempts, last_failure)?
        }
        SinkUpdate::CatchesUp(through) | SinkUpdate::LacksImages(through) => {
            let last = query::counters(&work.rows, &org_id)?.journal_last;
            let mut cursor = query::cursor(&work.rows, &org_id, &sink_id)?.unwrap_or_default();
            cursor.by_content_through = cursor.by_content_through.max(Some(through.min(last)));
            if matches!(update, SinkUpdate::LacksImages(_)) && cursor.is_catching_up() {
                cursor.missed = Some((cursor.acknowledged + 1, cursor.needs_journal_after()));
            }
            cursors::write(work, &org_id, &sink_id, cursor)?;
        }
        SinkUpdate::Lost { round, from, reason, checkpoint } => {
            repair::start(work, actor, &sink, repair::Loss { round, from, reason, checkpoint })?;
        }
        SinkUpdate::Warnings(warnings) => sink_history::set_warnings(work, &sink, &warnings)?,
        SinkUpdate::Halted(cause) => {
            sink::halt(work, sink, cause)?;
            let target = &AuditTarget::with_note(&format!("sink/{org_id}/{sink_id}"), cause.word());
            let entry =
                NewEntry { actor, action: AuditAction::HaltSink, target, result: "done", count: 1 };
            audit::append(&mut work.rows, &work.entry, Some(&org_id), entry)?;
        }
    }
    Ok(Outcome::Done)
}
