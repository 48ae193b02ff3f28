//! Checks registers against the order of the log. This is fast, and also detects incorrect indexes.
//!
//! Every response reports the log index that it reflects, and a read also reports the index of the
//! register's last change. Every observed change therefore has a position in the log, and a history of a
//! million operations can be checked in the time it takes to sort it. The invariants are:
//!
//! - an operation that started after another completed doesn't have a lower index, across all registers;
//! - a read returns the latest change at or below its index;
//! - a value that is read comes from a write that had already started and was not rejected;
//! - a creation finds no value, a write finds a value, and a compare-and-set finds the expected
//!   revision.

use std::collections::{BTreeMap, BTreeSet};

use super::registers::{Action, RegisterHistories, Step};
use super::{Finding, Verdict};
use crate::history::Outcome;

/// The finding, and the registers that failed the check.
pub(super) struct Versions {
    pub(super) finding: Finding,
    /// Registers whose history is inconsistent with the log indexes.
    pub(super) wrong: BTreeSet<String>,
}

pub(super) fn check(registers: &RegisterHistories) -> Versions {
    let mut finding = Finding::new("versions", "operations");
    finding.checked = registers.values().map(|steps| steps.len() as u64).sum();
    time(registers, &mut finding);
    let mut wrong = BTreeSet::new();
    for (key, steps) in registers {
        let before = finding.problems_total;
        register(key, steps, &mut finding);
        if finding.problems_total > before {
            wrong.insert(key.clone());
        }
    }
    Versions { finding: finding.unknown_if_empty(), wrong }
}

/// Checks that no operation has a lower index than one that ended before it began.
fn time(registers: &RegisterHistories, finding: &mut Finding) {
    let placed = |step: &&Step| step.log.is_some() && !step.stale && !is_absence(step);
    let mut by_begin: Vec<_> = registers.values().flatten().filter(placed).collect();
    let mut by_end = by_begin.clone();
    by_begin.sort_by_key(|step| step.began);
    by_end.sort_by_key(|step| step.ended);
    let mut ended = by_end.into_iter().peekable();
    let mut newest: Option<&Step> = None;
    for step in by_begin {
        while let Some(before) = ended.next_if(|before| before.ended < step.began) {
            if newest.is_none_or(|newest| newest.log < before.log) {
                newest = Some(before);
            }
        }
        let Some(newest) = newest else { continue };
        let back = match step.action {
            Action::Read(_) => step.log < newest.log,
            _ => step.log <= newest.log,
        };
        if back {
            let message = format!(
                "index went backward: {} was followed by {}",
                newest.describe(),
                step.describe()
            );
            finding.violation(message, &[newest.event, step.event]);
        }
    }
}

/// Whether a response reports a missing register. The index of such a response is only approximate.
fn is_absence(step: &Step) -> bool {
    matches!(step.action, Action::Read(None))
}

/// A change that a client observed.
struct ObservedChange<'s> {
    /// The value written; `None` for a deletion.
    value: Option<&'s str>,
    event: u64,
}

fn register(key: &str, steps: &[Step], finding: &mut Finding) {
    let writers: BTreeMap<&str, &Step> =
        steps.iter().filter_map(|step| Some((step.written()?, step))).collect();
    let mut changes: BTreeMap<u64, ObservedChange<'_>> = BTreeMap::new();
    let mut note = |at: u64, value, event, finding: &mut Finding| {
        let known = changes.entry(at).or_insert(ObservedChange { value, event });
        if known.value != value {
            let one = display(known.value);
            let other = display(value);
            let message = format!("{key}: {one} and {other} both at index {at}");
            finding.violation(message, &[known.event, event]);
        }
    };
    for step in steps {
        match (&step.action, step.outcome) {
            (Action::Read(Some(value)), _) => {
                let Some(revision) = step.revision else { continue };
                note(revision, Some(value.as_str()), step.event, finding);
                origin(key, value, step, writers.get(value.as_str()).copied(), finding);
            }
            (Action::Read(None), _) => {}
            (_, Outcome::Done) => {
                let Some(log) = step.log else { continue };
                note(log, step.written(), step.event, finding);
            }
            _ => {}
        }
    }
    let mut indexes: BTreeMap<&str, u64> = BTreeMap::new();
    for (at, known) in &changes {
        if let Some(value) = known.value
            && let Some(before) = indexes.insert(value, *at)
        {
            let message =
                format!("{key}: {value} was written once, but appears at {before} and at {at}");
            finding.violation(message, &[known.event]);
        }
    }
    for step in steps {
        preconditions(key, step, &changes, steps, finding);
    }
}

fn display(value: Option<&str>) -> &str {
    value.unwrap_or("nothing")
}

/// Checks that a value that was read comes from a write that had started and was not rejected.
fn origin(key: &str, value: &str, read: &Step, writer: Option<&Step>, finding: &mut Finding) {
    let Some(writer) = writer else {
        finding.violation(format!("{key}: {value} was read but never written"), &[read.event]);
        return;
    };
    if writer.outcome == Outcome::Refused {
        let message =
            format!("{key}: the {} was rejected, but its value was read", writer.describe());
        finding.violation(message, &[writer.event, read.event]);
    } else if writer.began > read.ended {
        let message = format!("{key}: {value} was read before it was written");
        finding.violation(message, &[writer.event, read.event]);
    }
}

/// Checks that an operation is consistent with the register's content at the operation's index.
fn preconditions(
    key: &str,
    step: &Step,
    changes: &BTreeMap<u64, ObservedChange<'_>>,
    steps: &[Step],
    finding: &mut Finding,
) {
    let Some(log) = step.log.filter(|_| step.outcome == Outcome::Done) else { return };
    if let Action::Read(Some(value)) = &step.action {
        let Some((at, newest)) = changes.range(..=log).next_back() else { return };
        if Some(*at) != step.revision {
            let message = format!(
                "{key}: read of {value} at index {log}, but the register has held {} since index {at}",
                display(newest.value)
            );
            finding.violation(message, &[newest.event, step.event]);
        }
        return;
    }
    if is_absence(step) {
        return;
    }
    let before = changes.range(..log).next_back();
    // A change with an unknown outcome that was never read may have happened in between.
    let hidden = |fits: fn(&Action) -> bool| {
        steps.iter().any(|other| {
            other.outcome == Outcome::Unknown && other.began < step.ended && fits(&other.action)
        })
    };
    let held = before.and_then(|(_, known)| known.value);
    let fault = match &step.action {
        Action::Create(_) if held.is_some() && !hidden(|a| matches!(a, Action::Delete)) => {
            Some(format!("the register already held {}", display(held)))
        }
        Action::Write(_) | Action::Delete
            if held.is_none() && !hidden(|a| matches!(a, Action::Create(_))) =>
        {
            Some("the register did not exist".to_owned())
        }
        Action::Cas(..) if before.map(|(at, _)| *at) != step.revision => Some(format!(
            "it expected revision {}, and the register has held {} since index {}",
            step.revision.unwrap_or_default(),
            display(held),
            before.map_or(0, |(at, _)| *at)
        )),
        _ => None,
    };
    if let Some(fault) = fault {
        let mut events = vec![step.event];
        events.extend(before.map(|(_, known)| known.event));
        finding.violation(format!("{key}: {} succeeded, but {fault}", step.describe()), &events);
    }
}

impl Versions {
    /// Whether the log indexes explain this register's history.
    pub(super) fn explains(&self, key: &str) -> bool {
        self.finding.verdict != Verdict::False || !self.wrong.contains(key)
    }
}
