//! One map, list or text, and the values that are visible in it.

use std::collections::BTreeMap;

use automerge::legacy::OpId;

use crate::entry::{Content, ENTRY_BYTES, Entry, Kind, Slot, payload};
use crate::sequence::{Anchor, Boundary, Sequence};

/// Approximate memory of an empty object, including the first node of its tree.
const OBJECT_BYTES: usize = 768;
/// Approximate memory of a sequence's element and its index entries, without its values.
const ELEMENT_BYTES: usize = 176;

/// An object's slots. Each slot's values are sorted by ID, so the winner of a conflict is last.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// Has no empty slots.
    Map(BTreeMap<String, Vec<Entry>>),
    Sequence(Box<Sequence>),
}

/// A map, list or text.
#[derive(Clone, Debug)]
pub(crate) struct Object {
    /// Where the object was created. The parent has a lower counter, so there are no cycles.
    pub(crate) parent: Option<(OpId, Slot)>,
    body: Body,
    bytes: usize,
}

impl Object {
    pub(crate) fn new(kind: Kind, parent: Option<(OpId, Slot)>) -> Self {
        let body = match kind {
            Kind::Map => Body::Map(BTreeMap::new()),
            Kind::List | Kind::Text => Body::Sequence(Box::new(Sequence::new(kind == Kind::Text))),
        };
        Self { parent, body, bytes: OBJECT_BYTES }
    }

    pub(crate) fn body(&self) -> &Body {
        &self.body
    }

    pub(crate) fn sequence(&self) -> Option<&Sequence> {
        match &self.body {
            Body::Map(_) => None,
            Body::Sequence(sequence) => Some(sequence),
        }
    }

    pub(crate) fn kind(&self) -> Kind {
        self.sequence().map_or(Kind::Map, |all| if all.is_text() { Kind::Text } else { Kind::List })
    }

    /// Returns the approximate memory usage, without that of child objects.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns a slot's values, the winner last.
    pub(crate) fn values(&self, slot: &Slot) -> &[Entry] {
        match (&self.body, slot) {
            (Body::Map(map), Slot::Key(key)) => map.get(key).map_or(&[], Vec::as_slice),
            (Body::Sequence(sequence), Slot::Element(id)) => sequence.values(id),
            _ => &[],
        }
    }

    /// Returns the IDs of the child objects, including those that lose a conflict.
    pub(crate) fn children(&self) -> Vec<&OpId> {
        fn child(entry: &Entry) -> Option<&OpId> {
            matches!(entry.content, Content::Object(_)).then_some(&entry.id)
        }
        match &self.body {
            Body::Map(map) => map.values().flatten().filter_map(child).collect(),
            Body::Sequence(all) => {
                all.iter().flat_map(|one| &one.values).filter_map(child).collect()
            }
        }
    }

    /// Adds a value to a slot.
    pub(crate) fn add(&mut self, slot: &Slot, entry: Entry) {
        self.bytes += entry.bytes(slot);
        self.update(slot, |values| {
            // Nearly every slot has one value, but a vector would reserve four.
            values.reserve_exact(usize::from(values.is_empty()));
            values.insert(values.partition_point(|other| other.id < entry.id), entry);
        });
    }

    /// Applies an operation to a value that it names as its predecessor, and returns the value if that removes
    /// it. An increment keeps a counter, and overwrites any other value.
    pub(crate) fn supersede(
        &mut self,
        slot: &Slot,
        id: &OpId,
        increment: Option<i64>,
    ) -> Option<Entry> {
        let removed = self.update(slot, |values| {
            let at = values.binary_search_by(|entry| entry.id.cmp(id)).ok()?;
            let is_kept = increment.is_some_and(|by| values[at].increment(by));
            (!is_kept).then(|| values.remove(at))
        })??;
        self.bytes -= removed.bytes(slot);
        Some(removed)
    }

    /// Adds an empty element to a sequence. Does nothing if this is a map.
    pub(crate) fn insert(&mut self, id: OpId, anchor: Anchor<'_>, boundary: Option<Boundary>) {
        let Body::Sequence(sequence) = &mut self.body else { return };
        self.bytes += ELEMENT_BYTES;
        if let Some(Boundary::Begin { name, value }) = &boundary {
            self.bytes += ENTRY_BYTES + name.len() + payload(value);
        }
        sequence.boundaries.extend(boundary.map(|boundary| (id.clone(), boundary)));
        sequence.insert(id, anchor);
    }

    fn update<T>(&mut self, slot: &Slot, edit: impl FnOnce(&mut Vec<Entry>) -> T) -> Option<T> {
        match (&mut self.body, slot) {
            (Body::Map(map), Slot::Key(key)) => {
                let values = match map.get_mut(key) {
                    Some(values) => values,
                    None => map.entry(key.clone()).or_default(),
                };
                let result = edit(values);
                if values.is_empty() {
                    map.remove(key);
                }
                Some(result)
            }
            (Body::Sequence(sequence), Slot::Element(id)) => sequence.update(id, edit),
            _ => None,
        }
    }
}
