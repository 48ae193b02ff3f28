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

/// How a push relates to the previous one of its document.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Timing {
    Sporadic,
    Periodic,
    /// It may have waited behind a list. Such pushes arrive together, and would make each check cause the next.
    Delayed,
}

/// When a device last pushed a new version of each document.
#[derive(Default)]
pub(super) struct Rhythm {
    pushed_at: HashMap<DocumentKey, Instant>,
    /// Until when pushes may have waited behind a list.
    delayed_until: Option<Instant>,
}

impl Rhythm {
    /// Records a push of a new version.
    pub(super) fn record_push(&mut self, document: &DocumentKey, now: Instant) -> Timing {
        if self.pushed_at.len() >= DOCUMENTS_MAX {
            return Timing::Sporadic;
        }
        match self.pushed_at.insert(document.clone(), now) {
            Some(_) if Some(now) <= self.delayed_until => Timing::Delayed,
            Some(previous) if now - previous >= PERIOD_MIN => Timing::Periodic,
            _ => Timing::Sporadic,
        }
    }

    /// Whether the device has pushed a new version in the last few seconds.
    pub(super) fn is_writing(&self) -> bool {
        !self.pushed_at.is_empty()
    }

    /// Records that a list is arriving, whose queue may last until this time.
    pub(super) fn record_list(&mut self, until: Instant) {
        self.delayed_until = Some(until);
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
                count += usize::from(rhythm.record_push(&key, now) == Timing::Periodic);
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

    #[test]
    fn list_explains_only_the_repeated_pushes_that_directly_follow_it() {
        let mut rhythm = Rhythm::default();
        let key = DocumentKey::from_trusted("tracks:1".to_owned());
        let start = Instant::now();
        rhythm.record_list(start + Duration::from_secs(1));
        let timings = [0, 1, 2000, 2001]
            .map(|ms| rhythm.record_push(&key, start + Duration::from_millis(ms)));
        assert_eq!(
            timings,
            [Timing::Sporadic, Timing::Delayed, Timing::Periodic, Timing::Sporadic]
        );
    }
}
