//! Locates objects in the document's JSON.

use std::collections::HashMap;

use automerge::legacy::OpId;
use serde_json::Value;

use crate::document::{Document, root_id};
use crate::entry::Slot;
use crate::object::Object;
use crate::sequence::Sequence;

/// Returns the path to where an object is or was; `None` if it or one of its ancestors was dropped.
pub(crate) fn path<'d>(document: &'d Document, mut id: &'d OpId) -> Option<Vec<Value>> {
    let mut path = Vec::new();
    while let Some((parent, slot)) = &document.object(id)?.parent {
        path.push(step(document.object(parent)?, slot)?);
        id = parent;
    }
    path.reverse();
    (*id == root_id()).then_some(path)
}

/// Whether an object is in a text, where the JSON shows one character for it. Block markers are such objects.
pub(crate) fn is_in_text(document: &Document, id: &OpId) -> bool {
    let parent = |object: &&Object| document.object(&object.parent.as_ref()?.0);
    let mut ancestors = std::iter::successors(document.object(id), parent).skip(1);
    ancestors.any(|object| object.sequence().is_some_and(Sequence::is_text))
}

/// Returns a slot's key or index.
pub(crate) fn step(object: &Object, slot: &Slot) -> Option<Value> {
    match slot {
        Slot::Key(key) => Some(key.as_str().into()),
        Slot::Element(id) => Some(object.sequence()?.position(id)?.index.into()),
    }
}

/// Determines which objects the JSON shows. Caches the results, so that a change to many deeply nested objects
/// visits each ancestor once.
pub(crate) struct Visibility<'d> {
    document: &'d Document,
    known: HashMap<&'d OpId, Option<&'d OpId>>,
}

impl<'d> Visibility<'d> {
    pub(crate) fn new(document: &'d Document) -> Self {
        Self { document, known: HashMap::new() }
    }

    /// Returns the last object on the path to `id` that was deleted, was overwritten or loses a conflict.
    /// Returns `None` if the object is visible.
    pub(crate) fn hidden(&mut self, mut id: &'d OpId) -> Option<&'d OpId> {
        let mut chain = Vec::new();
        let mut hidden = loop {
            if id.counter() == 0 {
                break None;
            }
            if let Some(known) = self.known.get(id) {
                break *known;
            }
            let parent = self.document.object(id).and_then(|object| object.parent.as_ref());
            let found = parent.and_then(|(id, slot)| Some((id, self.document.object(id)?, slot)));
            let Some((parent, object, slot)) = found else { break Some(id) };
            chain.push((id, object.values(slot).last().is_some_and(|winner| winner.id == *id)));
            id = parent;
        };
        for (id, is_winner) in chain.into_iter().rev() {
            if !is_winner {
                hidden = Some(id);
            }
            self.known.insert(id, hidden);
        }
        hidden
    }
}
