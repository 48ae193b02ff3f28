//! The exchanges of one link, and their share of the memory budget.
//!
//! A settled exchange only saves work: without it, the document is treated as on a new link, which costs at most a
//! larger filter or one more confirmation. Settled exchanges are therefore dropped when memory is short.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use super::exchange::Exchange;
use crate::device::timing::SPREAD_TIME;
use crate::memory::{Charge, MemoryBudget, Usage};

/// Maximum number of exchanges per link. At the limit, all are cleared.
const EXCHANGES_MAX: usize = 200_000;
/// Estimated memory of an exchange with one head, including its table slot and excluding its key.
const EXCHANGE_BYTES: usize = 384;
/// How long an exchange is kept after its last use, however short memory is. Devices that poll do so every five
/// seconds, and would otherwise get a confirmation each time.
const RETENTION_MIN: Duration = SPREAD_TIME;

/// A link's exchanges, by document.
pub(crate) struct ExchangeTable {
    /// Boxed, because up to half of a table's slots are empty.
    entries: HashMap<DocumentKey, Box<Entry>>,
    charge: Charge,
}

struct Entry {
    exchange: Exchange,
    used_at: Instant,
    /// The formation's newest ticket at that time.
    ticket: u64,
}

impl ExchangeTable {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self { entries: HashMap::new(), charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Returns a document's exchange.
    pub(crate) fn get(&self, document: &DocumentKey) -> Option<&Exchange> {
        self.entries.get(document).map(|entry| &entry.exchange)
    }

    /// Returns the number of documents with changes outstanding from the device.
    #[cfg(test)]
    pub(crate) fn incomplete(&self) -> usize {
        self.entries.values().filter(|entry| entry.exchange.is_incomplete()).count()
    }

    /// Removes and returns a document's exchange.
    pub(crate) fn take(&mut self, document: &DocumentKey) -> Option<Exchange> {
        let exchange = self.entries.remove(document)?.exchange;
        self.charge.subtract(entry_bytes(document));
        Some(exchange)
    }

    /// Stores an exchange that was taken or is new. `ticket` is the formation's newest.
    pub(crate) fn put(
        &mut self,
        document: &DocumentKey,
        exchange: Exchange,
        ticket: u64,
        now: Instant,
    ) {
        if self.entries.len() >= EXCHANGES_MAX {
            self.entries = HashMap::new();
            self.charge.set(0);
        }
        self.charge.add(entry_bytes(document));
        let entry = Entry { exchange, used_at: now, ticket };
        self.entries.insert(document.clone(), Box::new(entry));
    }

    /// Drops the settled exchanges that haven't been used recently.
    ///
    /// An exchange with uncommitted changes stays: if they can't be journaled, it identifies the link that must
    /// send them again.
    pub(crate) fn drop_settled(&mut self, committed: u64, now: Instant) {
        let dropped = self.entries.extract_if(|_, entry| {
            entry.ticket <= committed
                && now >= entry.used_at + RETENTION_MIN
                && entry.exchange.is_settled()
        });
        self.charge.subtract(dropped.map(|(document, _)| entry_bytes(&document)).sum());
        self.entries.shrink_to(2 * self.entries.len());
    }
}

fn entry_bytes(document: &DocumentKey) -> usize {
    EXCHANGE_BYTES + document.as_str().len()
}

#[cfg(test)]
mod tests {
    use super::super::orphan_budget::OrphanBudget;
    use super::*;

    #[test]
    fn only_old_settled_and_committed_exchanges_are_dropped() {
        let budget = MemoryBudget::of_bytes(0);
        let mut exchanges = ExchangeTable::new(&budget);
        let new = || Exchange::new(OrphanBudget::new(budget.clone()));
        let keys =
            ["docs:settled", "docs:uncommitted", "docs:probed"].map(DocumentKey::from_trusted);
        let kept = |all: &ExchangeTable| keys.each_ref().map(|key| all.get(key).is_some());
        let start = Instant::now();
        let mut probed = new();
        probed.expect_recheck();
        exchanges.put(&keys[0], new(), 1, start);
        exchanges.put(&keys[1], new(), 2, start);
        exchanges.put(&keys[2], probed, 1, start);

        exchanges.drop_settled(1, start);
        assert_eq!(kept(&exchanges), [true; 3]);
        exchanges.drop_settled(1, start + RETENTION_MIN);
        assert_eq!(kept(&exchanges), [false, true, true]);
        assert_eq!(budget.used(Usage::SyncState), entry_bytes(&keys[1]) + entry_bytes(&keys[2]));
    }
}
