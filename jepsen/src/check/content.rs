//! Checks that, after the last write, each document matches its device's copy or is marked diverged, and
//! that a consumer replaying a sink ends up with the same content as the API.

use std::collections::{BTreeSet, HashMap};

use super::Finding;
use crate::history::{Delivery, Event, Payload, phase};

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
            let replayed = newest.get(&(*sink, document)).and_then(|last| last.content.as_ref());
            if replayed != Some(&seen.content) {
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
