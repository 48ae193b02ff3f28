//! Detects a link whose traffic is far out of proportion to its device's changes.
//!
//! A loop of requests and offers loses no data, so no status would show it. On a metered link, the first sign would be
//! the bill.

use std::time::Duration;

/// What a link may carry without any change, in bytes per second: four times its keep-alives.
const IDLE_BYTES_PER_SECOND: u64 = 128;
/// A change may cost this many times its size, plus a packet, with its acknowledgments and probes.
const CHANGE_FACTOR: u64 = 10;
const PACKET_BYTES: u64 = 1200;
/// The unexplained traffic that is tolerated, besides two lists of all documents.
const TOLERANCE_BYTES: u64 = 500_000;

/// A leaky bucket of the traffic that nothing explains.
#[derive(Default)]
pub(super) struct Excess {
    bytes: u64,
    /// What recent changes may still cost.
    credit: u64,
    is_raised: bool,
}

impl Excess {
    /// Records a message in which the device reported a version for the first time.
    pub(super) fn record_change(&mut self, bytes: usize) {
        let credit = CHANGE_FACTOR * (bytes as u64 + PACKET_BYTES);
        // Old credit must not hide a later fault.
        self.credit = (self.credit + credit).min(credit.max(TOLERANCE_BYTES));
    }

    /// Records a round's traffic in both directions. Returns whether there is too much, until half of it has drained.
    pub(super) fn record_round(&mut self, bytes: u64, elapsed: Duration, list_bytes: u64) -> bool {
        let covered = bytes.min(self.credit);
        self.credit -= covered;
        let drained = IDLE_BYTES_PER_SECOND * elapsed.as_millis() as u64 / 1000;
        let limit = TOLERANCE_BYTES + 2 * list_bytes;
        self.bytes = (self.bytes + bytes - covered).saturating_sub(drained).min(limit);
        self.is_raised = self.bytes >= if self.is_raised { limit / 2 } else { limit };
        self.is_raised
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds in which a day's traffic is too much. `second` returns the bytes, and the size of a change.
    fn raised(second: impl Fn(u64) -> (u64, Option<usize>)) -> Vec<u64> {
        let mut excess = Excess::default();
        let is_raised = |at: &u64| {
            let (bytes, change) = second(*at);
            change.into_iter().for_each(|bytes| excess.record_change(bytes));
            excess.record_round(bytes, Duration::from_secs(1), 330_000)
        };
        (0..24 * 3600).filter(is_raised).collect()
    }

    #[test]
    fn keep_alives_changes_and_occasional_checks_are_in_proportion() {
        assert!(raised(|_| (30, None)).is_empty());
        assert!(raised(|_| (3000, Some(200))).is_empty());
        assert!(raised(|at| (if at % (6 * 3600) < 100 { 4400 } else { 30 }, None)).is_empty());
    }

    #[test]
    fn repeated_lists_or_padded_packets_are_reported_until_they_end() {
        let lists = raised(|at| (if at < 600 { 4900 } else { 30 }, None));
        assert!(lists[0] < 300 && lists[lists.len() - 1] < 2 * 3600, "{:?}", lists.last());
        assert!(raised(|_| (283, None))[0] < 3 * 3600);
    }
}
