//! Checks that, after the last write, each document matches its device's copy or is marked diverged, and
//! that a consumer replaying a sink ends up with the same content as the API.

use std::collections::{BTreeSet, HashMap};

use super::Finding;
use crate::history::{ContentSeen, Delivery, Event, Payload, phase};

pub(super) fn check(events: &[Event]) -> Finding {
    let mut finding = Finding::new("content", "documents");
    let mut sinks = BTreeSet::new();
    let mut newest: HashMap<(&str, &str), &Delivery> = HashMap::new();
    for event in events {
        if let Payload::Delivery(delivery) = &event.what {
            sinks.insert(delivery.sink.as_str());
            let known = newest.entry((&delivery.sink, &delivery.document)).or_insert(delivery);
            if delivery.document_sequence > known.document_sequence {
                *known = delivery;
            }
        }
    }
    let drained = Payload::Phase(phase::DRAINED.to_owned());
    let is_drained = events.iter().any(|event| event.what == drained);
    for event in events {
        let Payload::Content(seen) = &event.what else { continue };
        finding.checked += 1;
        let document = seen.document.as_str();
        if seen.shown != seen.held && !seen.diverged {
            let message = format!("{document} differs from its device and isn't marked diverged");
            finding.violation(message, &[event.index]);
        }
        for sink in sinks.iter().filter(|_| is_drained) {
            if !newest.get(&(*sink, document)).is_some_and(|last| leads_to(last, seen)) {
                let message = format!("{sink}: a replay of {document} differs from the API");
                finding.violation(message, &[event.index]);
            }
        }
    }
    if !is_drained {
        finding.unknown("the run ended before the sinks were drained");
    }
    finding.unknown_if_empty()
}

/// Whether a document's last event matches the API. The history has no content for patches, so their hash is compared.
fn leads_to(last: &Delivery, seen: &ContentSeen) -> bool {
    match &last.content {
        Some(content) => *content == seen.content,
        None => last.kind == "change" && last.images.is_none() && seen.shown.contains(&last.change),
    }
}
