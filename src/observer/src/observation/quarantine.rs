//! Documents on hold: after a failure, their changes are ignored for a while.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use crate::memory::{Charge, MemoryBudget, Usage};

/// Initial and maximum backoff before retrying a document that can't be journaled.
const HOLD_DURATION_MIN: Duration = Duration::from_secs(60);
const HOLD_DURATION_MAX: Duration = Duration::from_secs(600);
/// Maximum number of tracked documents, which is as many as can be outstanding on a device.
const HELD_MAX: usize = 200_000;
/// Estimated memory of a hold, including its table slot.
const HOLD_BYTES: usize = 64;

/// The documents on hold, each with the time of its next retry.
pub(super) struct Quarantine {
    /// By the hash of the key, to save memory. A collision only delays a document, which stays outstanding.
    holds: HashMap<u64, Hold>,
    charge: Charge,
}

#[derive(Clone, Copy)]
struct Hold {
    until: Instant,
    duration: Duration,
}

impl Quarantine {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self { holds: HashMap::new(), charge: budget.charge(Usage::SyncState, 0) }
    }

    /// Returns when a document's hold expires; `None` if it isn't on hold.
    pub(super) fn until(&self, document: &DocumentKey, now: Instant) -> Option<Instant> {
        if self.holds.is_empty() {
            return None;
        }
        let hold = self.holds.get(&self.holds.hasher().hash_one(document))?;
        (now < hold.until).then_some(hold.until)
    }

    /// Puts a document on hold, with exponential backoff. Returns whether the hold is new, so that the caller
    /// logs it once.
    pub(super) fn hold(&mut self, document: &DocumentKey, now: Instant) -> bool {
        let hash = self.holds.hasher().hash_one(document);
        let before = self.holds.remove(&hash);
        // A new hold displaces only one other. If it ended them all, they would all fail again and end each other.
        let is_full = self.holds.len() >= HELD_MAX;
        if is_full {
            self.holds.extract_if(|_, _| true).next();
        }
        let duration =
            before.map_or(HOLD_DURATION_MIN, |hold| (hold.duration * 2).min(HOLD_DURATION_MAX));
        self.holds.insert(hash, Hold { until: now + duration, duration });
        self.charge.set(self.holds.len() * HOLD_BYTES);
        before.is_none() && !is_full
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty() -> Quarantine {
        Quarantine::new(&MemoryBudget::of_bytes(1 << 30))
    }

    #[test]
    fn holds_back_off() {
        let mut held = empty();
        let key = DocumentKey::from_trusted("docs:1");
        let mut now = Instant::now();
        assert!(held.hold(&key, now));
        for delay in [HOLD_DURATION_MIN, HOLD_DURATION_MIN * 2, HOLD_DURATION_MIN * 4] {
            assert_eq!(held.until(&key, now), Some(now + delay));
            now += delay;
            assert_eq!(held.until(&key, now), None);
            assert!(!held.hold(&key, now), "a hold is logged only once");
        }
    }

    #[test]
    fn hold_beyond_the_limit_ends_only_one_other() {
        let mut held = empty();
        let now = Instant::now();
        let keys = (0..HELD_MAX + 10).map(|at| DocumentKey::from_trusted(format!("docs:{at}")));
        let keys = Vec::from_iter(keys);
        assert_eq!(keys.iter().filter(|key| held.hold(key, now)).count(), HELD_MAX);
        assert_eq!(keys.iter().filter(|key| held.until(key, now).is_some()).count(), HELD_MAX);
    }
}
