//! Encodes the values of a change that lost against concurrent changes.

use std::collections::BTreeSet;

use automerge::ScalarValue;
use automerge::legacy::OpId;
use peat_gateway_mesh::json::{WRAPPING_KEY, text_in};
use serde_json::json;

use crate::document::Document;
use crate::edits::{Edits, ObjectEdits};
use crate::entry::{Content, Slot};
use crate::error::ApplyError;
use crate::output::Output;
use crate::paths::{Visibility, path, step};

/// Writes a `conflict` patch for each value that the change wrote and that the document doesn't show.
pub(crate) fn encode(
    document: &Document,
    edits: &Edits<'_>,
    is_wrapped: bool,
    output: &mut Output,
) -> Result<(), ApplyError> {
    // A change that has seen everything else can't lose.
    if document.heads.len() < 2 {
        return Ok(());
    }
    let mut visibility = Visibility::new(document);
    let mut reported = BTreeSet::new();
    let mut has_unknown_path = false;
    for (id, edited) in &edits.objects {
        if !edited.has_writes || edits.includes(id) {
            continue;
        }
        match visibility.hidden(id) {
            None => encode_values(document, edits, id, edited, is_wrapped, output)?,
            Some(hidden) if !reported.insert(hidden) => {}
            // The whole object is reported, because paths into it don't exist for a consumer.
            Some(hidden) => match path(document, hidden) {
                Some(path) => {
                    let value = document.object_json(hidden, &|id| edits.includes(id));
                    output.push(&json!({"action": "conflict", "path": path, "value": value}))?;
                }
                None => has_unknown_path = true,
            },
        }
    }
    if has_unknown_path {
        // Redaction selects fields by path, so a value without its path could reveal a redacted field.
        output.push(&json!({"action": "conflict", "path": []}))?;
    }
    Ok(())
}

/// Writes the losing values in a visible object.
fn encode_values(
    document: &Document,
    edits: &Edits<'_>,
    id: &OpId,
    edited: &ObjectEdits,
    is_wrapped: bool,
    output: &mut Output,
) -> Result<(), ApplyError> {
    let Some(object) = document.object(id) else { return Ok(()) };
    let mut losers = Vec::new();
    for slot in edited.slots.keys() {
        let values = object.values(slot).iter().rev().skip(1).rev();
        losers.extend(values.filter(|entry| edits.includes(&entry.id)).map(|entry| (slot, entry)));
    }
    if let Some(sequence) = object.sequence() {
        losers.sort_by_cached_key(|(slot, _)| match slot {
            Slot::Element(id) => sequence.position(id),
            Slot::Key(_) => None,
        });
    }
    for (slot, entry) in losers {
        let mut path = path(document, id).unwrap_or_default();
        path.extend(step(object, slot));
        if is_wrapped
            && path == [WRAPPING_KEY]
            && let Content::Scalar(ScalarValue::Bytes(bytes)) = &entry.content
            && let Some(content) = text_in(bytes)
        {
            output.push_wrapped("conflict", &content)?;
        } else {
            let value = document.entry_json(entry);
            output.push(&json!({"action": "conflict", "path": path, "value": value}))?;
        }
    }
    Ok(())
}
