//! Recognizes the documents that a device updates every few seconds, such as positions.
//!
//! By their number or their size, such updates can look like a burst that a slow link has spread out. But a burst has
//! many documents, or repeats one as fast as the device's cooldown allows.
//!
//! Updates that have queued up behind a list arrive together too. If they counted, each check would cause the next. If
//! no update counted during a list, a real burst at that time would go unnoticed. So a list explains only as many as the
//! document's rhythm has had time for.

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
    /// It may have waited behind a list.
    Delayed,
}

/// A document's last push.
#[derive(Clone, Copy)]
struct Push {
    arrived_at: Instant,
    /// When the device must have sent it, if it has kept its rhythm.
    sent_at: Instant,
    /// The time between its last two pushes that no list had delayed, if that was a rhythm.
    period: Option<Duration>,
}

/// When a device last pushed a new version of each document.
#[derive(Default)]
pub(super) struct Rhythm {
    pushes: HashMap<DocumentKey, Push>,
    /// Until when pushes may have waited behind a list.
    delayed_until: Option<Instant>,
}

impl Rhythm {
    /// Records a push of a new version.
    pub(super) fn record_push(&mut self, document: &DocumentKey, now: Instant) -> Timing {
        if self.pushes.len() >= DOCUMENTS_MAX {
            return Timing::Sporadic;
        }
        let may_have_waited = Some(now) <= self.delayed_until;
        let first = Push { arrived_at: now, sent_at: now, period: None };
        let Some(last) = self.pushes.get_mut(document) else {
            self.pushes.insert(document.clone(), first);
            return Timing::Sporadic;
        };
        if may_have_waited {
            last.arrived_at = now;
            let period = last.period.unwrap_or(PERIOD_MIN);
            // The period may vary, so half of it suffices.
            if now < last.sent_at + (period / 2).max(PERIOD_MIN) {
                return Timing::Sporadic;
            }
            last.sent_at = (last.sent_at + period).min(now);
            return Timing::Delayed;
        }
        let period = Some(now - last.arrived_at).filter(|period| *period >= PERIOD_MIN);
        *last = Push { period, ..first };
        if period.is_some() { Timing::Periodic } else { Timing::Sporadic }
    }

    /// Whether the device has pushed a new version in the last few seconds.
    pub(super) fn is_writing(&self) -> bool {
        !self.pushes.is_empty()
    }

    /// Records that a list is arriving, whose queue may last until this time.
    pub(super) fn record_list(&mut self, until: Instant) {
        self.delayed_until = Some(until);
    }

    /// Forgets the documents that have become quiet.
    pub(super) fn record_round(&mut self, now: Instant) {
        self.pushes.retain(|_, last| now - last.arrived_at <= PERIOD_MAX);
        self.pushes.shrink_to(2 * self.pushes.len());
    }
}

#[cfg(test)]
mod tests {
    use super::Timing::{Delayed, Periodic, Sporadic};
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
                count += usize::from(rhythm.record_push(&key, now) == Periodic);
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
    fn list_explains_only_as_many_pushes_as_it_can_have_delayed() {
        let mut rhythm = Rhythm::default();
        let key = DocumentKey::from_trusted("tracks:1".to_owned());
        let start = Instant::now();
        rhythm.record_list(start + Duration::from_secs(1));
        let timings = [0, 500, 501, 502, 503, 2000, 2001]
            .map(|ms| rhythm.record_push(&key, start + Duration::from_millis(ms)));
        assert_eq!(timings, [Sporadic, Delayed, Delayed, Delayed, Sporadic, Periodic, Sporadic]);
    }
}
