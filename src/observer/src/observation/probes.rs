//! Which documents a link's device can be probed for, and those for which a decision waits for its report.
//!
//! A probe makes a device report its current version of one document. That costs it the same however many documents it
//! has, whereas any negentropy request makes it load them all.

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use peat_gateway_mesh::frame::Frame;
use peat_gateway_state::ids::{DocumentKey, Hash32};

use super::Observation;
use crate::device::timing::PUSH_DELAY;
use crate::device::{Pace, expires};
use crate::journal::Journal;
use crate::reply::LinkId;

/// Maximum number of documents that wait for a probe. Further ones are left to a check.
const REQUESTED_MAX: usize = 200_000;
/// Maximum number of tombstones tracked per link. At the limit, all are cleared.
const TOMBSTONES_MAX: usize = 10_000;

impl<J: Journal> Observation<J> {
    /// Returns the probes that are due on a link: for the decisions that wait for a report, and then for its doubts.
    pub(crate) fn due_probes(&mut self, link: LinkId, now: Instant, pace: Pace) -> Vec<Frame> {
        let mut due = self.links.take_rechecks(link, pace.probes(), now);
        due.extend(self.devices.take_probes(link, pace.probes() - due.len(), now));
        due.iter().map(|document| self.links.start_probe(link, document, now)).collect()
    }
}

/// The pending probes of one link.
#[derive(Default)]
pub(super) struct Probes {
    /// Documents about which a decision waits for another report.
    requested: HashMap<DocumentKey, Instant>,
    /// The same, in the order of their requests.
    by_time: BTreeSet<(Instant, DocumentKey)>,
    /// The document for liveness probes. An early one is less likely to be written or deleted soon than a recent one.
    anchor: Option<DocumentKey>,
    /// The hashes of the tombstones that the device sent. It ignores probes for their documents, even after it writes
    /// them again.
    tombstones: HashMap<DocumentKey, Hash32>,
}

impl Probes {
    /// Records that the device has a document.
    pub(super) fn record_present(&mut self, document: &DocumentKey) {
        if self.tombstone(document).is_some() {
            return;
        }
        // A probe renews a document's time to live, so one that doesn't expire is preferred.
        if self.anchor.as_ref().is_none_or(|anchor| expires(anchor) && !expires(document)) {
            self.anchor = Some(document.clone());
        }
    }

    /// Records that the device has a tombstone, and so ignores probes for the document. Returns whether that is news.
    pub(super) fn record_deleted(&mut self, document: &DocumentKey, hash: Hash32) -> bool {
        self.anchor.take_if(|anchor| anchor == document);
        if self.tombstones.len() >= TOMBSTONES_MAX {
            self.tombstones.clear();
        }
        self.tombstones.insert(document.clone(), hash) != Some(hash)
    }

    /// Returns the hash of the tombstone that the device has sent for a document.
    pub(super) fn tombstone(&self, document: &DocumentKey) -> Option<Hash32> {
        self.tombstones.get(document).copied()
    }

    /// Returns the document for liveness probes.
    pub(super) fn anchor(&self) -> Option<&DocumentKey> {
        self.anchor.as_ref()
    }

    /// Schedules a probe for a document about which a decision waits for another report.
    pub(super) fn request(&mut self, document: &DocumentKey, now: Instant) {
        self.cancel(document);
        if self.requested.len() < REQUESTED_MAX {
            self.requested.insert(document.clone(), now);
            self.by_time.insert((now, document.clone()));
        }
    }

    /// Cancels [`Probes::request`].
    pub(super) fn cancel(&mut self, document: &DocumentKey) {
        if let Some((document, requested_at)) = self.requested.remove_entry(document) {
            self.by_time.remove(&(requested_at, document));
        }
    }

    /// Whether a decision about a document waits for a probe.
    pub(super) fn is_requested(&self, document: &DocumentKey) -> bool {
        self.requested.contains_key(document)
    }

    /// Takes up to `limit` documents whose requests are older than the device's cooldown.
    pub(super) fn take_due(&mut self, limit: usize, now: Instant) -> BTreeSet<DocumentKey> {
        let old =
            self.by_time.iter().take_while(|(requested_at, _)| *requested_at + PUSH_DELAY <= now);
        let due = BTreeSet::from_iter(old.take(limit).map(|(_, document)| document.clone()));
        due.iter().for_each(|document| self.cancel(document));
        due
    }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{Message, State, SyncDoc as _};
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;
    use crate::observation::sync::Exchange;

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    #[test]
    fn recheck_is_due_once_after_its_last_request() {
        let mut probes = Probes::default();
        let start = Instant::now();
        probes.request(&key(1), start);
        probes.request(&key(1), start + PUSH_DELAY / 2);
        assert_eq!(probes.take_due(20, start + PUSH_DELAY).len(), 0);
        assert_eq!(probes.take_due(20, start + PUSH_DELAY * 2), BTreeSet::from([key(1)]));
        assert!(!probes.is_requested(&key(1)));
    }

    #[test]
    fn document_with_a_tombstone_is_never_used_for_liveness_probes() {
        let mut probes = Probes::default();
        probes.record_present(&key(1));
        probes.record_deleted(&key(1), Hash32::default());
        probes.record_present(&key(1));
        assert_eq!(probes.anchor, None);
    }

    #[test]
    fn probe_returns_the_heads_of_a_document_and_fails_on_a_missing_one() {
        let probe = || Message::decode(&Exchange::probe().encode()).unwrap();
        let mut state = State::new();
        assert!(AutoCommit::new().sync().receive_sync_message(&mut state, probe()).is_err());

        let mut document = AutoCommit::new();
        document.put(ROOT, "n", 1).unwrap();
        let saved = document.save();
        for _ in 0..2 {
            document.sync().receive_sync_message(&mut state, probe()).unwrap();
            let response = document.sync().generate_sync_message(&mut state).unwrap();
            assert_eq!(response.heads, document.get_heads());
            assert!(response.changes.is_empty());
        }
        assert_eq!(document.save(), saved);
    }
}
