//! Checks that the required faults were installed and that clients were served while they were active.
//! Otherwise the run proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Requirements};
use crate::history::{Event, Kind, Operation, Outcome, Payload};

pub(super) fn check(
    events: &[Event],
    operations: &[Operation<'_>],
    demands: &Requirements,
) -> Finding {
    let mut finding = Finding::new("coverage", "faults installed");
    let mut installed: BTreeMap<&str, u64> = BTreeMap::new();
    let mut skipped: BTreeSet<(&str, &str)> = BTreeSet::new();
    let mut open: BTreeMap<usize, u64> = BTreeMap::new();
    let mut spans = Vec::new();
    for event in events {
        let Payload::Fault(fault) = &event.what else { continue };
        match (event.kind, fault.step.as_str()) {
            (Kind::Ok, "begin") => {
                finding.checked += 1;
                *installed.entry(&fault.class).or_default() += 1;
                open.insert(fault.number, event.time);
            }
            (Kind::Fail, "begin") => {
                skipped.insert((&fault.class, &fault.detail));
            }
            (Kind::Ok | Kind::Info, "end") => {
                spans.extend(open.remove(&fault.number).map(|began| (began, event.time)));
            }
            _ => {}
        }
    }
    for wanted in &demands.faults {
        if !installed.contains_key(wanted.as_str()) {
            let reason =
                skipped.iter().find(|(class, _)| class == wanted).map(|(_, reason)| *reason);
            let reason = reason.unwrap_or("it was never attempted");
            finding.unknown(format!("{wanted} was required but not installed: {reason}"));
        }
    }
    let served = operations.iter().any(|operation| {
        let is_change = matches!(
            operation.asked.what,
            Payload::Create(_) | Payload::Write(_) | Payload::Cas(_) | Payload::Delete(_)
        );
        is_change
            && operation.outcome() == Outcome::Done
            && spans.iter().any(|(began, ended)| (*began..*ended).contains(&operation.ended()))
    });
    if finding.checked > 0 && !served {
        finding.unknown("no change was acknowledged while a fault was active");
    }
    let counts: Vec<_> =
        installed.iter().map(|(class, count)| format!("{class} {count}")).collect();
    if !counts.is_empty() {
        finding.notes.push(format!("installed: {}", counts.join(", ")));
    }
    for (class, reason) in skipped {
        finding.notes.push(format!("skipped: {class}: {reason}"));
    }
    finding
}
