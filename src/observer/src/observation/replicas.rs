//! An LRU cache of one formation's replicas.

use std::hash::RandomState;

use lru::LruCache;
use peat_gateway_state::ids::DocumentKey;

use crate::document::replica::Replica;

/// Maximum number of cached replicas per formation. Others are rebuilt from the committed state when a
/// device mentions them.
const REPLICAS_MAX: usize = 4096;
/// Maximum estimated memory of one formation's replicas, in bytes.
const REPLICA_BYTES_MAX: usize = 128 << 20;

/// The cached replicas, by document.
pub(super) struct Replicas {
    /// Unbounded, because [`Replicas::put`] chooses what to evict. Uses SipHash, because devices choose the keys.
    slots: LruCache<DocumentKey, Slot, RandomState>,
    bytes: usize,
}

struct Slot {
    replica: Replica,
    counted_bytes: usize,
}

impl Default for Replicas {
    fn default() -> Self {
        Self { slots: LruCache::unbounded_with_hasher(RandomState::new()), bytes: 0 }
    }
}

impl Replicas {
    /// Returns a replica, without counting that as a use.
    pub(super) fn peek(&self, document: &DocumentKey) -> Option<&Replica> {
        self.slots.peek(document).map(|slot| &slot.replica)
    }

    /// Removes a replica for processing. Return it with [`Replicas::put`].
    pub(super) fn take(&mut self, document: &DocumentKey) -> Option<Replica> {
        let slot = self.slots.pop(document)?;
        self.bytes -= slot.counted_bytes;
        Some(slot.replica)
    }

    /// Inserts a replica as the most recently used, and evicts the least recently used ones over the limits.
    ///
    /// A replica with uncommitted changes is never evicted, because the committed state couldn't rebuild it.
    pub(super) fn put(&mut self, document: DocumentKey, replica: Replica, committed: u64) {
        let counted_bytes = replica.memory_bytes();
        self.bytes += counted_bytes;
        if let Some(replaced) = self.slots.put(document, Slot { replica, counted_bytes }) {
            self.bytes -= replaced.counted_bytes;
        }
        while self.slots.len() > REPLICAS_MAX || self.bytes > REPLICA_BYTES_MAX {
            // The first entry is the one that was just inserted, which stays even if it exceeds the limit.
            let mut others = self.slots.iter().skip(1);
            let oldest = others.rfind(|(_, slot)| slot.replica.newest_ticket <= committed);
            let Some(document) = oldest.map(|(document, _)| document.clone()) else { break };
            self.take(&document);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_replicas_are_evicted_unless_uncommitted() {
        let mut replicas = Replicas::default();
        let key = |number: usize| DocumentKey::from_trusted(format!("docs:{number}"));
        let mut uncommitted = Replica::default();
        uncommitted.newest_ticket = 9;
        replicas.put(key(0), uncommitted, 8);
        for number in 1..=REPLICAS_MAX + 10 {
            replicas.put(key(number), Replica::default(), 8);
        }
        assert_eq!(replicas.slots.len(), REPLICAS_MAX);
        assert!(replicas.take(&key(0)).is_some(), "it has uncommitted changes");
        assert!(replicas.take(&key(1)).is_none(), "it was the least recently used");
        assert!(replicas.take(&key(REPLICAS_MAX)).is_some());
    }
}
