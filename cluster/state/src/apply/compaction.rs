//! Compaction: the leader's saved form of a document replaces the changes that the form covers.

use super::documents::OpenDocument;
use super::staging;
use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::CompactDocument;
use crate::outcome::Outcome;
use crate::rejection::Message;

/// Replaces the base and the changes that a saved form covers.
pub(super) fn compact(work: &mut ApplyContext<'_>, command: CompactDocument) -> Decided {
    let CompactDocument { org_id, app_id, document, through, saved, .. } = command;
    let saved = staging::take_saved(work, &org_id, &app_id, &document, saved)?;
    let mut open = OpenDocument::open(work, &org_id, &app_id, &document)?;
    if !open.existed {
        return reject(Message::DocumentNotFound { document: echo(document.as_str()) });
    }
    if !open.record.has_history() {
        return reject(Message::DocumentDeleted { document: document.clone() });
    }
    let base = open.record.base_sequence;
    let last = open.record.document_sequence;
    if through <= base || through > last {
        return reject(Message::StaleCompaction { through, base, last });
    }
    // The saved form was prepared before the checkpoint or trim, and may contain forgotten changes.
    if open.record.checkpoint.is_some() || open.record.is_trimmed() {
        return reject(Message::StaleHistoryCommand { document: document.clone() });
    }
    open.compact(work, through, &saved)?;
    open.close(work)?;
    Ok(Outcome::Done)
}
