//! Registers as the model has them: a value, or nothing.

use std::collections::BTreeMap;

use crate::history::{Change, Operation, Outcome, What};

/// What an operation did to a register, or saw in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates the register with this value.
    Create(String),
    /// Overwrites the existing register with this value.
    Write(String),
    /// Writes the second value if the register holds the first.
    Cas(String, String),
    /// Deletes the existing register.
    Delete,
    /// A read that saw this value; `None` where the register didn't exist.
    Read(Option<String>),
}

/// An operation on one register.
#[derive(Clone, Debug)]
pub struct Step {
    /// Index of the event that tells the most about the operation.
    pub event: u64,
    /// When the client sent the operation.
    pub began: u64,
    /// When the answer came; `u64::MAX` where the outcome is unknown.
    pub ended: u64,
    /// Whether the operation was done, was refused, or has an unknown outcome.
    pub outcome: Outcome,
    /// What the operation wrote or saw.
    pub action: Action,
    /// The log index that its answer named.
    pub log: Option<u64>,
    /// For reads the revision that was seen, for `cas` the expected revision.
    pub revision: Option<u64>,
    /// Whether the operation is a read that may see an old value.
    pub stale: bool,
}

/// All registers with their steps, in the order in which they were sent.
pub type Registered = BTreeMap<String, Vec<Step>>;

/// Sorts operations by register. Reads that failed tell nothing and are left out.
pub(super) fn of(operations: &[Operation<'_>]) -> Registered {
    let mut registers = Registered::new();
    for operation in operations {
        let outcome = operation.outcome();
        let (key, action, log, revision, stale) = match &operation.last().what {
            What::Create(change) => changed(change, Action::Create(value(change))),
            What::Write(change) => changed(change, Action::Write(value(change))),
            What::Cas(change) => {
                let expected = change.expected.clone().unwrap_or_default();
                changed(change, Action::Cas(expected, value(change)))
            }
            What::Delete(change) => changed(change, Action::Delete),
            What::Read(seen) | What::StaleRead(seen) if outcome == Outcome::Done => {
                let stale = matches!(operation.last().what, What::StaleRead(_));
                (&seen.key, Action::Read(seen.value.clone()), seen.log, seen.revision, stale)
            }
            _ => continue,
        };
        registers.entry(key.clone()).or_default().push(Step {
            event: operation.last().index,
            began: operation.began(),
            ended: operation.ended(),
            outcome,
            action,
            log,
            revision,
            stale,
        });
    }
    registers
}

type Parts<'c> = (&'c String, Action, Option<u64>, Option<u64>, bool);

fn changed(change: &Change, action: Action) -> Parts<'_> {
    (&change.key, action, change.log, change.expected_revision, false)
}

fn value(change: &Change) -> String {
    change.value.clone().unwrap_or_default()
}

impl Step {
    /// Returns the value that the operation wrote; `None` for reads and deletions.
    pub(super) fn written(&self) -> Option<&str> {
        match &self.action {
            Action::Create(value) | Action::Write(value) | Action::Cas(_, value) => Some(value),
            Action::Delete | Action::Read(_) => None,
        }
    }

    /// Describes the operation for a report.
    pub(super) fn words(&self) -> String {
        let what = match &self.action {
            Action::Create(value) => format!("create with {value}"),
            Action::Write(value) => format!("write of {value}"),
            Action::Cas(from, to) => format!("change from {from} to {to}"),
            Action::Delete => "deletion".to_owned(),
            Action::Read(Some(value)) => format!("read of {value}"),
            Action::Read(None) => "read of nothing".to_owned(),
        };
        match self.log {
            Some(log) => format!("{what} at index {log}"),
            None => what,
        }
    }
}
