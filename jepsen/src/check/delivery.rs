//! Checks delivery from mesh nodes to every sink: no loss, no reordering, and byte-identical duplicates.
//!
//! The source of truth is what the mesh nodes saved themselves: every change of every full-history
//! document, in order, and a log of their writes to the latest-only ones. The gateway is not queried.
//!
//! After a rollback, a destination may receive later events before the lost ones, or a snapshot in their place.
//! Both are allowed only if the sink has recorded a repair, and the later events must then follow again.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Finding;
use super::repairs::Repairs;
use crate::history::{Delivery, Event, Extension, Payload, VersionsWritten, Written, phase};

/// The hashes of each document's changes in the order of arrival, with their indexes in the history. A change that
/// a snapshot replaced has no hash.
type Arrived<'h> = BTreeMap<&'h str, Vec<(Option<&'h str>, u64)>>;

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("delivery", "deliveries");
    let mut sinks: BTreeMap<&str, Vec<(&Delivery, u64)>> = BTreeMap::new();
    let mut truth: Vec<&Written> = Vec::new();
    let mut latest_only: HashMap<&str, &VersionsWritten> = HashMap::new();
    let mut drained = false;
    for event in events {
        match &event.what {
            Payload::Delivery(delivery) => {
                finding.checked += 1;
                sinks.entry(&delivery.sink).or_default().push((delivery, event.index));
            }
            Payload::Written(written) => truth.push(written),
            Payload::Extension(Extension::Versions(written)) => {
                latest_only.extend([(written.document.as_str(), written)])
            }
            Payload::Phase(name) if name == phase::DRAINED => drained = true,
            _ => {}
        }
    }
    same_bytes(events, &mut finding);
    let mut repeated = 0;
    for (sink, deliveries) in &sinks {
        let distinct: HashSet<_> = deliveries.iter().map(|(delivery, _)| &delivery.event).collect();
        repeated += deliveries.len() - distinct.len();
        let mut arrived =
            order(sink, deliveries, &Repairs::of(sink, events), drained, &mut finding);
        if truth.is_empty() {
            continue;
        }
        for (delivery, event) in deliveries {
            if latest_only
                .get(delivery.document.as_str())
                .is_some_and(|written| !is_written(delivery, written))
            {
                let kind = &delivery.kind;
                let document = &delivery.document;
                finding.violation(
                    format!("{sink}: no mesh node wrote this {kind} of {document}"),
                    &[*event],
                );
            }
        }
        arrived.retain(|document, _| !latest_only.contains_key(document));
        complete(sink, arrived, &truth, drained, &mut finding);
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

/// Whether an event stands for a write. A latest-only document has changes too, when the gateway's probe fetched them.
fn is_written(delivery: &Delivery, written: &VersionsWritten) -> bool {
    let is_known = match delivery.kind.as_str() {
        "change" => written.changes.contains(&delivery.change),
        "tombstone" => written.is_deleted,
        _ => true,
    };
    is_known && delivery.content.as_ref().is_none_or(|content| written.contents.contains(content))
}

/// Checks that an event has the same bytes in every delivery, and in all sinks with the same format.
fn same_bytes(events: &[Event], finding: &mut Finding) {
    let mut bodies = HashMap::new();
    for event in events {
        let (Payload::Delivery(delivery) | Payload::BeforeRollback(delivery)) = &event.what else {
            continue;
        };
        let Delivery { sink, event: id, body, images, .. } = delivery;
        let format = images.as_ref().map(|images| images.is_row);
        let (first_body, first) = *bodies.entry((format, id)).or_insert((body, event.index));
        if first_body != body {
            let message = format!("{sink}: event {id} was redelivered with different bytes");
            finding.violation(message, &[first, event.index]);
        }
    }
}

/// Checks that a document's first deliveries are in sequence without gaps, and returns those that are changes.
fn order<'h>(
    sink: &str,
    deliveries: &[(&'h Delivery, u64)],
    repairs: &Repairs<'_>,
    drained: bool,
    finding: &mut Finding,
) -> Arrived<'h> {
    let mut arrived = Arrived::new();
    let mut seen: HashSet<&str> = HashSet::new();
    let mut newest: HashMap<&str, (u64, u64)> = HashMap::new();
    let mut early: Vec<(&Delivery, u64)> = Vec::new();
    for (delivery, event) in deliveries {
        if seen.contains(delivery.event.as_str()) {
            continue;
        }
        let (newest, before) = newest.entry(&delivery.document).or_insert((0, *event));
        let number = delivery.document_sequence;
        let changes = arrived.entry(&delivery.document).or_default();
        if repairs.sent_as_snapshot(delivery) && number > *newest {
            changes.extend((*newest..number).map(|_| (None, *event)));
        } else if number != *newest + 1 && repairs.rewound(delivery.sequence) {
            // The event counts once it arrives in order, unless a snapshot has already replaced it.
            early.push((delivery, *event));
            continue;
        } else {
            if number != *newest + 1 {
                let message = format!(
                    "{sink}: {} received sequence number {number} directly after {newest}",
                    delivery.document
                );
                finding.violation(message, &[*before, *event]);
            }
            changes
                .extend((delivery.kind == "change").then_some((Some(&*delivery.change), *event)));
        }
        seen.insert(&delivery.event);
        *newest = number;
        *before = *event;
    }
    for (delivery, event) in early.into_iter().filter(|_| drained) {
        let Delivery { document, document_sequence: number, .. } = delivery;
        if newest.get(document.as_str()).is_none_or(|(newest, _)| newest < number) {
            let message =
                format!("{sink}: no repair delivered event {number} of {document} in order");
            finding.violation(message, &[event]);
        }
    }
    arrived
}

/// Checks that a sink received exactly the changes that were written, in the order they were written.
fn complete(
    sink: &str,
    mut arrived: Arrived<'_>,
    truth: &[&Written],
    drained: bool,
    finding: &mut Finding,
) {
    for written in truth {
        let arrived = arrived.remove(written.document.as_str()).unwrap_or_default();
        let wanted = written.changes.iter();
        let other = arrived
            .iter()
            .zip(wanted)
            .find(|((got, _), wanted)| got.is_some_and(|got| got != *wanted));
        if let Some(((Some(got), event), wanted)) = other {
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
        if let Some((_, event)) = changes.iter().find(|(change, _)| change.is_some()) {
            finding.violation(format!("{sink}: no mesh node wrote {document}"), &[*event]);
        }
    }
}
