//! What the writers know about each organization: the source of truth for `/watch`.

use std::collections::BTreeMap;

use crate::check::registers::{Action, RegisterHistories};
use crate::history::{Operation, Outcome, Payload};

/// The registers and tenants, by their path in the API.
pub(super) type Objects = BTreeMap<String, Object>;

/// One organization's changes.
#[derive(Default)]
pub(super) struct Object {
    /// The changes that a client saw, by log index.
    pub(super) changes: BTreeMap<u64, KnownChange>,
    has_unknown_write: bool,
    has_unknown_deletion: bool,
}

#[derive(Clone, Copy)]
pub(super) struct KnownChange {
    is_deletion: bool,
    /// The index in the history of the response that shows the change.
    pub(super) event: u64,
}

pub(super) fn of(registers: &RegisterHistories, operations: &[Operation<'_>]) -> Objects {
    let mut objects = Objects::new();
    for (key, steps) in registers {
        let object = objects.entry(format!("/orgs/{key}")).or_default();
        for step in steps {
            let is_deletion = step.action == Action::Delete;
            // A read also reveals a write whose own outcome is unknown.
            let index = if let Action::Read(_) = step.action { step.revision } else { step.log };
            object.add(step.outcome, index, KnownChange { is_deletion, event: step.event });
        }
    }
    for operation in operations {
        let event = operation.last();
        if let Payload::Entity(seen) = &event.what
            && seen.entity.is_empty()
            && seen.step != "look"
        {
            let change = KnownChange { is_deletion: seen.step == "delete", event: event.index };
            let object = objects.entry(format!("/orgs/{}", seen.tenant)).or_default();
            object.add(operation.outcome(), seen.log, change);
        }
    }
    objects
}

impl Object {
    fn add(&mut self, outcome: Outcome, index: Option<u64>, change: KnownChange) {
        match (outcome, index) {
            (Outcome::Done, Some(index)) => {
                self.changes.entry(index).or_insert(change);
            }
            (Outcome::Unknown, _) if change.is_deletion => self.has_unknown_deletion = true,
            (Outcome::Unknown, _) => self.has_unknown_write = true,
            _ => {}
        }
    }

    /// Whether the object can have had this revision.
    pub(super) fn may_have_revision(&self, revision: u64) -> bool {
        self.changes.get(&revision).map_or(self.has_unknown_write, |change| !change.is_deletion)
    }

    /// Whether the object can have been deleted after the index `after`, and at or before `through`.
    pub(super) fn may_be_deleted(&self, after: u64, through: u64) -> bool {
        let mut earlier = self.changes.range(..=through);
        self.has_unknown_deletion
            || earlier.any(|(index, change)| change.is_deletion && *index > after)
    }
}
