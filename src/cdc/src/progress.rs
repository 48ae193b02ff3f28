//! Tracks which events a sink has acknowledged, as a watermark plus ranges above it.
//!
//! ```text
//!  sequence   1 2 3 4 5 6 7 8 9 …          x: outstanding (taken, not acknowledged)
//!             a a a x a a x a ·            a: acknowledged, or filtered out
//!                 ▲   └─┘   └┘ ▲
//!     watermark = 3   ahead    taken = 8
//! ```
//!
//! The watermark is always immediately below the lowest outstanding event. A range lies between two
//! outstanding events and contains at least one acknowledged delivery. Events that don't match the filter
//! aren't tracked individually, because reading them again is cheap.

use std::collections::BTreeMap;

use peat_gateway_state::record::{CURSOR_RANGES_MAX, Cursor};

/// One sink's progress. Never moves backward.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// All events up to this sequence are acknowledged.
    acknowledged: u64,
    /// Acknowledged ranges above the watermark, as first to last sequence. They are disjoint, and none is
    /// adjacent to the watermark.
    ahead: BTreeMap<u64, u64>,
    /// Events taken but not yet acknowledged, with the time each was observed, in Unix ms.
    outstanding: BTreeMap<u64, u64>,
    /// All events up to this sequence were taken or skipped.
    taken: u64,
}

impl Progress {
    /// Resumes from a committed cursor.
    pub(crate) fn resume(cursor: &Cursor) -> Self {
        let mut progress = Self {
            acknowledged: cursor.acknowledged,
            ahead: cursor.ahead.iter().copied().collect(),
            outstanding: BTreeMap::new(),
            taken: cursor.acknowledged,
        };
        progress.merge_ranges();
        progress
    }

    /// Returns the watermark: the sequence up to which no event is outstanding.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Whether this event was already acknowledged under an earlier worker, in which case it isn't redelivered.
    pub(crate) fn is_acknowledged(&self, sequence: u64) -> bool {
        sequence <= self.acknowledged
            || self.ahead.range(..=sequence).next_back().is_some_and(|(_, last)| *last >= sequence)
    }

    /// Whether an event may be taken now.
    ///
    /// Once the cursor has the maximum number of ranges, only events in the gaps may be taken. Progress beyond
    /// the last range could not be committed, so those events would be redelivered after a failover.
    pub(crate) fn may_take(&self, sequence: u64) -> bool {
        self.ahead.len() < CURSOR_RANGES_MAX
            || self.ahead.last_key_value().is_some_and(|(_, last)| sequence < *last)
    }

    /// Takes an event for delivery; sequences are taken in ascending order.
    pub(crate) fn take(&mut self, sequence: u64, observed_at: u64) {
        self.taken = self.taken.max(sequence);
        self.outstanding.insert(sequence, observed_at);
        self.advance();
    }

    /// Skips the events up to `through` that weren't taken because they don't match the sink's filter.
    pub(crate) fn skip_through(&mut self, through: u64) {
        self.taken = self.taken.max(through);
        self.advance();
    }

    /// Records that the destination acknowledged an event.
    pub(crate) fn acknowledge(&mut self, sequence: u64) {
        if self.outstanding.remove(&sequence).is_none() {
            return;
        }
        let Some((below, _)) = self.outstanding.range(..sequence).next_back() else {
            self.advance();
            return;
        };
        let first = below + 1;
        let above = self.outstanding.range(sequence..).next().map(|(next, _)| *next);
        let mut last = above.map_or(self.taken, |next| next - 1);
        // Merge this event with the ranges between its two outstanding neighbors.
        while let Some((&start, &end)) = self.ahead.range(first..=last).next() {
            last = last.max(end);
            self.ahead.remove(&start);
        }
        self.ahead.insert(first, last);
    }

    /// Returns when the oldest outstanding event was observed, in Unix ms.
    pub(crate) fn oldest_observed_at(&self) -> Option<u64> {
        self.outstanding.values().next().copied()
    }

    /// Returns the progress to commit: the watermark, and the lowest ranges that fit into a cursor.
    ///
    /// This worker still tracks the ranges that don't fit, so their events are redelivered only if another
    /// worker takes over.
    pub(crate) fn snapshot(&self) -> (u64, Vec<(u64, u64)>) {
        let ahead = self.ahead.iter().take(CURSOR_RANGES_MAX).map(|(a, b)| (*a, *b)).collect();
        (self.acknowledged, ahead)
    }

    /// Advances the watermark to immediately below the lowest outstanding event.
    fn advance(&mut self) {
        let through = self.outstanding.keys().next().map_or(self.taken, |lowest| lowest - 1);
        self.acknowledged = self.acknowledged.max(through);
        self.merge_ranges();
    }

    /// Merges the ranges that the watermark has reached into the watermark.
    fn merge_ranges(&mut self) {
        while let Some((&first, &last)) = self.ahead.first_key_value() {
            if first > self.acknowledged.saturating_add(1) {
                break;
            }
            self.ahead.remove(&first);
            self.acknowledged = self.acknowledged.max(last);
        }
        self.taken = self.taken.max(self.acknowledged);
    }
}
