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
pub(super) struct HeldDocuments(HashMap<DocumentKey, Hold>);

#[derive(Clone, Copy)]
struct Hold {
    until: Instant,
    duration: Duration,
    /// Whether the document must be requested from devices once the hold expires.
    is_missed: bool,
}

impl HeldDocuments {
    /// Whether a document is on hold.
    pub(super) fn contains(&self, document: &DocumentKey, now: Instant) -> bool {
        self.0.get(document).is_some_and(|hold| now < hold.until)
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
        self.0.insert(document.clone(), Hold { until: now + duration, duration, is_missed: true });
        before.is_none()
    }

    /// Whether a hold has expired since the last call. The document must then be requested, because devices
    /// don't repeat an offer that got no reply.
    pub(super) fn take_missed(&mut self, now: Instant) -> bool {
        let mut is_missed = false;
        for hold in self.0.values_mut().filter(|hold| hold.is_missed && now >= hold.until) {
            hold.is_missed = false;
            is_missed = true;
        }
        is_missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_is_retried_once_per_hold_with_backoff() {
        let (mut held, key) = (HeldDocuments::default(), DocumentKey::from_trusted("docs:1"));
        let mut now = Instant::now();
        assert!(held.hold(&key, now));
        for delay in [HOLD_DURATION_MIN, HOLD_DURATION_MIN * 2, HOLD_DURATION_MIN * 4] {
            assert!(held.contains(&key, now) && !held.take_missed(now));
            now += delay;
            assert!(!held.contains(&key, now) && held.take_missed(now) && !held.take_missed(now));
            assert!(!held.hold(&key, now), "a hold is logged only once");
        }
    }
}
