//! Makes a device report its current version of individual documents.
//!
//! Devices don't push a write that follows another write of the same document too soon: within 100 ms in peat-mesh,
//! within 2 s in peat-protocol. So every document that changes is probed once it has been quiet for longer than that. A
//! probe costs the device the same however many documents it has, whereas any negentropy request makes it load them all.
//!
//! A device offers a probed document again, which suppresses a write right afterwards. So one follow-up probe is sent.
//! Probes that find nothing new cause no event, and so no further probes. If the offer is a snapshot that is large for
//! its link, there is only one probe, which waits until the link can afford it.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{DocumentKey, Hash32};

use crate::device::timing::PUSH_DELAY;
use crate::device::{Pace, expires};

/// Maximum number of probes per link and round. Each costs the device a disk write, and its echo uses one of the
/// device's 100 pushes a second.
const PROBES_PER_ROUND_MAX: usize = 20;
/// Age at which a change is no longer probed for on a local network. A check covers it instead.
const LOCAL_CHANGE_AGE_MAX: Duration = Duration::from_secs(10);
/// The same on other links.
const REMOTE_CHANGE_AGE_MAX: Duration = Duration::from_secs(120);
/// Maximum number of documents in a schedule. Further ones are left to a check.
const SCHEDULED_MAX: usize = 200_000;
/// Maximum number of tombstones tracked per link. At the limit, all are cleared.
const TOMBSTONES_MAX: usize = 10_000;

/// The pending probes of one link.
#[derive(Default)]
pub(super) struct Probes {
    /// Documents about which a decision waits for another report.
    requested: Schedule,
    /// Documents that changed recently.
    changed: Schedule,
    /// Changed documents that get one more probe.
    followed_up: Schedule,
    /// The document for liveness probes. An early one is less likely to be written or deleted soon than a recent one.
    anchor: Option<DocumentKey>,
    /// The hashes of the tombstones that the device sent. It ignores probes for their documents, even after it writes
    /// them again.
    tombstones: HashMap<DocumentKey, Hash32>,
    /// Whether a change has expired without its probe.
    has_skipped: bool,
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
    /// Returns whether there were any.
    fn expire(&mut self, age: Duration, now: Instant) -> bool {
        let expired: Vec<_> = self.older_than(age, now).cloned().collect();
        expired.iter().for_each(|document| self.remove(document));
        self.added.shrink_to(2 * self.added.len());
        !expired.is_empty()
    }

    /// Returns the documents that were added at least `age` ago, oldest first.
    fn older_than(&self, age: Duration, now: Instant) -> impl Iterator<Item = &DocumentKey> {
        self.ordered.iter().take_while(move |(added, _)| *added + age <= now).map(|(_, key)| key)
    }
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
        self.requested.add(document, now);
    }

    /// Cancels [`Probes::request`].
    pub(super) fn cancel(&mut self, document: &DocumentKey) {
        self.requested.remove(document);
    }

    /// Whether a decision about a document waits for a probe.
    pub(super) fn is_requested(&self, document: &DocumentKey) -> bool {
        self.requested.added.contains_key(document)
    }

    /// Schedules the probes that follow a change. With a `delay`, there is only one.
    pub(super) fn record_change(&mut self, document: &DocumentKey, delay: Duration, now: Instant) {
        self.changed.remove(document);
        self.followed_up.remove(document);
        if delay.is_zero() {
            self.changed.add(document, now)
        } else {
            self.followed_up.add(document, now + delay)
        }
    }

    /// Returns whether a change has gone without its probe since the last call.
    pub(super) fn take_skipped(&mut self) -> bool {
        std::mem::take(&mut self.has_skipped)
    }

    /// Takes the documents to probe in this round.
    pub(super) fn take_due(&mut self, now: Instant, pace: Pace) -> Vec<DocumentKey> {
        let (age, limit) = match pace.window {
            None => (LOCAL_CHANGE_AGE_MAX, PROBES_PER_ROUND_MAX),
            // A probe costs about as much as a small document, and a window of those takes seconds.
            Some(window) => (REMOTE_CHANGE_AGE_MAX, window.div_ceil(8).min(PROBES_PER_ROUND_MAX)),
        };
        self.has_skipped |= self.changed.expire(age, now);
        self.followed_up.expire(age, now);
        let requested = self.requested.older_than(PUSH_DELAY, now).take(limit);
        let mut due: BTreeSet<DocumentKey> = requested.cloned().collect();
        // Newest first, so that a live write doesn't wait for the tail of a backlog.
        let changed: Vec<_> = self.changed.older_than(PUSH_DELAY, now).collect();
        let changed = changed.into_iter().rev().chain(self.followed_up.older_than(PUSH_DELAY, now));
        due.extend(changed.take(limit - due.len()).cloned());
        for document in &due {
            self.requested.remove(document);
            self.followed_up.remove(document);
            // A probe this soon after a change could miss a suppressed write.
            if self.changed.added.get(document).is_some_and(|added| *added + PUSH_DELAY <= now) {
                self.changed.remove(document);
                self.followed_up.add(document, now);
            }
        }
        due.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{Message, State, SyncDoc as _};
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;
    use crate::observation::sync::Exchange;

    const SECOND: Duration = Duration::from_secs(1);

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    #[test]
    fn document_is_probed_twice_after_its_last_change() {
        let mut probes = Probes::default();
        let start = Instant::now();
        probes.changed.add(&key(1), start);
        probes.changed.add(&key(1), start + SECOND);
        assert_eq!(probes.take_due(start + PUSH_DELAY, Pace::UNLIMITED), []);
        assert_eq!(probes.take_due(start + SECOND + PUSH_DELAY, Pace::UNLIMITED), [key(1)]);
        assert_eq!(probes.take_due(start + SECOND * 5, Pace::UNLIMITED), []);
        assert_eq!(probes.take_due(start + SECOND * 6, Pace::UNLIMITED), [key(1)]);
        assert_eq!(probes.take_due(start + SECOND * 9, Pace::UNLIMITED), []);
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
    fn backlog_delays_neither_a_live_change_nor_a_requested_recheck() {
        let mut probes = Probes::default();
        let start = Instant::now();
        (2..5000).for_each(|number| probes.changed.add(&key(number), start));
        probes.requested.add(&key(0), start);
        probes.changed.add(&key(1), start + SECOND);
        let due = probes.take_due(start + SECOND * 4, Pace::UNLIMITED);
        assert!(due.contains(&key(0)) && due.contains(&key(1)), "{due:?}");
        assert_eq!((due.len(), probes.take_skipped()), (PROBES_PER_ROUND_MAX, false));

        probes.requested.add(&key(0), start + SECOND * 4);
        assert_eq!(probes.take_due(start + SECOND * 60, Pace::UNLIMITED), [key(0)]);
        assert!(probes.take_skipped(), "a check must cover the rest of the backlog");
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
