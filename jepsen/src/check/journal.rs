//! Checks that a client of the journal stream receives each event exactly once and in order, across reconnections.
//!
//! Sequence numbers have no gaps, so each message must continue from the previous one. Only `trimmed` may skip events,
//! and only those that the sinks have. The webhook is the source of truth, because it is recorded live and never rolled
//! back. Each violation begins with the name that etcd has for the property.

use std::collections::{BTreeMap, HashSet};

use super::Finding;
use crate::history::{Delivery, Event, Extension, JournalMessage, Payload};

/// The webhook's first delivery of each sequence number, with its index in the history.
type Delivered<'h> = BTreeMap<u64, (&'h Delivery, u64)>;

/// What one client has received.
#[derive(Default)]
struct Client {
    /// The sequence number that the next message must continue from.
    position: u64,
    /// The index in the history of the previous message.
    previous: u64,
    /// Whether the client has received nothing since it reconnected.
    is_resuming: bool,
    received: HashSet<u64>,
    trimmed_through: u64,
    resumptions: u64,
    trims: u64,
}

/// Returns `None` for a run without this workload.
pub(super) fn check(events: &[Event]) -> Option<Finding> {
    let mut finding = Finding::new("journal", "messages");
    let mut delivered = Delivered::new();
    for event in events {
        if let Payload::Delivery(delivery) = &event.what
            && delivery.sink == "webhook"
        {
            delivered.entry(delivery.sequence).or_insert((delivery, event.index));
        }
    }
    let mut clients = BTreeMap::<&str, Client>::new();
    let mut compared = 0;
    for event in events {
        let Payload::Extension(Extension::Journal(message)) = &event.what else { continue };
        let client = clients.entry(&event.process).or_default();
        let faults = match message {
            JournalMessage::Connected { after, .. } => {
                client.position = *after;
                client.is_resuming = *after > 0;
                client.previous = event.index;
                continue;
            }
            JournalMessage::Event { id, sequence, event, change } => {
                let truth = delivered.get(sequence).map(|(delivery, _)| *delivery);
                compared += u64::from(truth.is_some());
                let differs =
                    truth.filter(|truth| truth.event != *event || truth.change != *change);
                let differs = differs.map(|_| {
                    format!(
                        "authentic: event {sequence} differs from the one that the webhook received"
                    )
                });
                [client.event(*sequence), wrong_id(*id, *sequence), differs]
            }
            JournalMessage::Trimmed { id, through } => {
                let mut trimmed = delivered.range(..=through);
                let early = trimmed.find(|(_, (_, index))| *index > event.index);
                let early = early.map(|(sequence, _)| {
                    format!("reliable: event {sequence} was reported as trimmed before the webhook had it")
                });
                [client.trimmed(*through), wrong_id(*id, *through), early]
            }
        };
        finding.checked += 1;
        for fault in faults.into_iter().flatten() {
            finding
                .violation(format!("{fault} ({})", event.process), &[client.previous, event.index]);
        }
        client.resumptions += u64::from(client.is_resuming);
        client.is_resuming = false;
        client.previous = event.index;
    }
    let resumptions: u64 = clients.values().map(|client| client.resumptions).sum();
    let trims: u64 = clients.values().map(|client| client.trims).sum();
    if resumptions == 0 {
        finding.unknown("no stream was resumed");
    }
    if compared == 0 {
        finding.unknown("no event could be compared with the webhook's");
    }
    finding.notes.push(format!(
        "{resumptions} resumptions, {trims} `trimmed` messages, {compared} events compared with the webhook's"
    ));
    (!clients.is_empty()).then_some(finding)
}

/// A client resumes from a message's ID, so that must be the position that the message leads to.
fn wrong_id(id: u64, sequence: u64) -> Option<String> {
    (id != sequence).then(|| format!("bookmarkable: the message for event {sequence} has ID {id}"))
}

impl Client {
    /// Advances to an event, and returns the violation if it isn't the next one.
    fn event(&mut self, sequence: u64) -> Option<String> {
        let position = std::mem::replace(&mut self.position, sequence);
        let is_new = self.received.insert(sequence);
        if sequence == position + 1 {
            return None;
        }
        Some(if self.is_resuming {
            format!(
                "resumable: a stream that was resumed after {position} began with event {sequence}"
            )
        } else if sequence > position {
            format!("reliable: event {sequence} came directly after {position}")
        } else if !is_new {
            format!("unique: event {sequence} was sent twice")
        } else if sequence <= self.trimmed_through {
            format!("bookmarkable: event {sequence} was sent after it was reported as trimmed")
        } else {
            format!("ordered: event {sequence} came after {position}")
        })
    }

    fn trimmed(&mut self, through: u64) -> Option<String> {
        let position = std::mem::replace(&mut self.position, through);
        self.trimmed_through = through;
        self.trims += 1;
        (through <= position)
            .then(|| format!("ordered: `trimmed` through {through} came after {position}"))
    }
}
