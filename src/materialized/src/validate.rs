//! Checks a change before it is applied, so that a rejected change leaves the document unchanged.

use std::collections::{HashMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::Change;
use automerge::legacy::{ElementId, Key, Op, OpId, OpType};

use crate::document::{Document, object_id};
use crate::entry::{Kind, Slot};
use crate::error::ApplyError;
use crate::object::Object;

/// Maximum counter of an operation. Automerge stores counters in 32 bits.
const COUNTER_MAX: u64 = u32::MAX as u64;

/// Maximum length of an actor ID. 16 bytes is typical, and every operation's ID holds a copy. A change with a
/// longer one is rejected, and a saved document is left to Automerge.
pub(crate) const ACTOR_BYTES_MAX: usize = 256;

/// Decodes a change and checks it against the document. Returns its operations with their IDs.
pub(crate) fn validate(
    document: &Document,
    change: &Change,
) -> Result<Vec<(OpId, Op)>, ApplyError> {
    if document.heads.binary_search_by_key(&change.hash(), |head| head.hash).is_ok()
        || document.roots.binary_search(&change.hash()).is_ok()
    {
        return Err(ApplyError::Invalid("it was already applied"));
    }
    if document.heads.is_empty() && !change.deps().is_empty() {
        return Err(ApplyError::Invalid("its dependencies are missing"));
    }
    let start = change.start_op().get();
    if start.saturating_add(change.len() as u64) > COUNTER_MAX {
        return Err(ApplyError::Invalid("an operation's counter is too large"));
    }
    if change.actors().any(|actor| actor.to_bytes().len() > ACTOR_BYTES_MAX) {
        return Err(ApplyError::Invalid("an actor ID is longer than 256 bytes"));
    }
    // Automerge panics if an operation refers to an actor that the change doesn't list.
    let decoded = catch_unwind(AssertUnwindSafe(|| change.decode()))
        .map_err(|_| ApplyError::Invalid("its operations can't be decoded"))?;
    let ids = (start..).map(|counter| OpId::new(counter, change.actor_id()));
    let operations: Vec<(OpId, Op)> = ids.zip(decoded.operations).collect();
    let mut validator = Validator { document, created: HashMap::new(), inserted: HashSet::new() };
    for (id, operation) in &operations {
        validator.check(id, operation).map_err(ApplyError::Invalid)?;
    }
    Ok(operations)
}

/// Returns the slot that an operation writes; `None` if it has no valid one.
pub(crate) fn slot(id: &OpId, operation: &Op) -> Option<Slot> {
    match (&operation.key, operation.insert) {
        (Key::Map(key), false) => Some(Slot::Key(key.to_string())),
        (Key::Seq(_), true) => Some(Slot::Element(id.clone())),
        (Key::Seq(ElementId::Id(element)), false) => Some(Slot::Element(element.clone())),
        (Key::Map(_), true) | (Key::Seq(ElementId::Head), false) => None,
    }
}

/// What the operations checked so far add to the document.
struct Validator<'d> {
    document: &'d Document,
    created: HashMap<OpId, Kind>,
    /// Pairs of an object and an element.
    inserted: HashSet<(OpId, OpId)>,
}

impl Validator<'_> {
    fn check(&mut self, id: &OpId, operation: &Op) -> Result<(), &'static str> {
        let Op { action, key, insert, .. } = operation;
        let slot = slot(id, operation).ok_or("an operation has an invalid key")?;
        match (action, insert) {
            (OpType::Delete | OpType::Increment(_), true) => {
                return Err("an insertion has no value");
            }
            (OpType::MarkBegin(_) | OpType::MarkEnd(_), false) => {
                return Err("a mark isn't inserted");
            }
            _ => {}
        }
        let object_id = object_id(&operation.obj);
        let element = key.to_opid();
        // The order of elements and the absence of cycles both depend on this.
        if element.iter().chain([&object_id]).any(|other| other.counter() >= id.counter()) {
            return Err("an operation refers to a later one");
        }
        let object = self.document.object(&object_id);
        let kind = object.map(Object::kind).or_else(|| self.created.get(&object_id).copied());
        // The object was dropped, so the operation will be skipped.
        let Some(kind) = kind else { return Ok(()) };
        if (kind == Kind::Map) != key.is_map_key() {
            return Err("an operation's key doesn't fit the type of its object");
        }
        let is_stored =
            |id| object.and_then(Object::sequence).is_some_and(|all| all.get(id).is_some());
        if let Some(element) = &element
            && !is_stored(element)
            && !self.inserted.contains(&(object_id.clone(), element.clone()))
        {
            return Err("an operation refers to an unknown element");
        }
        let values = object.map_or(&[][..], |object| object.values(&slot));
        if self.document.object(id).is_some()
            || is_stored(id)
            || values.binary_search_by(|entry| entry.id.cmp(id)).is_ok()
        {
            return Err("an operation's ID is already in use");
        }
        if let OpType::Make(kind) = action {
            self.created.insert(id.clone(), (*kind).into());
        }
        if *insert {
            self.inserted.insert((object_id, id.clone()));
        }
        Ok(())
    }
}
