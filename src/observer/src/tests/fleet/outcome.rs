//! What the gateway has stored, delivered and reported about the fleet's document.

use automerge::ChangeHash;
use peat_gateway_mesh::json;
use peat_gateway_state::command::EventBody;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::EventKind;
use serde_json::Value;

use super::{Fleet, KEY};
use crate::document::aging::Aging;
use crate::document::replica::Replica;
use crate::document::stored::StoredDocument;
use crate::journal::Journal as _;
use crate::link::peers::Peers;
use crate::observation::versions::DECISION_DELAY;
use crate::tests::harness::{app, key, org, stored_json};

impl Fleet {
    /// Returns the number of hashes in the change index.
    pub(in crate::tests) fn indexed(&self) -> usize {
        self.journal.hashes(&app(), &key(KEY)).len()
    }

    /// Returns the hash of every change that an event has added to the document.
    pub(in crate::tests) fn added(&self) -> Vec<Hash32> {
        let stored = self.journal.stored.lock().unwrap();
        let added = stored.events.iter().flat_map(|(_, _, event)| match &event.body {
            EventBody::Change { .. } => vec![event.change_hash],
            EventBody::Extension { hashes, .. } => hashes.clone(),
            _ => Vec::new(),
        });
        added.collect()
    }

    /// Returns the number of events for single changes.
    pub(in crate::tests) fn change_events(&self) -> usize {
        let stored = self.journal.stored.lock().unwrap();
        stored.events.iter().filter(|(_, _, event)| event.kind() == EventKind::Change).count()
    }

    /// Returns the memory that the observer has charged for the replica.
    pub(in crate::tests) fn replica_bytes(&self) -> usize {
        self.observation.replica_bytes(&key(KEY))
    }

    pub(in crate::tests) fn has_history(&self) -> bool {
        self.journal.document_head(&org(), &app(), &key(KEY)).unwrap().unwrap().has_history()
    }

    fn stored(&self) -> StoredDocument {
        self.journal.stored_document(&org(), &app(), &key(KEY)).unwrap().unwrap_or_default()
    }

    /// Returns the value that the gateway shows; null if there is no document.
    pub(in crate::tests) fn current_value(&self) -> Value {
        stored_json(&self.stored())["v"].clone()
    }

    /// Returns the value that a device holds; null if it has no document.
    pub(in crate::tests) fn held(&self, at: usize) -> Value {
        self.devices[at]
            .document
            .as_ref()
            .map_or(Value::Null, |one| json::document(one)["v"].clone())
    }

    /// Returns the heads of the state that a new leader would load.
    pub(in crate::tests) fn heads(&self) -> Vec<ChangeHash> {
        Replica::load(Some(self.stored()), Aging::default()).unwrap().heads()
    }

    /// Whether the formation has a gap that names the document, after the time that it takes to report one.
    pub(in crate::tests) fn is_reported(&mut self) -> bool {
        (0..2).for_each(|_| self.pass(DECISION_DELAY));
        let gaps = self.gaps.0.report(&Peers::default()).remove(0).gaps;
        gaps.iter().any(|gap| gap.document.as_deref() == Some(KEY))
    }

    pub(in crate::tests) fn is_diverged(&self) -> bool {
        !self.stored().versions.alternatives.is_empty()
    }

    /// Returns the value that a consumer has after it replays every event.
    pub(in crate::tests) fn replayed(&self) -> Value {
        let mut value = Value::Null;
        for (_, _, event) in &self.journal.stored.lock().unwrap().events {
            if event.kind() == EventKind::Tombstone {
                value = Value::Null;
                continue;
            }
            let patches: Value = serde_json::from_slice(&event.patches).unwrap();
            match event.kind() {
                EventKind::Snapshot => value = patches["v"].clone(),
                _ => {
                    let puts = patches.as_array().unwrap().iter();
                    if let Some(put) = puts.rev().find(|patch| patch["action"] == "put") {
                        value = put["value"].clone();
                    }
                }
            }
        }
        value
    }

    /// Returns how many events are marked as diverged, and how many there are.
    pub(in crate::tests) fn marked_events(&self) -> (usize, usize) {
        let events =
            query::journal_events(&*self.journal.view(), &org(), 0, usize::MAX, usize::MAX)
                .unwrap();
        let is_marked =
            |one: &&JournaledEvent| one.event.provenance.as_ref().is_some_and(|from| from.diverged);
        (events.iter().filter(is_marked).count(), events.len())
    }

    /// Returns the `versions` field of each event that has one.
    pub(in crate::tests) fn summaries(&self) -> Vec<Value> {
        let stored = self.journal.stored.lock().unwrap();
        let summaries = stored.events.iter().filter_map(|(_, _, event)| match &event.body {
            EventBody::Versions { summary, .. } => Some(serde_json::from_str(summary).unwrap()),
            _ => None,
        });
        summaries.collect()
    }

    /// Whether a value appears in the patches or versions of any event.
    pub(in crate::tests) fn was_delivered(&self, value: &str) -> bool {
        self.first_event(value).is_some()
    }

    /// Returns the number of the first such event.
    pub(in crate::tests) fn first_event(&self, value: &str) -> Option<usize> {
        let quoted = format!("\"{value}\"");
        self.journal.stored.lock().unwrap().events.iter().position(|(_, _, event)| {
            matches!(&event.body, EventBody::Versions { summary, .. } if summary.contains(&quoted))
                || String::from_utf8_lossy(&event.patches).contains(&quoted)
        })
    }
}
