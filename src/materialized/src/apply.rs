//! Applies a change's operations, and records what each slot held before.

use std::collections::BTreeMap;

use automerge::legacy::{ElementId, Key, Op, OpId, OpType};
use automerge::{Change, ChangeHash};

use crate::document::{Document, Head, object_id};
use crate::edits::{Before, Edits};
use crate::entry::{Content, Entry, Slot};
use crate::error::ApplyError;
use crate::object::Object;
use crate::patches;
use crate::paths::Visibility;
use crate::sequence::{Anchor, Boundary};
use crate::validate::{slot, validate};

impl Document {
    /// Applies a change. The change must be new, and its dependencies must have been applied.
    ///
    /// # Errors
    /// [`ApplyError::Invalid`], in which case the document is unchanged.
    pub fn apply(&mut self, change: &Change) -> Result<(), ApplyError> {
        let edits = self.begin(change)?;
        self.finish(edits);
        Ok(())
    }

    /// Like [`Document::apply`], and returns the change's patches as a JSON array, in the format of
    /// [`peat_gateway_mesh::patches::of_change`].
    ///
    /// # Errors
    /// As [`Document::apply`], or [`ApplyError::PatchesTooLarge`] if the patches exceed `bytes_max`.
    pub fn apply_with_patches(
        &mut self,
        change: &Change,
        bytes_max: usize,
    ) -> Result<String, ApplyError> {
        let edits = self.begin(change)?;
        let patches = patches::encode(self, &edits, bytes_max);
        self.finish(edits);
        patches
    }

    fn begin<'c>(&mut self, change: &'c Change) -> Result<Edits<'c>, ApplyError> {
        let operations = validate(self, change)?;
        let mut edits = Edits { change, objects: BTreeMap::new(), detached: Vec::new() };
        for (id, operation) in operations {
            self.apply_operation(id, operation, &mut edits);
        }
        let mut deps: Vec<ChangeHash> = change.deps().to_vec();
        deps.sort_unstable();
        self.heads.retain(|head| deps.binary_search(&head.hash).is_err());
        let head =
            Head { hash: change.hash(), actor: change.actor_id().clone(), seq: change.seq() };
        self.heads.insert(self.heads.partition_point(|other| other.hash < head.hash), head);
        if deps.is_empty() {
            self.roots
                .insert(self.roots.partition_point(|root| *root < change.hash()), change.hash());
        }
        self.changes = self.changes.saturating_add(1);
        Ok(edits)
    }

    /// Applies the limit on detached objects. This comes last, because the change's patches may need them.
    fn finish(&mut self, edits: Edits<'_>) {
        // A change can edit an object that is already detached, even if its writer has seen the deletion.
        let mut visibility = Visibility::new(self);
        let mut existing = edits.objects.keys().filter(|id| !edits.includes(id));
        if existing.any(|id| visibility.hidden(id).is_some()) {
            self.measure_detached();
        }
        self.detach(edits.detached);
    }

    fn apply_operation(&mut self, id: OpId, operation: Op, edits: &mut Edits<'_>) {
        let Some(slot) = slot(&id, &operation) else { return };
        let Op { action, obj, key, pred, insert } = operation;
        let mut content = None;
        let mut boundary = None;
        let mut increment = None;
        match action {
            OpType::Put(value) => content = Some(Content::Scalar(value)),
            OpType::Make(kind) => content = Some(Content::Object(kind.into())),
            OpType::Increment(by) => increment = Some(by),
            OpType::MarkBegin(mark) => {
                boundary = Some(Boundary::Begin { name: mark.name.to_string(), value: mark.value });
            }
            OpType::MarkEnd(_) => boundary = Some(Boundary::End),
            OpType::Delete => {}
        }
        let object_id = object_id(&obj);
        let edited = edits.objects.entry(object_id.clone()).or_default();
        edited.has_writes |= content.is_some();
        edited.has_marks |= boundary.is_some();
        let is_known = self.edit(&object_id, |object| {
            match &key {
                Key::Seq(ElementId::Head) => object.insert(id.clone(), Anchor::Start, boundary),
                Key::Seq(ElementId::Id(other)) if insert => {
                    object.insert(id.clone(), Anchor::After(other), boundary);
                }
                Key::Seq(_) | Key::Map(_) => {}
            }
            edited.slots.entry(slot.clone()).or_insert_with(|| before(object, &slot));
            let removed = pred.iter().filter_map(|id| object.supersede(&slot, id, increment));
            let objects = removed.filter(|entry| matches!(entry.content, Content::Object(_)));
            edits.detached.extend(objects.map(|entry| entry.id));
        });
        if let Some(content) = is_known.and(content) {
            self.add(&object_id, &slot, Entry { id, content });
        }
    }
}

fn before(object: &Object, slot: &Slot) -> Before {
    let Some(winner) = object.values(slot).last() else { return Before::default() };
    let width = match (object.sequence(), slot) {
        (Some(sequence), Slot::Element(id)) => sequence.get(id).map_or(0, |element| element.width),
        _ => 0,
    };
    Before { winner: Some(winner.id.clone()), count: winner.as_counter(), width }
}
