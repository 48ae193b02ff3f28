//! Waits for the destinations of `state` sinks to be repaired, and records what they hold.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::setup::{FORMATION, ORG, Testbed};
use crate::check::{self, Verdict};
use crate::harness::retry::until;
use crate::harness::webhook::content_hash;
use crate::history::{DocumentSeen, Event, Kind, Payload, TableSeen};

/// Timeout for the gateway to notice the last rollback and to repair it.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between reads of the destinations.
const PAUSE: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Records the destinations' contents and the API's documents, as soon as they agree or else at the timeout.
///
/// A lag of 0 isn't enough to wait for, because the gateway takes a few seconds to notice a rollback.
///
/// # Errors
/// The destinations could never be read while all sinks were idle.
pub(super) fn drain(parts: &Testbed) -> Result<()> {
    if parts.destinations.is_empty() {
        return Ok(());
    }
    let mut last = None;
    let agreed = until(REPAIR_TIMEOUT, PAUSE, || {
        let seen = last.insert(read(parts)?);
        ensure!(agree(parts, seen), "the destinations differ from the API");
        Ok(())
    });
    // The checkers describe a difference better than the timeout does.
    let Some(seen) = last else { return agreed };
    for what in seen {
        parts.recorder.record_observation("destinations", what);
    }
    Ok(())
}

fn agree(parts: &Testbed, seen: &[Payload]) -> bool {
    let mut all: Vec<Payload> = parts.recorder.with_events(|events| {
        let earlier = events.iter().map(|event| &event.what);
        let is_relevant =
            |what: &&Payload| matches!(what, Payload::Rollback(_) | Payload::Repair(_));
        earlier.filter(is_relevant).cloned().collect()
    });
    all.extend_from_slice(seen);
    let event = |what| Event { index: 0, time: 0, kind: Kind::Info, process: String::new(), what };
    let events: Vec<_> = all.into_iter().map(event).collect();
    check::destinations::check(&events).verdict == Verdict::True
}

/// Reads the destinations and the API at one position of the journal.
fn read(parts: &Testbed) -> Result<Vec<Payload>> {
    let head = idle_head(parts)?;
    let mut seen = Vec::new();
    for destination in parts.destinations.iter() {
        let contents = destination.read()?;
        seen.extend(contents.events.into_iter().map(Payload::Delivery));
        let sink = destination.product.name().to_owned();
        seen.push(Payload::Table(TableSeen { sink, documents: contents.documents }));
    }
    // The webhook has received every document, and is never rolled back.
    let keys: BTreeSet<String> = parts.recorder.with_events(|events| {
        let key = |event: &Event| match &event.what {
            Payload::Delivery(delivery) => Some(delivery.document.clone()),
            _ => None,
        };
        events.iter().filter_map(key).collect()
    });
    for document in keys {
        let path = format!("/orgs/{ORG}/formations/{FORMATION}/documents/{document}");
        let response = parts.cluster.request("GET", &path, None, REQUEST_TIMEOUT)?.json();
        let document_sequence = response["document_sequence"].as_u64();
        seen.push(Payload::Document(DocumentSeen {
            document,
            document_sequence: document_sequence.context("a document has no sequence")?,
            content: (response["deleted"] == false).then(|| content_hash(&response["content"])),
        }));
    }
    ensure!(idle_head(parts)? == head, "the journal grew while the destinations were read");
    Ok(seen)
}

/// Returns the journal's last sequence.
///
/// # Errors
/// A sink has not acknowledged all events.
pub(super) fn idle_head(parts: &Testbed) -> Result<u64> {
    let mut heads = BTreeSet::new();
    for (name, id) in &parts.sinks {
        let path = format!("/orgs/{ORG}/sinks/{id}/cursor");
        let cursor = parts.cluster.request("GET", &path, None, REQUEST_TIMEOUT)?.json();
        ensure!(cursor["lag"] == 0, "sink {name} lags by {} events", cursor["lag"]);
        heads.extend(cursor["head"].as_u64());
    }
    ensure!(heads.len() == 1, "the journal is still growing");
    heads.first().copied().context("there are no sinks")
}
