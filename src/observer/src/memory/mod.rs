//! The memory budget that all formations on a node share (ADR 0047).
//!
//! ```text
//!  sync state ── over its quarter ──► links drop their settled exchanges
//!  frames, events, deliveries ── each over its eighth ──► large ones wait (`backpressure`)
//!  these, buffers and replicas ── over the rest ──► the least recently used replicas are evicted
//!                                                    └─ still over ──► formations read input only as they commit it
//! ```
//!
//! Sizes are estimates. Whatever uses memory holds a [`Charge`], so nothing stays counted after it is dropped.

mod backpressure;
mod replica_cache;

use std::fmt;
use std::sync::Arc;

use peat_gateway_host::metrics::catalog;
use prometheus::{IntCounter, IntGauge, Registry};

use backpressure::Backpressure;
use replica_cache::ReplicaCache;
pub(crate) use replica_cache::{CachedReplica, FormationCache};

/// A node's memory budget, with its metrics and its replica cache. Cheap to clone.
#[derive(Clone)]
pub struct MemoryBudget(Arc<Shared>);

/// The gauges are the counters that decisions are based on, so the metrics can't drift from them.
struct Shared {
    limit: IntGauge,
    replicas: IntGauge,
    sync_state: IntGauge,
    buffers: IntGauge,
    frames: IntGauge,
    events: IntGauge,
    deliveries: IntGauge,
    loads: IntCounter,
    evictions: IntCounter,
    cache: ReplicaCache,
    backpressure: Backpressure,
}

/// What memory is used for.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    /// Loaded documents.
    Replicas,
    /// What the gateway knows about each device's copy of each document.
    SyncState,
    /// Changes and snapshots that wait for their ancestors or their turn.
    Buffers,
    /// Payloads that are being received or wait to be decoded.
    Frames,
    /// Events, with their images, that aren't committed yet.
    Events,
    /// Encoded events that sinks haven't delivered yet.
    Deliveries,
}

impl MemoryBudget {
    /// The budget until [`MemoryBudget::set_limit`] is called.
    pub const DEFAULT_BYTES: u64 = 512 << 20;

    /// Creates a budget and adds its metrics to the registry.
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let limit = catalog::MESH_MEMORY_BUDGET.int_gauge();
        let used = catalog::MESH_MEMORY_USED.int_gauge_vec();
        let loads = catalog::MESH_REPLICA_LOADS.int_counter();
        let evictions = catalog::MESH_REPLICA_EVICTIONS.int_counter();
        registry.register(Box::new(limit.clone()))?;
        registry.register(Box::new(used.clone()))?;
        registry.register(Box::new(loads.clone()))?;
        registry.register(Box::new(evictions.clone()))?;
        let [replicas, sync_state, buffers, frames, events, deliveries] =
            ["replicas", "sync_state", "buffers", "frames", "events", "deliveries"]
                .map(|kind| used.with_label_values(&[kind]));
        let cache = ReplicaCache::default();
        let budget = Self(Arc::new(Shared {
            limit,
            replicas,
            sync_state,
            buffers,
            frames,
            events,
            deliveries,
            backpressure: Backpressure::default(),
            loads,
            evictions,
            cache,
        }));
        budget.set_limit(Self::DEFAULT_BYTES);
        Ok(budget)
    }

    /// Sets the budget. Replicas over the new limit are evicted when the next one is cached.
    pub fn set_limit(&self, bytes: u64) {
        self.0.limit.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Counts `bytes` against the budget until the result is dropped.
    pub(crate) fn charge(&self, usage: Usage, bytes: usize) -> Charge {
        let mut charge = Charge { gauge: self.gauge(usage).clone(), bytes: 0 };
        charge.set(bytes);
        charge
    }

    /// Counts a replica that was built from the committed state.
    pub(crate) fn record_load(&self) {
        self.0.loads.inc();
    }

    /// Returns the bytes that are in use for one purpose.
    pub(crate) fn used(&self, usage: Usage) -> usize {
        usize::try_from(self.gauge(usage).get()).unwrap_or(0)
    }

    /// Returns the budget in bytes.
    pub(crate) fn limit(&self) -> usize {
        usize::try_from(self.0.limit.get()).unwrap_or(usize::MAX)
    }

    /// Whether sync state should be dropped where possible.
    pub(crate) fn has_excess_sync_state(&self) -> bool {
        self.used(Usage::SyncState) > self.sync_state_share()
    }

    /// Returns the bytes that are reserved for sync state. Replicas can't borrow them: evictions leave small holes
    /// in the heap, which the tables of sync state can't reuse.
    fn sync_state_share(&self) -> usize {
        self.limit() / 4
    }

    /// Returns the bytes that cached small replicas may use.
    fn small_replica_share(&self) -> usize {
        self.limit() / 4
    }

    /// Whether replicas and input exceed their share. Some sync state can't be dropped, so they always get a
    /// quarter of the budget.
    fn is_full(&self) -> bool {
        let limit = self.limit();
        let sync_state = self.used(Usage::SyncState).max(self.sync_state_share());
        let share = limit.saturating_sub(sync_state).max(limit / 4);
        let observed = [Usage::Replicas, Usage::Buffers, Usage::Frames, Usage::Events]
            .map(|usage| self.used(usage));
        // Sinks whose destinations are down must not slow the observer.
        observed.iter().sum::<usize>() + self.used(Usage::Deliveries).min(self.input_share())
            > share
    }

    /// Whether the budget is exceeded although nothing is left to evict.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_full() && !self.0.cache.can_evict()
    }

    fn gauge(&self, usage: Usage) -> &IntGauge {
        match usage {
            Usage::Replicas => &self.0.replicas,
            Usage::SyncState => &self.0.sync_state,
            Usage::Buffers => &self.0.buffers,
            Usage::Frames => &self.0.frames,
            Usage::Events => &self.0.events,
            Usage::Deliveries => &self.0.deliveries,
        }
    }

    /// Returns a budget whose metrics aren't exported.
    #[cfg(test)]
    pub(crate) fn of_bytes(bytes: u64) -> Self {
        let budget = Self::register(&Registry::new()).expect("the registry is empty");
        budget.set_limit(bytes);
        budget
    }
}

impl fmt::Debug for MemoryBudget {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("MemoryBudget").field("limit", &self.limit()).finish_non_exhaustive()
    }
}

/// Memory that counts against the budget until this is dropped.
pub(crate) struct Charge {
    gauge: IntGauge,
    bytes: usize,
}

impl Charge {
    /// Returns the bytes that are counted.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the bytes that are counted.
    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.gauge.add(bytes as i64 - self.bytes as i64);
            self.bytes = bytes;
        }
    }

    /// Counts more bytes.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.set(self.bytes + bytes);
    }

    /// Counts fewer bytes.
    pub(crate) fn subtract(&mut self, bytes: usize) {
        self.set(self.bytes - bytes);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_get_between_one_and_three_quarters_of_the_budget() {
        for (sync_state, share) in [(0, 75), (25, 75), (26, 74), (200, 25)] {
            let budget = MemoryBudget::of_bytes(100);
            let _sync_state = budget.charge(Usage::SyncState, sync_state);
            assert_eq!(budget.has_excess_sync_state(), sync_state > 25);
            let mut replicas = budget.charge(Usage::Replicas, share);
            assert!(!budget.is_full(), "{sync_state}");
            replicas.add(1);
            assert!(budget.is_full(), "{sync_state}");
        }
    }
}
