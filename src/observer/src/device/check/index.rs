//! The IDs of a formation's stored documents, for comparison with a device's.
//!
//! The index only decides what is fetched first: a device's IDs are always taken from its own response, or from a
//! fingerprint that proves them. It is loaded when a check needs it, and dropped afterward.

use std::collections::BTreeMap;
use std::ops::Range;

use peat_gateway_mesh::negentropy::{ItemId, item_id, position};
use peat_gateway_state::ids::DocumentKey;

use crate::device::is_critical;
use crate::memory::{Charge, MemoryBudget, Usage};

/// Estimated memory of an entry.
const ENTRY_BYTES: usize = 64;

/// The documents that aren't deleted, by position.
pub(crate) struct Index {
    documents: BTreeMap<u64, Indexed>,
    charge: Charge,
}

struct Indexed {
    id: ItemId,
    is_critical: bool,
}

impl Index {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self { documents: BTreeMap::new(), charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Adds a document. Returns its position if it is new.
    pub(crate) fn insert(&mut self, document: &DocumentKey) -> Option<u64> {
        let id = item_id(document.as_str());
        let indexed = Indexed { id, is_critical: is_critical(document) };
        let is_new = self.documents.insert(position(&id), indexed).is_none();
        self.charge.set(self.documents.len() * ENTRY_BYTES);
        is_new.then(|| position(&id))
    }

    pub(in crate::device) fn remove(&mut self, document: &DocumentKey) {
        self.documents.remove(&super::position_of(document));
    }

    pub(super) fn len(&self) -> usize {
        self.documents.len()
    }

    /// Returns whether the document at a position is critical; `None` if it isn't stored.
    pub(super) fn is_critical(&self, position: u64) -> Option<bool> {
        self.documents.get(&position).map(|indexed| indexed.is_critical)
    }

    pub(super) fn ids(&self, range: Range<u64>) -> impl Iterator<Item = &ItemId> {
        self.documents.range(range).map(|(_, indexed)| &indexed.id)
    }
}
