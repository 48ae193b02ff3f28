//! Compaction: the leader's saved form of a document replaces the changes that the form covers.

use super::documents::{OpenDocument, check_saved_form};
use super::staging;
use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::{CompactDocument, SavedForm};
use crate::outcome::Outcome;
use crate::rejection::Message;

/// Replaces the base and the changes that a saved form covers.
pub(super) fn compact(work: &mut ApplyContext<'_>, command: CompactDocument) -> Decided {
    let CompactDocument { org_id, app_id, document, through, saved, .. } = command;
    let saved = match saved {
        SavedForm::Inline(bytes) => bytes,
        SavedForm::Staged { id, parts } => {
            staging::take(work, (&org_id, &app_id, &document), &id, parts)?
        }
    };
    check_saved_form(&saved)?;
    let mut open = OpenDocument::open(work, &org_id, &app_id, &document)?;
    if !open.existed {
        return reject(Message::DocumentNotFound { document: echo(document.as_str()) });
    }
    if open.record.deleted {
        return reject(Message::DocumentDeleted { document: document.clone() });
    }
    let (base, last) = (open.record.base_sequence, open.record.document_sequence);
    if through <= base || through > last {
        return reject(Message::StaleCompaction { through, base, last });
    }
    open.compact(work, through, &saved)?;
    open.close(work)?;
    Ok(Outcome::Done)
}
