//! The slots that a change edited, and what each held before.

use std::collections::BTreeMap;

use automerge::Change;
use automerge::legacy::OpId;

use crate::entry::Slot;

/// What a change did to the document.
pub(crate) struct Edits<'c> {
    pub(crate) change: &'c Change,
    pub(crate) objects: BTreeMap<OpId, ObjectEdits>,
    /// The objects that the change deleted or overwrote.
    pub(crate) detached: Vec<OpId>,
}

impl Edits<'_> {
    /// Whether an operation belongs to the change.
    pub(crate) fn includes(&self, id: &OpId) -> bool {
        let offset = id.counter().checked_sub(self.change.start_op().get());
        offset.is_some_and(|offset| offset < self.change.len() as u64)
            && id.actor() == self.change.actor_id()
    }
}

/// What a change did to one object.
#[derive(Default)]
pub(crate) struct ObjectEdits {
    pub(crate) slots: BTreeMap<Slot, Before>,
    /// Whether the change wrote a value, as opposed to only deleting, incrementing or marking.
    pub(crate) has_writes: bool,
    pub(crate) has_marks: bool,
}

/// What a slot showed before a change.
#[derive(Default)]
pub(crate) struct Before {
    pub(crate) winner: Option<OpId>,
    /// The winner's value if it is a counter.
    pub(crate) count: Option<i64>,
    /// The width of a sequence's element.
    pub(crate) width: usize,
}
