//! Checks delivery from mesh nodes to every sink: no loss, no reordering, and byte-identical duplicates.
//!
//! The source of truth is what the mesh nodes saved themselves: every change of every full-history
//! document, in order. The gateway is not queried.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Finding;
use crate::history::{Delivery, Event, Payload, Written, phase};

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("delivery", "deliveries");
    let mut sinks: BTreeMap<&str, Vec<(&Delivery, u64)>> = BTreeMap::new();
    let mut truth: Vec<&Written> = Vec::new();
    let mut drained = false;
    for event in events {
        match &event.what {
            Payload::Delivery(delivery) => {
                finding.checked += 1;
                sinks.entry(&delivery.sink).or_default().push((delivery, event.index));
            }
            Payload::Written(written) => truth.push(written),
            Payload::Phase(name) if name == phase::DRAINED => drained = true,
            _ => {}
        }
    }
    let mut bodies: HashMap<&str, (&str, u64)> = HashMap::new();
    let mut repeated = 0;
    for (sink, deliveries) in &sinks {
        repeated += order(sink, deliveries, &mut bodies, &mut finding);
        if truth.is_empty() {
            continue;
        }
        complete(sink, deliveries, &truth, drained, &mut finding);
    }
    if truth.is_empty() {
        finding.unknown("the history has no record of what the mesh nodes wrote");
    } else if !drained && !sinks.is_empty() {
        finding.unknown("the run ended before the sinks were drained");
    }
    let changes: usize = truth.iter().map(|written| written.changes.len()).sum();
    finding.notes.push(format!(
        "{changes} changes written to {} documents, {} sinks, {repeated} duplicate deliveries",
        truth.len(),
        sinks.len()
    ));
    finding.unknown_if_empty()
}

/// Checks that a document's first deliveries are in sequence without gaps, and that duplicates are
/// byte-identical. Returns the number of duplicates.
fn order<'h>(
    sink: &str,
    deliveries: &[(&'h Delivery, u64)],
    bodies: &mut HashMap<&'h str, (&'h str, u64)>,
    finding: &mut Finding,
) -> usize {
    let mut seen: HashSet<&str> = HashSet::new();
    let mut newest: HashMap<&str, (u64, u64)> = HashMap::new();
    let mut repeated = 0;
    for (delivery, event) in deliveries {
        let (body, first) = *bodies.entry(&delivery.event).or_insert((&delivery.body, *event));
        if body != delivery.body {
            let message =
                format!("{sink}: event {} was redelivered with different bytes", delivery.event);
            finding.violation(message, &[first, *event]);
        }
        if !seen.insert(&delivery.event) {
            repeated += 1;
            continue;
        }
        let (newest, before) = newest.entry(&delivery.document).or_insert((0, *event));
        if delivery.document_sequence != *newest + 1 {
            let message = format!(
                "{sink}: {} received sequence number {} directly after {newest}",
                delivery.document, delivery.document_sequence
            );
            finding.violation(message, &[*before, *event]);
        }
        (*newest, *before) = (delivery.document_sequence, *event);
    }
    repeated
}

/// Checks that a sink received exactly the changes that were written, in the order they were written.
fn complete(
    sink: &str,
    deliveries: &[(&Delivery, u64)],
    truth: &[&Written],
    drained: bool,
    finding: &mut Finding,
) {
    let mut arrived: BTreeMap<&str, Vec<(&str, u64)>> = BTreeMap::new();
    let mut seen: HashSet<&str> = HashSet::new();
    for (delivery, event) in deliveries {
        if delivery.kind != "change" || !seen.insert(&delivery.event) {
            continue;
        }
        arrived.entry(&delivery.document).or_default().push((&delivery.change, *event));
    }
    for written in truth {
        let arrived = arrived.remove(written.document.as_str()).unwrap_or_default();
        let wanted = written.changes.iter();
        let other = arrived.iter().zip(wanted).find(|((got, _), wanted)| got != wanted);
        if let Some(((got, event), wanted)) = other {
            let message = format!(
                "{sink}: {} has {got} instead of {wanted}, which {} wrote",
                written.document, written.node
            );
            finding.violation(message, &[*event]);
        } else if arrived.len() > written.changes.len() {
            let event = arrived[written.changes.len()].1;
            let message = format!(
                "{sink}: received more changes than {} wrote to {}",
                written.node, written.document
            );
            finding.violation(message, &[event]);
        } else if arrived.len() < written.changes.len() && drained {
            let message = format!(
                "{sink}: lost {} of {} changes of {}, which {} wrote",
                written.changes.len() - arrived.len(),
                written.changes.len(),
                written.document,
                written.node
            );
            finding.violation(message, &[]);
        }
    }
    for (document, changes) in arrived {
        let message = format!("{sink}: no mesh node wrote {document}");
        finding.violation(message, &[changes[0].1]);
    }
}
