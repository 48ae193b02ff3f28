//! Makes a device report its current version of individual documents.
//!
//! Devices don't push a write that follows another write of the same document too soon: within 100 ms in peat-mesh,
//! within 2 s in peat-protocol. So every document that changes is probed once it has been quiet for longer than that. A
//! probe costs the device the same however many documents it has, whereas any negentropy request makes it load them all.
//!
//! A device offers a probed document again, which suppresses a write right afterwards. So one follow-up probe is sent.
//! Probes that find nothing new cause no event, and so no further probes.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::{Duration, Instant};

use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::exchange::Exchange;
use super::{EXPIRING, LinkId, Observation};
use crate::journal::Journal;

/// How long a document must be quiet before it is probed: longer than any device suppresses pushes.
const DELAY: Duration = Duration::from_millis(2100);
/// Maximum number of probes per link and round. Each costs the device a disk write, and its echo uses one of the
/// device's 100 pushes a second.
const PROBES_PER_ROUND_MAX: usize = 20;
/// Age at which a change is no longer probed for. The next request for all documents covers it at less cost.
const CHANGE_AGE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of documents in a schedule. Further ones are left to the next request for all documents.
const SCHEDULED_MAX: usize = 200_000;
/// Maximum number of documents that are searched for one that a device holds.
const HOLDER_SCAN_DOCUMENTS_MAX: usize = 20_000;
/// Maximum number of tombstones tracked per link. At the limit, all are cleared.
const TOMBSTONES_MAX: usize = 10_000;

/// The pending probes of one link.
#[derive(Default)]
pub(super) struct Rechecks {
    /// Documents about which a decision waits for another report.
    requested: Schedule,
    /// Documents that changed recently.
    changed: Schedule,
    /// Changed documents that were probed once.
    followed_up: Schedule,
    /// The document for liveness probes. An early one is less likely to be written or deleted soon than a recent one.
    anchor: Option<DocumentKey>,
    /// Documents whose tombstone the device sent. It ignores probes for them, even after it writes them again.
    tombstones: HashSet<DocumentKey>,
}

/// Documents ordered by the time at which they were last added.
#[derive(Default)]
struct Schedule {
    added: HashMap<DocumentKey, Instant>,
    ordered: BTreeSet<(Instant, DocumentKey)>,
}

impl Schedule {
    fn add(&mut self, document: &DocumentKey, now: Instant) {
        self.remove(document);
        if self.added.len() < SCHEDULED_MAX {
            self.added.insert(document.clone(), now);
            self.ordered.insert((now, document.clone()));
        }
    }

    fn remove(&mut self, document: &DocumentKey) {
        if let Some(added) = self.added.remove(document) {
            self.ordered.remove(&(added, document.clone()));
        }
    }

    /// Removes the documents that are too old to probe, and releases the memory that a backlog has left unused.
    fn expire(&mut self, now: Instant) {
        let expired: Vec<_> = self.older_than(CHANGE_AGE_MAX, now).cloned().collect();
        expired.iter().for_each(|document| self.remove(document));
        self.added.shrink_to(2 * self.added.len());
    }

    /// Returns the documents that were added at least `age` ago, oldest first.
    fn older_than(&self, age: Duration, now: Instant) -> impl Iterator<Item = &DocumentKey> {
        self.ordered.iter().take_while(move |(added, _)| *added + age <= now).map(|(_, key)| key)
    }
}

impl Rechecks {
    /// Records that the device has a document.
    pub(super) fn record_present(&mut self, document: &DocumentKey) {
        if self.has_tombstone(document) {
            return;
        }
        // A probe renews a document's time to live, so one that doesn't expire is preferred.
        let expires = |key: &DocumentKey| EXPIRING.contains(&key.collection());
        if self.anchor.as_ref().is_none_or(|anchor| expires(anchor) && !expires(document)) {
            self.anchor = Some(document.clone());
        }
    }

    /// Records that the device has a tombstone, and so ignores probes for the document.
    pub(super) fn record_deleted(&mut self, document: &DocumentKey) {
        self.anchor.take_if(|anchor| anchor == document);
        if self.tombstones.len() >= TOMBSTONES_MAX {
            self.tombstones.clear();
        }
        self.tombstones.insert(document.clone());
    }

    /// Whether the device has sent a tombstone for a document.
    pub(super) fn has_tombstone(&self, document: &DocumentKey) -> bool {
        self.tombstones.contains(document)
    }

    /// Returns the document for liveness probes, unless it expires.
    pub(super) fn permanent_anchor(&self) -> Option<&DocumentKey> {
        self.anchor.as_ref().filter(|anchor| !EXPIRING.contains(&anchor.collection()))
    }

    /// Takes the documents to probe in this round.
    fn take_due(&mut self, now: Instant, is_catching_up: bool) -> Vec<DocumentKey> {
        self.changed.expire(now);
        self.followed_up.expire(now);
        let requested = self.requested.older_than(DELAY, now).take(PROBES_PER_ROUND_MAX);
        let mut due: BTreeSet<DocumentKey> = requested.cloned().collect();
        if !is_catching_up {
            // Newest first, so that a live write doesn't wait for the tail of a backlog.
            let changed: Vec<_> = self.changed.older_than(DELAY, now).collect();
            let changed = changed.into_iter().rev().chain(self.followed_up.older_than(DELAY, now));
            due.extend(changed.take(PROBES_PER_ROUND_MAX - due.len()).cloned());
        }
        for document in &due {
            self.requested.remove(document);
            self.followed_up.remove(document);
            // A probe this soon after a change could miss a suppressed write.
            if self.changed.added.get(document).is_some_and(|added| *added + DELAY <= now) {
                self.changed.remove(document);
                self.followed_up.add(document, now);
            }
        }
        due.into_iter().collect()
    }
}

impl<J: Journal> Observation<J> {
    /// Makes a device report its version of a document in 2 to 3 s, as a sync message. Another call restarts the delay.
    /// A device that doesn't have the document, or has its tombstone, reports nothing.
    pub(super) fn recheck(&mut self, link: LinkId, document: &DocumentKey, now: Instant) {
        if let Some(state) = self.links.get_mut(&link) {
            state.rechecks.requested.add(document, now);
        }
    }

    /// Like [`Observation::recheck`], for a document that just changed. Best effort: skipped under load.
    pub(super) fn recheck_changed(&mut self, link: LinkId, document: &DocumentKey, now: Instant) {
        if let Some(state) = self.links.get_mut(&link) {
            state.rechecks.followed_up.remove(document);
            state.rechecks.changed.add(document, now);
        }
    }

    /// Returns the probes that are due on a link. A device that is sending its backlog isn't probed for changes.
    pub(crate) fn due_probes(
        &mut self,
        link: LinkId,
        now: Instant,
        is_catching_up: bool,
    ) -> Vec<Frame> {
        let Some(state) = self.links.get_mut(&link) else { return Vec::new() };
        let due = state.rechecks.take_due(now, is_catching_up);
        for document in &due {
            let mut exchange = self.take_exchange(link, document);
            exchange.expect_recheck();
            self.put_exchange(link, document, exchange);
        }
        due.iter().map(probe).collect()
    }

    /// Returns a probe that the device must respond to; `None` if it isn't known to have any document.
    pub(crate) fn liveness_probe(&self, link: LinkId) -> Option<Frame> {
        self.links.get(&link)?.rechecks.anchor.as_ref().map(probe)
    }

    /// Like [`Observation::liveness_probe`], but falls back to a document that the device sent on an earlier link.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(crate) fn any_probe(&self, link: LinkId) -> Result<Option<Frame>, ReadError> {
        let Some(state) = self.links.get(&link) else { return Ok(None) };
        let (mut document, mut scanned) = (state.rechecks.anchor.clone(), 0);
        if document.is_none() {
            self.journal.scan_documents(&self.org, &self.app, &mut |key, head| {
                document = (!head.deleted && head.holder == Some(state.peer)).then_some(key);
                scanned += 1;
                document.is_none() && scanned < HOLDER_SCAN_DOCUMENTS_MAX
            })?;
        }
        Ok(document.as_ref().map(probe))
    }
}

/// A probe acknowledges nothing, so it needs no replica and doesn't wait for a commit.
fn probe(document: &DocumentKey) -> Frame {
    let payload = Exchange::probe().encode().into();
    Frame { key: document.as_str().to_owned(), kind: FrameKind::DeltaSync, payload }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{Message, State, SyncDoc as _};
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    #[test]
    fn document_is_probed_twice_after_its_last_change() {
        let (mut rechecks, start) = (Rechecks::default(), Instant::now());
        rechecks.changed.add(&key(1), start);
        rechecks.changed.add(&key(1), start + SECOND);
        assert_eq!(rechecks.take_due(start + DELAY, false), []);
        assert_eq!(rechecks.take_due(start + SECOND + DELAY, false), [key(1)]);
        assert_eq!(rechecks.take_due(start + SECOND * 5, false), []);
        assert_eq!(rechecks.take_due(start + SECOND * 6, false), [key(1)]);
        assert_eq!(rechecks.take_due(start + SECOND * 9, false), []);
    }

    #[test]
    fn document_with_a_tombstone_is_never_used_for_liveness_probes() {
        let mut rechecks = Rechecks::default();
        rechecks.record_present(&key(1));
        rechecks.record_deleted(&key(1));
        rechecks.record_present(&key(1));
        assert_eq!(rechecks.anchor, None);
    }

    #[test]
    fn backlog_delays_neither_a_live_change_nor_a_requested_recheck() {
        let (mut rechecks, start) = (Rechecks::default(), Instant::now());
        (2..5000).for_each(|number| rechecks.changed.add(&key(number), start));
        rechecks.requested.add(&key(0), start);
        rechecks.changed.add(&key(1), start + SECOND);
        assert_eq!(rechecks.take_due(start + SECOND * 4, true), [key(0)]);
        let due = rechecks.take_due(start + SECOND * 4, false);
        assert!(due.contains(&key(1)) && due.len() == PROBES_PER_ROUND_MAX, "{due:?}");

        rechecks.requested.add(&key(0), start + SECOND * 4);
        assert_eq!(rechecks.take_due(start + SECOND * 60, false), [key(0)]);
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
