//! One formation's replicas. The committed ones are in the node's cache, where any formation can evict them.
//!
//! A replica with uncommitted changes can't be rebuilt from the committed state, so it enters the cache only when
//! its newest ticket is committed.

use std::collections::BTreeMap;

use peat_gateway_state::ids::DocumentKey;

use crate::document::replica::Replica;
use crate::memory::{CachedReplica, FormationCache, MemoryBudget};

/// The loaded replicas, by document.
pub(super) struct Replicas {
    cache: FormationCache,
    uncommitted: BTreeMap<DocumentKey, CachedReplica>,
    /// The uncommitted replicas by their newest ticket. A ticket belongs to one document.
    tickets: BTreeMap<u64, DocumentKey>,
}

impl Replicas {
    pub(super) fn new(budget: MemoryBudget) -> Self {
        let cache = FormationCache::new(budget);
        Self { cache, uncommitted: BTreeMap::new(), tickets: BTreeMap::new() }
    }

    /// Reads a replica, without counting that as a use. `read` may run under the cache's lock and must be brief.
    pub(super) fn peek<T>(
        &self,
        document: &DocumentKey,
        read: impl FnOnce(&Replica) -> T,
    ) -> Option<T> {
        match self.uncommitted.get(document) {
            Some(cached) => Some(read(&cached.replica)),
            None => self.cache.peek(document, read),
        }
    }

    /// Returns the newest ticket of a replica with uncommitted changes.
    pub(super) fn uncommitted_ticket(&self, document: &DocumentKey) -> Option<u64> {
        self.uncommitted.get(document).map(|cached| cached.replica.newest_ticket)
    }

    /// Returns the documents with uncommitted changes.
    pub(super) fn uncommitted_documents(&self) -> impl Iterator<Item = &DocumentKey> {
        self.uncommitted.keys()
    }

    /// Removes a replica for processing. Return it with [`Replicas::put`].
    pub(super) fn take(&mut self, document: &DocumentKey) -> Option<Replica> {
        let Some(cached) = self.uncommitted.remove(document) else {
            return self.cache.take(document).map(|cached| *cached.replica);
        };
        self.tickets.remove(&cached.replica.newest_ticket);
        Some(*cached.replica)
    }

    /// Stores a replica that was taken or loaded, and evicts others if the budget is exceeded.
    pub(super) fn put(&mut self, document: DocumentKey, replica: Replica, committed: u64) {
        let ticket = replica.newest_ticket;
        let cached = self.cache.charge(replica);
        if ticket <= committed {
            self.cache.insert(document, cached);
        } else {
            self.tickets.insert(ticket, document.clone());
            self.uncommitted.insert(document, cached);
        }
        self.cache.evict();
    }

    /// Moves the replicas whose changes are now committed to the cache.
    pub(super) fn committed(&mut self, ticket: u64) {
        while let Some(oldest) = self.tickets.first_entry().filter(|entry| *entry.key() <= ticket) {
            if let Some((document, cached)) = self.uncommitted.remove_entry(&oldest.remove()) {
                self.cache.insert(document, cached);
            }
        }
        self.cache.evict();
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::Hash32;

    use super::*;
    use crate::memory::Usage;

    fn key(number: u64) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    /// Returns a replica that isn't small.
    fn replica(ticket: u64) -> Replica {
        let mut replica = Replica::default();
        (0..=10).for_each(|byte| assert!(replica.record_event(Hash32([byte; 32]))));
        replica.newest_ticket = ticket;
        replica
    }

    fn budget_for(replicas: usize) -> MemoryBudget {
        // A quarter is reserved for sync state.
        MemoryBudget::of_bytes((replicas * replica(0).memory_bytes() * 4 / 3) as u64)
    }

    fn loaded(replicas: &Replicas) -> Vec<u64> {
        (0..10).filter(|number| replicas.peek(&key(*number), |_| ()).is_some()).collect()
    }

    #[test]
    fn busy_formation_evicts_the_least_recently_used_replicas_of_an_idle_one() {
        let budget = budget_for(4);
        let mut idle = Replicas::new(budget.clone());
        let mut busy = Replicas::new(budget);
        (0..3).for_each(|number| idle.put(key(number), replica(0), 0));
        let used = idle.take(&key(0)).unwrap();
        idle.put(key(0), used, 0);
        (0..3).for_each(|number| busy.put(key(number), replica(0), 0));
        assert_eq!((loaded(&idle), loaded(&busy)), (vec![0], vec![0, 1, 2]));
    }

    #[test]
    fn backlog_of_small_documents_evicts_only_small_replicas() {
        let budget = MemoryBudget::of_bytes(8 * Replica::default().memory_bytes() as u64);
        let mut writing = Replicas::new(budget.clone());
        writing.put(key(0), replica(0), 0);
        // The second backlog gets the share that the first one released.
        for _ in 0..2 {
            let mut backlog = Replicas::new(budget.clone());
            (0..10).for_each(|number| backlog.put(key(number), Replica::default(), 0));
            assert_eq!((loaded(&writing), loaded(&backlog)), (vec![0], vec![8, 9]));
        }
    }

    #[test]
    fn uncommitted_replica_is_evicted_only_after_its_commit() {
        let budget = budget_for(2);
        let mut waiting = Replicas::new(budget.clone());
        let mut busy = Replicas::new(budget.clone());
        (1..=3).for_each(|ticket| waiting.put(key(ticket), replica(ticket), 0));
        waiting.take(&key(1)).unwrap();
        waiting.put(key(1), replica(4), 0);
        (0..5).for_each(|number| busy.put(key(number), replica(0), 0));
        assert_eq!((loaded(&waiting), loaded(&busy)), (vec![1, 2, 3], vec![4]));
        assert!(budget.is_exhausted());

        waiting.committed(3);
        busy.put(key(5), replica(0), 0);
        assert_eq!((loaded(&waiting), loaded(&busy)), (vec![1], vec![5]));
        assert!(!budget.is_exhausted());
    }

    #[test]
    fn restarted_formation_never_sees_earlier_replicas() {
        let budget = budget_for(4);
        let mut stopping = Replicas::new(budget.clone());
        stopping.put(key(0), replica(0), 0);
        stopping.put(key(1), replica(1), 0);
        assert!(loaded(&Replicas::new(budget.clone())).is_empty());
        drop(stopping);
        assert_eq!(budget.used(Usage::Replicas), 0);
    }

    #[test]
    fn replica_that_exceeds_the_budget_stays_until_another_is_used() {
        let mut replicas = Replicas::new(MemoryBudget::of_bytes(1));
        for number in 0..2 {
            replicas.put(key(number), replica(0), 0);
            assert_eq!(loaded(&replicas), [number]);
        }
    }
}
