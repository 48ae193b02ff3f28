//! Checks that an erased document, a revoked key and a replaced secret never return: not after a fault, a backfill or a
//! canceled move, and not in a restored backup.

use std::collections::BTreeMap;

use super::Finding;
use crate::history::{Event, Extension, Payload, SubjectSeen};

/// The operations without which a run proves too little.
const REQUIRED: [&str; 6] = ["erase", "revoke", "rotate", "backfill", "move", "back-up"];

/// Returns `None` for a run without this workload.
pub(super) fn check(events: &[Event]) -> Option<Finding> {
    let mut finding = Finding::new("lifecycle", "observations");
    let mut ended = BTreeMap::new();
    let mut counts = BTreeMap::<&str, u64>::new();
    for event in events {
        match &event.what {
            Payload::Extension(Extension::Done(done)) => {
                *counts.entry(&done.operation).or_default() += 1;
                ended.extend(done.ended.as_ref().map(|subject| (subject, event.index)));
            }
            Payload::Extension(Extension::Subject(SubjectSeen { subject, place, is_alive })) => {
                finding.checked += 1;
                match (ended.get(subject), is_alive) {
                    (Some(at), true) => finding.violation(
                        format!("{subject} has returned in {place}"),
                        &[*at, event.index],
                    ),
                    (None, false) => finding
                        .violation(format!("{subject} is missing from {place}"), &[event.index]),
                    _ => {}
                }
            }
            _ => {}
        }
    }
    for operation in REQUIRED.iter().filter(|operation| !counts.contains_key(*operation)) {
        finding.unknown(format!("no {operation} was acknowledged"));
    }
    finding.notes.extend(counts.iter().map(|(operation, count)| format!("{count} × {operation}")));
    (!counts.is_empty()).then(|| finding.unknown_if_empty())
}
