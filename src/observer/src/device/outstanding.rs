//! The documents that a device has announced and that the gateway hasn't stored.
//!
//! A device announces a change, and drives out of range before it has sent it. If that knowledge ended with the
//! connection, the formation would be `complete` without the change.
//!
//! The observation updates a document's entry after every message about it, from what it did with the message. An entry
//! ends only when the document is committed or deleted, or when the device turns out not to have it any more.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use automerge::ChangeHash;
use peat_gateway_state::ids::DocumentKey;

use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;

/// Maximum number of entries. Further documents are only counted, and found again by a check.
const ENTRIES_MAX: usize = 200_000;
/// Estimated memory of an entry, including its table slot and excluding its key.
const ENTRY_BYTES: usize = 192;
/// Maximum number of outstanding documents that a report names.
const SAMPLE_DOCUMENTS_MAX: usize = 20;
/// Maximum size of a key that a report names.
const SAMPLE_KEY_BYTES_MAX: usize = 256;
/// How long a live write may take before it counts. Otherwise a busy formation would never be complete.
const LIVE_WRITE_GRACE: Duration = Duration::from_secs(1);
/// How long documents over the quota wait before they are fetched again, if there is room for all of a device's.
const OVER_QUOTA_DELAY: Duration = Duration::from_secs(2);
/// The same if there is room for only some, so that most of the list is wasted.
const OVER_QUOTA_DELAY_IF_SCARCE: Duration = Duration::from_secs(300);

/// Why a document isn't stored yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// These changes have been requested, or the request is queued.
    Requested(Vec<ChangeHash>),
    /// Its snapshot waits to be decoded.
    Deferred,
    /// Its events wait for the commit of this ticket.
    Uncommitted(u64),
    /// The message was dropped. The document is fetched again at this time, or else after the next reconnect.
    Dropped(Option<Instant>),
    /// The formation has no room for it. It is fetched again when it `is_due`, or after the next reconnect.
    OverQuota { is_due: bool },
}

/// How the device announced a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub link: LinkId,
    /// Whether the document yields to live writes.
    pub is_backlog: bool,
    /// Whether the device may suppress a write that follows this one, so that a probe has to fetch it.
    pub needs_probe: bool,
}

struct Entry {
    pending: Pending,
    source: Source,
    updated_at: Instant,
    /// Whether a check has taken over. It either fetches the document, or finds that the device doesn't have it.
    is_refetched: bool,
}

impl Entry {
    fn is_over_quota(&self) -> bool {
        matches!(self.pending, Pending::OverQuota { .. })
    }
}

/// One device's outstanding documents.
pub(super) struct Outstanding {
    entries: HashMap<DocumentKey, Entry>,
    charge: Charge,
}

impl Outstanding {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self { entries: HashMap::new(), charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Returns how a document was announced, if the device's next message about it continues that exchange.
    pub(super) fn continued(&self, document: &DocumentKey, link: LinkId) -> Option<Source> {
        let entry = self.entries.get(document)?;
        (matches!(entry.pending, Pending::Requested(_)) && entry.source.link == link)
            .then_some(entry.source)
    }

    /// Returns how a document was announced.
    pub(super) fn source(&self, document: &DocumentKey) -> Option<Source> {
        self.entries.get(document).map(|entry| entry.source)
    }

    /// Records why a document isn't stored. Returns `false` if there is no room for its key.
    pub(super) fn insert(
        &mut self,
        document: &DocumentKey,
        pending: Pending,
        source: Source,
        now: Instant,
    ) -> bool {
        let entry = Entry { pending, source, updated_at: now, is_refetched: false };
        if let Some(known) = self.entries.get_mut(document) {
            // A device that keeps announcing a document without sending it mustn't keep it young.
            let is_stalled = matches!(entry.pending, Pending::Requested(_))
                && matches!(known.pending, Pending::Requested(_));
            let updated_at = if is_stalled { known.updated_at } else { now };
            *known = Entry { updated_at, ..entry };
        } else if self.entries.len() < ENTRIES_MAX {
            self.charge.add(entry_bytes(document));
            self.entries.insert(document.clone(), entry);
        } else {
            return false;
        }
        true
    }

    pub(super) fn remove(&mut self, document: &DocumentKey) {
        if self.entries.remove(document).is_some() {
            self.charge.subtract(entry_bytes(document));
        }
    }

    /// Records that what the device sent of a document was dropped after all.
    pub(super) fn mark_dropped(&mut self, document: &DocumentKey, retry_at: Instant) {
        // A document's later events are dropped because its first ones had no room, and would be again.
        if !self.is_over_quota(document) {
            self.mark(document, Pending::Dropped(Some(retry_at)));
        }
    }

    /// Replaces the reason why a document isn't stored, if it has an entry.
    pub(super) fn mark(&mut self, document: &DocumentKey, pending: Pending) {
        if let Some(entry) = self.entries.get_mut(document) {
            entry.pending = pending;
            entry.is_refetched = false;
        }
    }

    pub(super) fn is_over_quota(&self, document: &DocumentKey) -> bool {
        self.entries.get(document).is_some_and(Entry::is_over_quota)
    }

    /// Makes the documents over the quota due, if `room` makes that worthwhile. Returns whether there are any.
    pub(super) fn retry_over_quota(&mut self, room: u64, now: Instant) -> bool {
        let waiting = self.entries.values().filter(|entry| entry.is_over_quota()).count() as u64;
        let delay = if waiting <= room { OVER_QUOTA_DELAY } else { OVER_QUOTA_DELAY_IF_SCARCE };
        for entry in self.entries.values_mut() {
            if entry.is_over_quota() && now >= entry.updated_at + delay {
                entry.pending = Pending::OverQuota { is_due: true };
            }
        }
        waiting > 0
    }

    /// Marks the documents that were requested at least `age` ago as dropped.
    pub(super) fn give_up_on_requests(&mut self, age: Duration, now: Instant) {
        for entry in self.entries.values_mut().filter(|entry| now >= entry.updated_at + age) {
            if matches!(entry.pending, Pending::Requested(_)) {
                entry.pending = Pending::Dropped(Some(now));
            }
        }
    }

    /// Removes a document if `is_known` accepts all of the changes that were requested.
    pub(super) fn remove_if_known(
        &mut self,
        document: &DocumentKey,
        is_known: impl Fn(&ChangeHash) -> bool,
    ) {
        if let Some(Entry { pending: Pending::Requested(hashes), .. }) = self.entries.get(document)
            && hashes.iter().all(is_known)
        {
            self.remove(document);
        }
    }

    /// Removes the documents up to the `committed` ticket.
    pub(super) fn remove_committed(&mut self, committed: u64) {
        self.remove_where(
            |entry| matches!(entry.pending, Pending::Uncommitted(ticket) if ticket <= committed),
        );
    }

    /// Removes the documents that a finished check didn't find on the device, and returns them.
    pub(super) fn remove_refetched(&mut self) -> BTreeSet<DocumentKey> {
        let removed = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.is_refetched)
            .map(|(key, _)| key.clone())
            .collect::<BTreeSet<_>>();
        self.remove_where(|entry| entry.is_refetched);
        removed
    }

    pub(super) fn clear(&mut self) {
        self.remove_where(|_| true);
    }

    fn remove_where(&mut self, is_removed: impl Fn(&Entry) -> bool) {
        let removed = self.entries.extract_if(|_, entry| is_removed(entry));
        self.charge.subtract(removed.map(|(document, _)| entry_bytes(&document)).sum());
        self.entries.shrink_to(2 * self.entries.len());
    }

    /// Hands over the documents that only a list can bring back: those that were announced on a link that `is_closed`,
    /// and dropped ones that are due. `refetch` also gets whether the document was dropped.
    pub(super) fn refetch_due(
        &mut self,
        now: Instant,
        is_closed: impl Fn(LinkId) -> bool,
        mut refetch: impl FnMut(&DocumentKey, bool),
    ) {
        for (document, entry) in self.entries.iter_mut().filter(|(_, entry)| !entry.is_refetched) {
            entry.is_refetched = match entry.pending {
                Pending::Uncommitted(_) => false,
                Pending::Dropped(Some(retry_at)) => now >= retry_at,
                Pending::OverQuota { is_due: true } => true,
                _ => is_closed(entry.source.link),
            };
            if entry.is_refetched {
                let was_dropped = matches!(entry.pending, Pending::Dropped(_));
                refetch(document, was_dropped || entry.is_over_quota());
            }
        }
    }

    /// Returns the documents that were requested at or before `time`, each with its link, in order.
    pub(super) fn requested_until(
        &self,
        time: Instant,
    ) -> impl Iterator<Item = (LinkId, &DocumentKey)> {
        let due = self.entries.iter().filter(move |(_, entry)| {
            matches!(entry.pending, Pending::Requested(_))
                && entry.updated_at <= time
                && !entry.is_refetched
        });
        let due = due.map(|(document, entry)| (entry.source.link, document));
        BTreeSet::from_iter(due).into_iter()
    }

    /// Returns the number of documents with an entry. While `is_connected`, live writes count only once they are late.
    pub(super) fn count(&self, now: Instant, is_connected: bool) -> u64 {
        self.counted(now, is_connected).count() as u64
    }

    /// Returns the first keys of the documents that count, in order.
    pub(super) fn sample(&self, now: Instant, is_connected: bool) -> Vec<DocumentKey> {
        let mut first = BTreeSet::new();
        for document in self.counted(now, is_connected) {
            if first.len() < SAMPLE_DOCUMENTS_MAX {
                first.insert(document);
            } else if first.last().is_some_and(|last| document < *last) {
                first.insert(document);
                first.pop_last();
            }
        }
        // A command carries the reports of many devices.
        let short = first.into_iter().filter(|key| key.as_str().len() <= SAMPLE_KEY_BYTES_MAX);
        short.cloned().collect()
    }

    fn counted(&self, now: Instant, is_connected: bool) -> impl Iterator<Item = &DocumentKey> {
        self.entries.iter().filter_map(move |(document, entry)| {
            let is_on_time =
                matches!(entry.pending, Pending::Requested(_) | Pending::Uncommitted(_))
                    && now < entry.updated_at + LIVE_WRITE_GRACE;
            (!(is_connected && is_on_time && !entry.source.is_backlog)).then_some(document)
        })
    }
}

fn entry_bytes(document: &DocumentKey) -> usize {
    ENTRY_BYTES + document.as_str().len()
}
