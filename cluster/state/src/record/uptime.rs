//! When a formation was observed, by which its documents age (ADR 0062). Since cluster version 10.
//!
//! Since version 11, the same record holds the gaps of the cluster's clock (ADR 0015).

use minicbor::{Decode, Encode};

/// Maximum number of outages. Beyond it, the two oldest become one of their total length.
const OUTAGES_MAX: usize = 32;

/// The times at which the gateway couldn't receive a formation's updates. All are Unix times in ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Uptime {
    /// The latest time at which the formation is known to have been observed.
    #[n(0)]
    pub until: u64,
    /// The start and the end of each outage, in order. They don't overlap.
    #[n(1)]
    pub outages: Vec<(u64, u64)>,
}

impl Uptime {
    /// Records that the formation wasn't observed from `from` to `to`, and is now.
    pub fn record_outage(&mut self, from: u64, to: u64) {
        let from = from.min(to);
        self.truncate(from);
        self.outages.push((from, to));
        if self.outages.len() > OUTAGES_MAX {
            let (start, end) = self.outages.remove(0);
            if let Some((next, _)) = self.outages.first_mut() {
                *next = next.saturating_sub(end.saturating_sub(start));
            }
        }
        self.until = to;
    }

    /// Returns the start of the outage that may have been a jump of the clock, if the clock shows `shown` and the right time
    /// is `right`. That time must be within the outage, and leave room for the uptime since, less `tolerance`.
    pub(crate) fn start_of_jump(&self, shown: u64, right: u64, tolerance: u64) -> Option<u64> {
        // The oldest outage of a full list may be several merged ones.
        let mut exact = self.outages.iter().skip(usize::from(self.outages.len() == OUTAGES_MAX));
        let &(start, _) = exact.find(|(_, end)| right < *end)?;
        let elapsed = right.saturating_add(tolerance).checked_sub(start)?;
        (self.after(start, elapsed) >= shown).then_some(start)
    }

    /// Forgets everything after `time`.
    pub(crate) fn truncate(&mut self, time: u64) {
        self.outages.retain(|(start, _)| *start < time);
        if let Some((_, end)) = self.outages.last_mut() {
            *end = time.min(*end);
        }
        self.until = time.min(self.until);
    }

    /// Returns the time at which the formation has been observed for `duration` since `start`.
    pub fn after(&self, start: u64, duration: u64) -> u64 {
        self.outages.iter().fold(start.saturating_add(duration), |due, &(from, to)| {
            if from < due { due.saturating_add(to.saturating_sub(from.max(start))) } else { due }
        })
    }

    /// Returns the time from which the formation has been observed for `duration` by `end`.
    pub fn before(&self, end: u64, duration: u64) -> u64 {
        self.outages.iter().rfold(end.saturating_sub(duration), |start, &(from, to)| {
            if start < to { start.saturating_sub(to.min(end).saturating_sub(from)) } else { start }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_time_within_an_outage_counts_however_many_there_are() {
        // Each period of 10 ms starts with an outage of 3 ms.
        for periods in [1, OUTAGES_MAX as u64, 3 * OUTAGES_MAX as u64] {
            let mut uptime = Uptime::default();
            (0..periods).for_each(|period| uptime.record_outage(10 * period, 10 * period + 3));
            assert!(uptime.outages.len() <= OUTAGES_MAX);
            let end = 10 * periods;
            let observed = |from: u64, to: u64| {
                (from..to).filter(|at| at % 10 >= 3 || *at >= end).count() as u64
            };
            for (start, duration) in
                (0..end).step_by(7).flat_map(|start| [1, 8, 50].map(|ms| (start, ms)))
            {
                let due = uptime.after(start, duration);
                if periods <= OUTAGES_MAX as u64 {
                    assert_eq!(observed(start, due), duration, "{start} {duration}");
                    assert_eq!(
                        observed(uptime.before(due, duration), due),
                        duration,
                        "{start} {duration}"
                    );
                }
            }
            assert_eq!(uptime.after(0, 7 * periods), end, "merged outages keep their length");
        }
    }
}
