//! Versions whose decision waits for more evidence.
//!
//! A relay often reports a version just before its writer does, or just before it catches up. Marking the document as
//! diverged for that moment would flag a disagreement that nobody has. While it waits, the version is outstanding.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use automerge::ChangeHash;
use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

use crate::device::timing::POLL_INTERVAL;
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;

/// How long a version waits. That includes a probe of the source, which is sent after 2 to 3 s.
pub(crate) const DECISION_DELAY: Duration = POLL_INTERVAL;
/// Maximum memory of a formation's waiting versions. Further ones are decided immediately.
const UNDECIDED_BYTES_MAX: usize = 16 << 20;
/// Estimated memory of an entry, without its key and its content.
const ENTRY_BYTES: usize = 256;

/// A version that waits.
pub(crate) struct UndecidedVersion {
    /// The heads of the version, sorted so that a repeated report or a new current version can be compared with them.
    pub heads: Vec<ChangeHash>,
    pub saved: Bytes,
    pub is_live: bool,
    /// Whether a live write of the source, or a live deletion, has arrived since the device reported it.
    pub is_outdated: bool,
}

/// The waiting versions of one formation, at most one for each document and link.
pub(crate) struct UndecidedVersions {
    waiting: BTreeMap<(DocumentKey, LinkId), (UndecidedVersion, Instant)>,
    deadlines: BTreeSet<(Instant, DocumentKey, LinkId)>,
    charge: Charge,
}

impl UndecidedVersions {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self {
            waiting: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            charge: budget.charge(Usage::Buffers, 0),
        }
    }

    /// Makes a version wait instead of the link's previous one. Returns `false` if there is no room.
    pub(crate) fn insert(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        version: UndecidedVersion,
        now: Instant,
    ) -> bool {
        self.remove(link, document);
        if self.charge.bytes() + bytes(document, &version) > UNDECIDED_BYTES_MAX {
            return false;
        }
        self.charge.add(bytes(document, &version));
        self.deadlines.insert((now + DECISION_DELAY, document.clone(), link));
        self.waiting.insert((document.clone(), link), (version, now + DECISION_DELAY));
        true
    }

    pub(crate) fn get(&self, link: LinkId, document: &DocumentKey) -> Option<&UndecidedVersion> {
        if self.waiting.is_empty() {
            return None;
        }
        self.waiting.get(&(document.clone(), link)).map(|(version, _)| version)
    }

    pub(crate) fn remove(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
    ) -> Option<UndecidedVersion> {
        self.get(link, document)?;
        let (version, deadline) = self.waiting.remove(&(document.clone(), link))?;
        self.deadlines.remove(&(deadline, document.clone(), link));
        self.charge.subtract(bytes(document, &version));
        Some(version)
    }

    /// Records a document's new version, and ends the wait of those that equal it. Returns their links.
    pub(crate) fn record_current(
        &mut self,
        document: &DocumentKey,
        heads: &[ChangeHash],
        is_live_write: bool,
    ) -> Vec<LinkId> {
        let mut confirmed = Vec::new();
        for ((_, link), (version, _)) in
            self.waiting.range_mut((document.clone(), 0)..=(document.clone(), LinkId::MAX))
        {
            version.is_outdated |= is_live_write;
            confirmed.extend((version.heads == heads).then_some(*link));
        }
        confirmed.iter().for_each(|link| drop(self.remove(*link, document)));
        confirmed
    }

    /// Returns when the next version must be decided.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, ..)| *deadline)
    }

    /// Takes a version that must be decided.
    pub(crate) fn take_due(
        &mut self,
        now: Instant,
    ) -> Option<(LinkId, DocumentKey, UndecidedVersion)> {
        let (_, document, link) =
            self.deadlines.first().filter(|(deadline, ..)| *deadline <= now)?.clone();
        self.remove(link, &document).map(|version| (link, document, version))
    }

    pub(crate) fn has_link(&self, link: LinkId) -> bool {
        self.waiting.keys().any(|(_, other)| *other == link)
    }

    pub(crate) fn forget_link(&mut self, link: LinkId) {
        let documents: Vec<_> =
            self.waiting.keys().filter(|(_, other)| *other == link).cloned().collect();
        documents.iter().for_each(|(document, _)| drop(self.remove(link, document)));
    }
}

fn bytes(document: &DocumentKey, version: &UndecidedVersion) -> usize {
    ENTRY_BYTES + 2 * document.as_str().len() + version.saved.len()
}
