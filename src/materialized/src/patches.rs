//! Encodes what a change did as JSON patches, by comparing each edited slot with what it showed before.
//!
//! As in Automerge, objects are ordered by ID, and slots by key or position. Every index is therefore the final
//! one: all patches to a parent, and to the earlier part of a sequence, have already been written.

use std::collections::BTreeMap;

use automerge::legacy::OpId;
use serde_json::{Value, json};

use crate::conflicts;
use crate::document::Document;
use crate::edits::{Before, Edits, ObjectEdits};
use crate::entry::{Content, Entry, Kind, Slot};
use crate::error::ApplyError;
use crate::json::scalar;
use crate::marks::{self, Span};
use crate::object::{Body, Object};
use crate::output::Output;
use crate::paths::{Visibility, is_in_text, path};
use crate::sequence::{Element, Sequence};

/// Returns the patches of the change that was just applied.
pub(crate) fn encode(
    document: &Document,
    edits: &Edits<'_>,
    bytes_max: usize,
) -> Result<String, ApplyError> {
    let mut output = Output::new(bytes_max);
    let wrapped = document.wrapped_text();
    match &wrapped {
        Some(content) => output.push_wrapped("put", content)?,
        None => encode_objects(document, edits, &mut output)?,
    }
    conflicts::encode(document, edits, wrapped.is_some(), &mut output)?;
    Ok(output.finish())
}

fn encode_objects(
    document: &Document,
    edits: &Edits<'_>,
    output: &mut Output,
) -> Result<(), ApplyError> {
    let mut visibility = Visibility::new(document);
    // `None` stands for an object that has become visible, whose whole content is written.
    let mut pending: BTreeMap<&OpId, Option<&ObjectEdits>> =
        edits.objects.iter().map(|(id, edited)| (id, Some(edited))).collect();
    while let Some((id, edited)) = pending.pop_first() {
        let Some(object) = document.object(id) else { continue };
        if visibility.hidden(id).is_some() {
            continue;
        }
        let mut diff = Diff::default();
        match edited {
            Some(edited) => diff.of_edits(object, edited, edits),
            None => diff.of_content(object),
        }
        let exposed = diff.shown.into_iter().filter(|id| edited.is_none() || !edits.includes(id));
        pending.extend(exposed.map(|id| (id, None)));
        if !diff.patches.is_empty() && !is_in_text(document, id) {
            let path = path(document, id).unwrap_or_default();
            diff.patches.into_iter().try_for_each(|patch| output.push(&patch.into_json(&path)))?;
        }
    }
    Ok(())
}

/// A patch without the path to its object.
enum Patch<'d> {
    Put(Value, Value),
    Increment(Value, i64),
    DeleteKey(&'d str),
    Delete { index: usize, length: usize },
    Insert { index: usize, values: Vec<Value> },
    Splice { index: usize, end: usize, text: String },
    Mark(Vec<Span<'d>>),
}

impl Patch<'_> {
    fn into_json(self, object: &[Value]) -> Value {
        let at = |step: Value| object.iter().cloned().chain([step]).collect::<Value>();
        match self {
            Self::Put(step, value) => json!({"action": "put", "path": at(step), "value": value}),
            Self::Increment(step, by) => {
                json!({"action": "increment", "path": at(step), "value": by})
            }
            Self::DeleteKey(key) => json!({"action": "delete", "path": at(key.into())}),
            Self::Delete { index, length } => {
                json!({"action": "delete", "path": at(index.into()), "length": length})
            }
            Self::Insert { index, values } => {
                json!({"action": "insert", "path": at(index.into()), "values": values})
            }
            Self::Splice { index, text, .. } => {
                json!({"action": "splice_text", "path": at(index.into()), "value": text})
            }
            Self::Mark(spans) => {
                let marks: Value = spans.into_iter().map(mark_json).collect();
                json!({"action": "mark", "path": object, "marks": marks})
            }
        }
    }
}

fn mark_json(Span { name, value, start, end }: Span<'_>) -> Value {
    json!({"name": name, "start": start, "end": end, "value": scalar(value)})
}

/// The patches of one object.
#[derive(Default)]
struct Diff<'d> {
    patches: Vec<Patch<'d>>,
    /// The child objects that the patches add, as empty objects.
    shown: Vec<&'d OpId>,
}

impl<'d> Diff<'d> {
    fn of_content(&mut self, object: &'d Object) {
        match object.body() {
            Body::Map(map) => {
                for (key, values) in map {
                    self.key(key, &Before::default(), values.last());
                }
            }
            Body::Sequence(sequence) => {
                let mut index = 0;
                for element in sequence.visible() {
                    self.element(sequence, index, &Before::default(), element);
                    index += element.width;
                }
            }
        }
    }

    fn of_edits(&mut self, object: &'d Object, edited: &'d ObjectEdits, edits: &Edits<'_>) {
        let mut elements = Vec::new();
        for (slot, before) in &edited.slots {
            match (slot, object.sequence()) {
                (Slot::Key(key), _) => self.key(key, before, object.values(slot).last()),
                (Slot::Element(id), Some(all)) => {
                    elements.extend(all.position(id).zip(all.get(id)).map(|found| (found, before)));
                }
                (Slot::Element(_), None) => {}
            }
        }
        let Some(sequence) = object.sequence() else { return };
        elements.sort_unstable_by_key(|((position, _), _)| *position);
        for ((position, element), before) in elements {
            self.element(sequence, position.index, before, element);
        }
        if edited.has_marks && sequence.is_text() {
            let spans = marks::changed(sequence, |id| edits.includes(id));
            self.patches.extend((!spans.is_empty()).then_some(Patch::Mark(spans)));
        }
    }

    fn key(&mut self, key: &'d str, before: &Before, winner: Option<&'d Entry>) {
        match winner {
            Some(winner) => self.overwrite(key.into(), before, winner),
            None if before.winner.is_some() => self.patches.push(Patch::DeleteKey(key)),
            None => {}
        }
    }

    fn element(
        &mut self,
        sequence: &Sequence,
        index: usize,
        before: &Before,
        element: &'d Element,
    ) {
        let winner = element.values.last();
        match (&before.winner, winner) {
            (Some(_), Some(winner)) if !sequence.is_text() => {
                return self.overwrite(index.into(), before, winner);
            }
            (Some(previous), Some(winner)) if *previous == winner.id => return,
            _ => self.delete(index, before.width),
        }
        let Some(winner) = winner.filter(|_| element.width > 0) else { return };
        if sequence.is_text() {
            return self.splice(index, winner.as_text(), element.width);
        }
        let value = self.show(winner);
        match self.patches.last_mut() {
            Some(Patch::Insert { index: start, values }) if *start + values.len() == index => {
                values.push(value);
            }
            _ => self.patches.push(Patch::Insert { index, values: vec![value] }),
        }
    }

    fn overwrite(&mut self, step: Value, before: &Before, winner: &'d Entry) {
        if before.winner.as_ref() != Some(&winner.id) {
            let value = self.show(winner);
            self.patches.push(Patch::Put(step, value));
        } else if let Some((old, new)) = before.count.zip(winner.as_counter())
            && old != new
        {
            self.patches.push(match new.checked_sub(old) {
                Some(by) => Patch::Increment(step, by),
                None => Patch::Put(step, new.into()),
            });
        }
    }

    fn delete(&mut self, index: usize, width: usize) {
        match self.patches.last_mut() {
            _ if width == 0 => {}
            Some(Patch::Delete { index: start, length }) if *start == index => *length += width,
            _ => self.patches.push(Patch::Delete { index, length: width }),
        }
    }

    fn splice(&mut self, index: usize, added: &str, width: usize) {
        match self.patches.last_mut() {
            Some(Patch::Splice { end, text, .. }) if *end == index => {
                text.push_str(added);
                *end += width;
            }
            _ => self.patches.push(Patch::Splice { index, end: index + width, text: added.into() }),
        }
    }

    /// Returns a value as it appears in a patch.
    fn show(&mut self, entry: &'d Entry) -> Value {
        let kind = match &entry.content {
            Content::Scalar(value) => return scalar(value),
            Content::Object(kind) => kind,
        };
        self.shown.push(&entry.id);
        match kind {
            Kind::Map => json!({}),
            Kind::List => json!([]),
            Kind::Text => json!(""),
        }
    }
}
