//! Checks what the destinations of `state` sinks hold at the end, after any rollbacks, against the document API.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::Finding;
use super::repairs::Repairs;
use crate::history::{Delivery, DocumentSeen, Event, Payload, RepairSeen, TableSeen};

/// A sink's events by document, each with its index in the history.
type Logs<'h> = BTreeMap<&'h str, Vec<(&'h Delivery, u64)>>;

/// Unlike most checkers, this one passes if a run has no such destination.
pub(crate) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("destinations", "stored events");
    let mut documents: BTreeMap<&str, &DocumentSeen> = BTreeMap::new();
    let mut logs: HashMap<&str, Logs<'_>> = HashMap::new();
    let mut tables = Vec::new();
    let mut rolled_back = BTreeSet::new();
    let mut rollbacks = 0;
    let mut repairs = 0;
    let mut by_snapshot = 0;
    for event in events {
        match &event.what {
            Payload::Document(seen) => drop(documents.insert(&seen.document, seen)),
            Payload::Table(table) => tables.push((table, event.index)),
            Payload::Delivery(delivery) if delivery.images.is_some() => {
                finding.checked += 1;
                let log = logs.entry(&delivery.sink).or_default();
                log.entry(&delivery.document).or_default().push((delivery, event.index));
            }
            Payload::Rollback(sink) => {
                rollbacks += 1;
                rolled_back.insert(sink.as_str());
            }
            Payload::Repair(repair) => {
                repairs += 1;
                by_snapshot += u64::from(repair.by_snapshot);
                if !rolled_back.contains(repair.sink.as_str())
                    && !had_late_duplicate(repair, events)
                {
                    let sink = &repair.sink;
                    let reason = &repair.reason;
                    let message = format!("{sink}: repaired without a rollback: {reason}");
                    finding.violation(message, &[event.index]);
                }
            }
            _ => {}
        }
    }
    for (table, event) in &tables {
        let log = logs.remove(table.sink.as_str()).unwrap_or_default();
        let repairs = Repairs::of(&table.sink, events);
        for seen in documents.values() {
            let held = log.get(seen.document.as_str()).map_or(&[][..], Vec::as_slice);
            complete(&table.sink, seen, held, &repairs, &mut finding);
            chained(held, &repairs, &mut finding);
        }
        equal(table, *event, &documents, &mut finding);
        rolled_back.remove(table.sink.as_str());
    }
    for sink in rolled_back {
        finding.unknown(format!("{sink} was rolled back, but not read back"));
    }
    if !tables.is_empty() && documents.is_empty() {
        finding.unknown("the history has no documents to compare the destinations with");
    }
    finding.notes.push(format!(
        "{} destinations, {} documents, {rollbacks} rollbacks, {repairs} repairs ({by_snapshot} by snapshot)",
        tables.len(),
        documents.len()
    ));
    finding
}

/// Whether a repair names a late duplicate, and the destination's log confirms it.
fn had_late_duplicate(repair: &RepairSeen, events: &[Event]) -> bool {
    let named = repair.reason.split_once("late duplicate of event ");
    let sequence = named.and_then(|(_, rest)| rest.split(',').next()?.parse::<u64>().ok());
    let is_copy = |event: &&Event| match &event.what {
        Payload::Delivery(one) => one.sink == repair.sink && Some(one.sequence) == sequence,
        _ => false,
    };
    // The original, the duplicate, and the repair's copy unless a snapshot replaced it.
    events.iter().filter(is_copy).count() >= if repair.by_snapshot { 2 } else { 3 }
}

/// Checks that a destination has each of a document's events, or a later snapshot from a repair.
fn complete(
    sink: &str,
    seen: &DocumentSeen,
    held: &[(&Delivery, u64)],
    repairs: &Repairs<'_>,
    finding: &mut Finding,
) {
    let snapshots = held.iter().filter(|(delivery, _)| repairs.sent_as_snapshot(delivery));
    let covered = snapshots.map(|(delivery, _)| delivery.document_sequence).max().unwrap_or(0);
    let present: HashSet<u64> =
        held.iter().map(|(delivery, _)| delivery.document_sequence).collect();
    let mut wanted = covered + 1..=seen.document_sequence;
    if let Some(missing) = wanted.find(|number| !present.contains(number)) {
        let message =
            format!("{sink}: lacks event {missing} of {}, and no repair covers it", seen.document);
        finding.violation(message, &[]);
    }
}

/// Checks that each event's `before` is the previous event's `after`, and that snapshots come from repairs and
/// equal the event that they stand for.
fn chained(held: &[(&Delivery, u64)], repairs: &Repairs<'_>, finding: &mut Finding) {
    let mut afters = HashMap::from([(0, (None, None))]);
    for (delivery, event) in held {
        let Delivery { sink, document, document_sequence: number, content, .. } = delivery;
        let (after, first) = *afters.entry(*number).or_insert((content.as_ref(), Some(*event)));
        if after != content.as_ref() {
            let message =
                format!("{sink}: event {number} of {document} has two different `after`s");
            finding.violation(message, &[first.unwrap_or(*event), *event]);
        }
    }
    for (delivery, event) in held.iter().filter(|(one, _)| !repairs.sent_as_snapshot(one)) {
        let Delivery { sink, document, document_sequence: number, images, .. } = delivery;
        let Some(images) = images else { continue };
        if images.op == "snapshot" {
            let message = format!("{sink}: has a snapshot of {document} that no repair explains");
            finding.violation(message, &[*event]);
        } else if let Some((after, previous)) = afters.get(&number.saturating_sub(1))
            && *after != images.before.as_ref()
        {
            let message = format!(
                "{sink}: `before` in event {number} of {document} isn't the previous event's `after`"
            );
            finding.violation(message, &[previous.unwrap_or(*event), *event]);
        }
    }
}

/// Checks that a consumer that keeps the last value per key has exactly the API's documents.
fn equal(
    table: &TableSeen,
    event: u64,
    documents: &BTreeMap<&str, &DocumentSeen>,
    finding: &mut Finding,
) {
    let kept: BTreeMap<&str, &String> =
        table.documents.iter().map(|(key, content)| (key.as_str(), content)).collect();
    let keys: BTreeSet<&str> = kept.keys().chain(documents.keys()).copied().collect();
    for key in keys {
        if kept.get(key).copied() != documents.get(key).and_then(|seen| seen.content.as_ref()) {
            let message = format!("{}: the last value of {key} differs from the API", table.sink);
            finding.violation(message, &[event]);
        }
    }
}
