//! A document's objects and heads.

use std::collections::{BTreeMap, VecDeque};

use automerge::legacy::{ObjectId, OpId};
use automerge::{ActorId, ChangeHash};

use crate::entry::{Content, Entry, Kind, Slot};
use crate::error::DecodeError;
use crate::object::Object;
use crate::sequence::{Anchor, Boundary};

/// Maximum memory for objects that were deleted or overwritten. They are kept so that a concurrent edit can be
/// reported. At the limit, the oldest are dropped, and an edit of those is reported without its path or value.
const DETACHED_BYTES_MAX: usize = 64 << 10;

/// A change that no other change of the document depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The change's hash.
    pub hash: ChangeHash,
    /// The change's actor. With `seq`, it identifies the change in a saved document, which has no hashes.
    pub actor: ActorId,
    /// The change's number among its actor's changes, starting at 1.
    pub seq: u64,
}

/// The current state of an Automerge document.
#[derive(Clone, Debug)]
pub struct Document {
    /// Every parent sorts before its children.
    objects: BTreeMap<OpId, Object>,
    /// Objects that were deleted or overwritten, oldest first, each with the memory of its subtree.
    detached: VecDeque<(OpId, usize)>,
    detached_bytes: usize,
    bytes: usize,
    /// Sorted by hash.
    pub(crate) heads: Vec<Head>,
    /// The first change of each history, sorted by hash. They identify the document after its history is trimmed.
    pub(crate) roots: Vec<ChangeHash>,
    pub(crate) changes: u64,
}

impl Default for Document {
    fn default() -> Self {
        let root = Object::new(Kind::Map, None);
        Self {
            bytes: root.bytes(),
            objects: BTreeMap::from([(root_id(), root)]),
            detached: VecDeque::new(),
            detached_bytes: 0,
            heads: Vec::new(),
            roots: Vec::new(),
            changes: 0,
        }
    }
}

impl Document {
    /// Returns the heads, sorted by hash.
    #[must_use]
    pub fn heads(&self) -> &[Head] {
        &self.heads
    }

    /// Returns the hashes of the changes without dependencies, sorted.
    #[must_use]
    pub fn roots(&self) -> &[ChangeHash] {
        &self.roots
    }

    /// Returns the number of changes that the state results from.
    #[must_use]
    pub fn change_count(&self) -> u64 {
        self.changes
    }

    /// Returns the estimated memory usage, in constant time.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.bytes + size_of_val(&self.heads[..]) + size_of_val(&self.roots[..])
    }

    /// Frees the objects that were deleted or overwritten, which only the patches of later changes need.
    pub fn drop_detached(&mut self) {
        for (id, _) in std::mem::take(&mut self.detached) {
            self.drop_subtree(&id);
        }
        self.detached_bytes = 0;
    }

    pub(crate) fn object(&self, id: &OpId) -> Option<&Object> {
        self.objects.get(id)
    }

    /// Returns all objects, each parent before its children.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (&OpId, &Object)> {
        self.objects.iter()
    }

    /// Returns the IDs of the objects that were deleted or overwritten, oldest first.
    pub(crate) fn detached(&self) -> impl ExactSizeIterator<Item = &OpId> {
        self.detached.iter().map(|(id, _)| id)
    }

    /// Edits an object and accounts for its memory; `None` if it is unknown.
    pub(crate) fn edit<T>(&mut self, id: &OpId, edit: impl FnOnce(&mut Object) -> T) -> Option<T> {
        let object = self.objects.get_mut(id)?;
        let before = object.bytes();
        let result = edit(object);
        self.bytes = self.bytes + object.bytes() - before;
        Some(result)
    }

    /// Adds an empty object. Its ID must be new.
    pub(crate) fn create(&mut self, id: OpId, kind: Kind, parent: Option<(OpId, Slot)>) {
        let object = Object::new(kind, parent);
        self.bytes += object.bytes();
        self.objects.insert(id, object);
    }

    /// Adds a value to a slot, and creates the object that it refers to.
    pub(crate) fn add(&mut self, object: &OpId, slot: &Slot, entry: Entry) {
        if let Content::Object(kind) = entry.content {
            self.create(entry.id.clone(), kind, Some((object.clone(), slot.clone())));
        }
        self.edit(object, |object| object.add(slot, entry));
    }

    /// Like [`Document::add`], for stored values, which must come in ascending order.
    pub(crate) fn restore_value(
        &mut self,
        object: &OpId,
        slot: &Slot,
        entry: Entry,
    ) -> Result<(), DecodeError> {
        let fits = self.object(object).is_some_and(|parent| {
            let has_slot = match (parent.sequence(), slot) {
                (Some(sequence), Slot::Element(id)) => sequence.get(id).is_some(),
                (sequence, slot) => sequence.is_none() && matches!(slot, Slot::Key(_)),
            };
            has_slot && parent.values(slot).last().is_none_or(|last| last.id < entry.id)
        });
        let is_taken =
            matches!(entry.content, Content::Object(_)) && self.object(&entry.id).is_some();
        if !fits || is_taken || entry.id.counter() <= object.counter() {
            return Err(DecodeError::Malformed("a value is repeated or doesn't fit its object"));
        }
        self.add(object, slot, entry);
        Ok(())
    }

    /// Appends a stored element to a sequence.
    pub(crate) fn restore_element(
        &mut self,
        object: &OpId,
        id: OpId,
        boundary: Option<Boundary>,
    ) -> Result<(), DecodeError> {
        if self.object(object).and_then(Object::sequence).is_none_or(|all| all.get(&id).is_some()) {
            return Err(DecodeError::Malformed("an element is repeated or isn't in a sequence"));
        }
        self.edit(object, |object| object.insert(id, Anchor::End, boundary));
        Ok(())
    }

    /// Records that no slot refers to these objects anymore, and drops those beyond the limit.
    pub(crate) fn detach(&mut self, objects: Vec<OpId>) {
        for id in objects {
            let bytes = self.subtree_bytes(&id);
            if bytes > DETACHED_BYTES_MAX {
                self.drop_subtree(&id);
                continue;
            }
            self.detached.push_back((id, bytes));
            self.detached_bytes += bytes;
            while self.detached_bytes > DETACHED_BYTES_MAX
                && let Some((oldest, bytes)) = self.detached.pop_front()
            {
                self.detached_bytes -= bytes;
                self.drop_subtree(&oldest);
            }
        }
    }

    /// Applies the limit to detached objects again, after they may have been edited.
    pub(crate) fn measure_detached(&mut self) {
        let objects = self.detached.drain(..).map(|(id, _)| id).collect();
        self.detached_bytes = 0;
        self.detach(objects);
    }

    fn drop_subtree(&mut self, id: &OpId) {
        let mut pending = vec![id.clone()];
        while let Some(id) = pending.pop() {
            if let Some(object) = self.objects.remove(&id) {
                self.bytes -= object.bytes();
                pending.extend(object.children().into_iter().cloned());
            }
        }
    }

    /// Returns the memory of an object and its descendants. Doesn't recurse, because devices choose the depth.
    fn subtree_bytes(&self, id: &OpId) -> usize {
        let mut pending = vec![id];
        let mut bytes = 0;
        while let Some(object) = pending.pop().and_then(|id| self.object(id)) {
            bytes += object.bytes();
            pending.extend(object.children());
        }
        bytes
    }
}

/// Returns the ID under which the root is stored. No operation has the counter 0.
pub(crate) fn root_id() -> OpId {
    OpId(0, ActorId::from(&[][..]))
}

pub(crate) fn object_id(object: &ObjectId) -> OpId {
    match object {
        ObjectId::Root => root_id(),
        ObjectId::Id(id) => id.clone(),
    }
}
