//! Recognizes the documents that a device updates every few seconds, such as positions.
//!
//! By their number or their size, such updates can look like a burst that a slow link has spread out. But a burst has
//! many documents, or repeats one as fast as the device's cooldown allows.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

/// Pushes that are closer than this may hide many more writes, each of which counts toward the device's limit.
const PERIOD_MIN: Duration = Duration::from_millis(150);
/// How long a document is remembered.
const PERIOD_MAX: Duration = Duration::from_secs(6);
/// Maximum number of documents. With that many, no update is periodic, because together they can reach the limit.
const DOCUMENTS_MAX: usize = 90;

/// When a device last pushed a new version of each document.
#[derive(Default)]
pub(super) struct Rhythm {
    pushed_at: HashMap<DocumentKey, Instant>,
}

impl Rhythm {
    /// Records a push of a new version. Returns whether it is periodic.
    pub(super) fn record_push(&mut self, document: &DocumentKey, now: Instant) -> bool {
        if self.pushed_at.len() >= DOCUMENTS_MAX {
            return false;
        }
        let previous = self.pushed_at.insert(document.clone(), now);
        previous.is_some_and(|at| now - at >= PERIOD_MIN)
    }

    /// Forgets the documents that have become quiet.
    pub(super) fn record_round(&mut self, now: Instant) {
        self.pushed_at.retain(|_, at| now - *at <= PERIOD_MAX);
        self.pushed_at.shrink_to(2 * self.pushed_at.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many pushes are periodic if each document is pushed twice.
    fn periodic(documents: usize, period_ms: u64) -> usize {
        let mut rhythm = Rhythm::default();
        let start = Instant::now();
        let mut count = 0;
        for now in [start, start + Duration::from_millis(period_ms)] {
            rhythm.record_round(now);
            for number in 0..documents {
                let key = DocumentKey::from_trusted(format!("tracks:{number}"));
                count += usize::from(rhythm.record_push(&key, now));
            }
        }
        count
    }

    #[test]
    fn only_updates_that_cannot_hide_a_burst_are_periodic() {
        assert_eq!(periodic(30, 1000), 30);
        assert_eq!(periodic(30, 100), 0);
        assert_eq!(periodic(30, 30_000), 0);
        assert_eq!(periodic(100, 5000), 0);
    }
}
