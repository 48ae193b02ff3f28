//! Documents on hold: after a failure, their changes are ignored for a while.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

/// Initial and maximum backoff before retrying a document that can't be journaled.
const HOLD_DURATION_MIN: Duration = Duration::from_secs(60);
const HOLD_DURATION_MAX: Duration = Duration::from_secs(600);
/// Maximum number of tracked documents. At the limit, all holds are cleared and the documents are retried.
const HELD_MAX: usize = 10_000;

/// The documents on hold, each with the time of its next retry.
#[derive(Default)]
pub(super) struct Quarantine(HashMap<DocumentKey, Hold>);

#[derive(Clone, Copy)]
struct Hold {
    until: Instant,
    duration: Duration,
}

impl Quarantine {
    /// Returns when a document's hold expires; `None` if it isn't on hold.
    pub(super) fn until(&self, document: &DocumentKey, now: Instant) -> Option<Instant> {
        self.0.get(document).map(|hold| hold.until).filter(|until| now < *until)
    }

    /// Puts a document on hold, with exponential backoff. Returns whether the hold is new, so that the caller
    /// logs it once.
    pub(super) fn hold(&mut self, document: &DocumentKey, now: Instant) -> bool {
        if self.0.len() >= HELD_MAX {
            self.0.clear();
        }
        let before = self.0.get(document).copied();
        let duration =
            before.map_or(HOLD_DURATION_MIN, |hold| (hold.duration * 2).min(HOLD_DURATION_MAX));
        self.0.insert(document.clone(), Hold { until: now + duration, duration });
        before.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_back_off() {
        let mut held = Quarantine::default();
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
}
