//! From a mesh node's document to every sink: nothing lost, in order, repeated only byte for byte.
//!
//! The truth is what the mesh nodes themselves have saved: every change of every document with full
//! history, in order. The gateway is asked nothing.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Finding;
use crate::history::{Delivery, Event, What, Written, phase};

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("delivery", "deliveries");
    let mut sinks: BTreeMap<&str, Vec<(&Delivery, u64)>> = BTreeMap::new();
    let mut truth: Vec<&Written> = Vec::new();
    let mut drained = false;
    for event in events {
        match &event.what {
            What::Delivery(delivery) => {
                finding.checked += 1;
                sinks.entry(&delivery.sink).or_default().push((delivery, event.index));
            }
            What::Written(written) => truth.push(written),
            What::Phase(name) if name == phase::DRAINED => drained = true,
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
        finding.unknown("nobody said what mesh nodes have written");
    } else if !drained && !sinks.is_empty() {
        finding.unknown("sinks were not given the time to get everything");
    }
    let changes: usize = truth.iter().map(|written| written.changes.len()).sum();
    finding.notes.push(format!(
        "{changes} changes written into {} documents, {} sinks, {repeated} deliveries were repetitions",
        truth.len(),
        sinks.len()
    ));
    finding.needs_something()
}

/// First deliveries of a document follow one another without gaps; repetitions are the same bytes.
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
            let says = format!("{sink}: event {} came again with other bytes", delivery.event);
            finding.wrong(says, &[first, *event]);
        }
        if !seen.insert(&delivery.event) {
            repeated += 1;
            continue;
        }
        let (newest, before) = newest.entry(&delivery.document).or_insert((0, *event));
        if delivery.document_sequence != *newest + 1 {
            let says = format!(
                "{sink}: {} got its number {} right after {newest}",
                delivery.document, delivery.document_sequence
            );
            finding.wrong(says, &[*before, *event]);
        }
        (*newest, *before) = (delivery.document_sequence, *event);
    }
    repeated
}

/// Checks that a sink got exactly the written changes, in their writer's order.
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
            let says = format!(
                "{sink}: {} has {got} in the place of {wanted}, which {} wrote",
                written.document, written.node
            );
            finding.wrong(says, &[*event]);
        } else if arrived.len() > written.changes.len() {
            let event = arrived[written.changes.len()].1;
            let says =
                format!("{sink}: {} never wrote so much into {}", written.node, written.document);
            finding.wrong(says, &[event]);
        } else if arrived.len() < written.changes.len() && drained {
            let says = format!(
                "{sink}: lost {} of {} changes of {}, which {} wrote",
                written.changes.len() - arrived.len(),
                written.changes.len(),
                written.document,
                written.node
            );
            finding.wrong(says, &[]);
        }
    }
    for (document, changes) in arrived {
        let says = format!("{sink}: nobody wrote {document}");
        finding.wrong(says, &[changes[0].1]);
    }
}
