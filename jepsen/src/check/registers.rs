//! The register model: a register either holds a value or doesn't exist.

use std::collections::BTreeMap;

use crate::history::{Change, Operation, Outcome, Payload};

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
    /// A read that returned this value; `None` if the register didn't exist.
    Read(Option<String>),
}

/// An operation on one register.
#[derive(Clone, Debug)]
pub struct Step {
    /// Index of the operation's completion event, or of its invocation if it never completed.
    pub event: u64,
    /// When the client sent the operation.
    pub began: u64,
    /// When the response arrived; `u64::MAX` if the outcome is unknown.
    pub ended: u64,
    /// Whether the operation succeeded, was rejected, or has an unknown outcome.
    pub outcome: Outcome,
    /// What the operation wrote or saw.
    pub action: Action,
    /// The log index reported in the response.
    pub log: Option<u64>,
    /// For reads, the revision returned; for `cas`, the expected revision.
    pub revision: Option<u64>,
    /// Whether the operation is a stale read.
    pub stale: bool,
}

/// All registers with their steps, in the order in which they were sent.
pub type RegisterHistories = BTreeMap<String, Vec<Step>>;

/// Groups operations by register. Failed reads carry no information and are omitted.
pub(super) fn of(operations: &[Operation<'_>]) -> RegisterHistories {
    let mut registers = RegisterHistories::new();
    for operation in operations {
        let outcome = operation.outcome();
        let (key, action, log, revision, stale) = match &operation.last().what {
            Payload::Create(change) => changed(change, Action::Create(value(change))),
            Payload::Write(change) => changed(change, Action::Write(value(change))),
            Payload::Cas(change) => {
                let expected = change.expected.clone().unwrap_or_default();
                changed(change, Action::Cas(expected, value(change)))
            }
            Payload::Delete(change) => changed(change, Action::Delete),
            Payload::Read(seen) | Payload::StaleRead(seen) if outcome == Outcome::Done => {
                let stale = matches!(operation.last().what, Payload::StaleRead(_));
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
    pub(super) fn describe(&self) -> String {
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
