//! One LRU cache for the committed replicas of all formations.
//!
//! Any formation may evict any entry. A replica is removed from the cache while it is used, and dropped only after
//! the lock is released, so the lock covers only map operations.
//!
//! Small replicas are quick to load again, so they get only part of the cache. A backlog
//! of small documents then leaves the rest to the replicas that are expensive to load.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use peat_gateway_state::ids::DocumentKey;

use super::{Charge, MemoryBudget, Usage};
use crate::document::replica::Replica;

/// A replica that counts against the budget.
pub(crate) struct CachedReplica {
    pub replica: Box<Replica>,
    charge: Charge,
}

#[derive(Default)]
pub(super) struct ReplicaCache(Mutex<Entries>);

/// B-trees release their memory as entries are evicted, whereas a hash table would keep its peak size.
#[derive(Default)]
struct Entries {
    /// The replicas of each [`FormationCache`], with their keys in `order`.
    formations: HashMap<u64, BTreeMap<DocumentKey, (u64, CachedReplica)>>,
    /// The formation and document of each replica, least recently used first.
    order: BTreeMap<u64, (u64, DocumentKey)>,
    /// The keys in `order` of the small replicas, and their total size.
    small: BTreeSet<u64>,
    small_bytes: usize,
    /// The latest number given to a formation or a use.
    counter: u64,
}

impl ReplicaCache {
    /// Whether [`FormationCache::evict`] would find a replica.
    pub(super) fn can_evict(&self) -> bool {
        self.lock().can_evict()
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entries {
    /// The most recently used replica stays even if it exceeds the budget, so that it isn't loaded for every change.
    fn can_evict(&self) -> bool {
        self.order.len() > 1
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    fn remove(&mut self, formation: u64, document: &DocumentKey) -> Option<CachedReplica> {
        let (used, cached) = self.formations.get_mut(&formation)?.remove(document)?;
        self.unlink(used, &cached);
        Some(cached)
    }

    /// Removes a replica from the eviction order.
    fn unlink(&mut self, used: u64, cached: &CachedReplica) {
        self.order.remove(&used);
        if self.small.remove(&used) {
            self.small_bytes -= cached.charge.bytes();
        }
    }

    /// Removes the next replica to evict, if a limit is exceeded.
    fn remove_excess(&mut self, budget: &MemoryBudget) -> Option<CachedReplica> {
        let used = if self.small.len() > 1 && self.small_bytes > budget.small_replica_share() {
            *self.small.first()?
        } else if self.can_evict() && budget.is_full() {
            *self.order.first_key_value()?.0
        } else {
            return None;
        };
        let (formation, document) = self.order.remove(&used)?;
        self.remove(formation, &document)
    }
}

/// One observation's part of the cache. Dropping it removes its replicas. A restarted formation gets a new part, so
/// it never sees a replica from before the restart.
pub(crate) struct FormationCache {
    budget: MemoryBudget,
    id: u64,
}

impl FormationCache {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        let id = budget.0.cache.lock().next_number();
        Self { budget, id }
    }

    /// Counts a replica against the budget, without caching it.
    pub(crate) fn charge(&self, replica: Replica) -> CachedReplica {
        let charge = self.budget.charge(Usage::Replicas, replica.memory_bytes());
        CachedReplica { replica: Box::new(replica), charge }
    }

    /// Reads a replica, without counting that as a use. `read` runs under the lock and must be brief.
    pub(crate) fn peek<T>(
        &self,
        document: &DocumentKey,
        read: impl FnOnce(&Replica) -> T,
    ) -> Option<T> {
        let entries = self.entries();
        entries.formations.get(&self.id)?.get(document).map(|(_, cached)| read(&cached.replica))
    }

    /// Removes a replica.
    pub(crate) fn take(&self, document: &DocumentKey) -> Option<CachedReplica> {
        self.entries().remove(self.id, document)
    }

    /// Inserts a replica as the most recently used. All of its changes must be committed.
    pub(crate) fn insert(&self, document: DocumentKey, cached: CachedReplica) {
        let mut entries = self.entries();
        let replaced = entries.remove(self.id, &document);
        let used = entries.next_number();
        entries.order.insert(used, (self.id, document.clone()));
        if cached.replica.is_small() {
            entries.small.insert(used);
            entries.small_bytes += cached.charge.bytes();
        }
        entries.formations.entry(self.id).or_default().insert(document, (used, cached));
        drop(entries);
        drop(replaced);
    }

    /// Evicts the least recently used replicas of any formation while a limit is exceeded.
    pub(crate) fn evict(&self) {
        loop {
            let mut entries = self.entries();
            let oldest = entries.remove_excess(&self.budget);
            let Some(CachedReplica { replica, charge }) = oldest else { return };
            // Released first, so that other threads don't evict more while the replica is being dropped.
            drop(charge);
            drop(entries);
            drop(replica);
            self.budget.0.evictions.inc();
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.budget.0.cache.lock()
    }
}

impl Drop for FormationCache {
    fn drop(&mut self) {
        let mut entries = self.entries();
        let replicas = entries.formations.remove(&self.id).unwrap_or_default();
        for (used, cached) in replicas.values() {
            entries.unlink(*used, cached);
        }
        drop(entries);
        drop(replicas);
    }
}
