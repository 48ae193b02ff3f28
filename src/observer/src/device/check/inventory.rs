//! The documents that a device is known to have, and which of them a check still has to fetch.

use std::collections::BTreeMap;
use std::ops::Range;

use super::index::Index;
use crate::memory::{Charge, MemoryBudget, Usage};

/// Estimated memory of an entry.
const ENTRY_BYTES: usize = 16;

/// What the gateway knows about its copy of a document, in the order in which documents are fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// The device announced changes on a link that was lost before they arrived.
    Interrupted,
    /// The gateway has no copy.
    Missing,
    /// Like `Unchecked`, in a critical collection.
    Critical,
    /// The device hasn't reported its version since the check began.
    Unchecked,
    /// The device has reported its version, but may have written since without telling the gateway.
    Stale,
    /// The device has reported its version.
    Current,
}

/// A device's documents by position, with a count for each status.
pub(super) struct Inventory {
    documents: BTreeMap<u64, Status>,
    counts: [usize; Status::Current as usize + 1],
    charge: Charge,
}

impl Inventory {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        let charge = budget.charge(Usage::SyncState, 0);
        Self { documents: BTreeMap::new(), counts: Default::default(), charge }
    }

    pub(super) fn len(&self) -> usize {
        self.documents.len()
    }

    pub(super) fn positions(&self) -> impl Iterator<Item = u64> {
        self.documents.keys().copied()
    }

    pub(super) fn count(&self, statuses: &[Status]) -> usize {
        statuses.iter().map(|status| self.counts[*status as usize]).sum()
    }

    pub(super) fn get(&self, position: u64) -> Option<Status> {
        self.documents.get(&position).copied()
    }

    /// Sets a document's status, and returns the previous one.
    pub(super) fn set(&mut self, position: u64, status: Status) -> Option<Status> {
        let before = self.documents.insert(position, status);
        self.counts[status as usize] += 1;
        match before {
            Some(before) => self.counts[before as usize] -= 1,
            None => self.charge.add(ENTRY_BYTES),
        }
        before
    }

    pub(super) fn remove(&mut self, position: u64) {
        if let Some(status) = self.documents.remove(&position) {
            self.counts[status as usize] -= 1;
            self.charge.subtract(ENTRY_BYTES);
        }
    }

    /// Removes the documents that the device hasn't reported.
    pub(super) fn retain_current(&mut self) {
        self.documents.retain(|_, status| *status == Status::Current);
        self.counts = Default::default();
        self.counts[Status::Current as usize] = self.documents.len();
        self.charge.set(self.documents.len() * ENTRY_BYTES);
    }

    /// Gives all documents with one status another.
    pub(super) fn replace_all(&mut self, from: Status, to: Status) {
        self.documents
            .values_mut()
            .filter(|status| **status == from)
            .for_each(|status| *status = to);
        self.counts[to as usize] += std::mem::take(&mut self.counts[from as usize]);
    }

    /// Records that the device has exactly the documents at the sorted `positions` within a range. Returns how many of
    /// them the gateway lacks, and whether a document to be fetched has vanished.
    pub(super) fn set_range(
        &mut self,
        range: Range<u64>,
        positions: &[u64],
        index: &Index,
    ) -> (u64, bool) {
        let vanished = self.documents.range(range).filter(|(position, status)| {
            **status != Status::Current && positions.binary_search(position).is_err()
        });
        let vanished: Vec<u64> = vanished.map(|(position, _)| *position).collect();
        vanished.iter().for_each(|position| self.remove(*position));
        let mut missing = 0;
        for &position in positions {
            let status = self.get(position).unwrap_or_else(|| match index.is_critical(position) {
                None => Status::Missing,
                Some(true) => Status::Critical,
                Some(false) => Status::Unchecked,
            });
            self.set(position, status);
            missing += u64::from(status == Status::Missing);
        }
        (missing, !vanished.is_empty())
    }

    /// Returns the first `limit` documents with a status, each with whether it directly follows the previous one.
    pub(super) fn first(&self, wanted: Status, limit: usize) -> impl Iterator<Item = (u64, bool)> {
        let mut follows = false;
        let found = self.documents.iter().filter_map(move |(position, status)| {
            let is_wanted = *status == wanted;
            let follows = std::mem::replace(&mut follows, is_wanted);
            is_wanted.then_some((*position, follows))
        });
        found.take(limit.min(self.count(&[wanted])))
    }
}
