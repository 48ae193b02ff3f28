//! The ranges of IDs in which a device's documents are still unknown, and how to cut them into slices.

use std::collections::VecDeque;
use std::ops::Range;

use peat_gateway_mesh::negentropy::POSITIONS;

/// The expected number of documents in a slice. A device lists the IDs of a range only if they are fewer than 32.
pub(super) const SLICE_DOCUMENTS: u64 = 20;
/// The factor by which the estimate grows when most slices turn out too full.
const ESTIMATE_GROWTH: u64 = 8;
/// The first comparison on a slow link only measures the device's documents: with this many slices, which are that many
/// times narrower.
const TRIAL_SLICES: usize = 4;

/// The device's documents in a slice, and how many of them the gateway lacks.
pub(super) struct Counts {
    pub documents: u64,
    pub missing: u64,
}

/// A number of documents in ranges of some total width.
#[derive(Clone, Copy, Default)]
struct Density {
    width: u64,
    documents: u64,
}

impl Density {
    fn add(&mut self, range: &Range<u64>, documents: u64) {
        self.width += range.end - range.start;
        self.documents += documents;
    }
}

/// The progress of comparing a device's IDs with the index.
#[derive(Default)]
pub(super) struct Survey {
    /// Disjoint ranges, in the order in which they are compared.
    unknown: VecDeque<Range<u64>>,
    /// Where the last comparison ended. The next survey starts here, so that short contacts reach every range.
    cursor: u64,
    /// The estimated number of the device's documents.
    estimate: u64,
    /// The documents in the ranges that are known.
    known: Density,
    /// The documents that the gateway lacked in the ranges that were compared.
    compared: Density,
    /// Whether the estimate is based on the device's documents.
    is_measured: bool,
    /// Whether the unknown ranges may contain documents that an earlier survey found.
    is_restarted: bool,
}

impl Survey {
    /// Starts over with these ascending ranges, and a guess at the number of the device's documents.
    pub(super) fn restart(&mut self, ranges: Vec<Range<u64>>, guess: u64) {
        let mut joined: Vec<Range<u64>> = Vec::new();
        for range in ranges {
            match joined.last_mut().filter(|last| last.end >= range.start) {
                Some(last) => last.end = range.end,
                None => joined.push(range),
            }
        }
        let cursor = self.cursor;
        let after = joined.iter().map(|range| range.start.max(cursor)..range.end);
        let before = joined.iter().map(|range| range.start..range.end.min(cursor));
        let unknown = after.chain(before).filter(|range| !range.is_empty()).collect();
        // The share of missing documents that an unfinished survey has found still applies.
        let compared = if self.is_finished() { Density::default() } else { self.compared };
        let estimate = if self.is_measured { self.estimate } else { guess };
        *self = Self {
            unknown,
            estimate,
            compared,
            known: Density::default(),
            is_restarted: true,
            ..*self
        };
    }

    pub(super) fn is_finished(&self) -> bool {
        self.unknown.is_empty()
    }

    /// Whether the device has no unknown documents in a range, or probably only a few.
    pub(super) fn has_few(&self, range: Range<u64>) -> bool {
        let is_narrow = range.end - range.start < POSITIONS / self.estimate.max(1) * 4;
        (self.is_measured && is_narrow)
            || !self.unknown.iter().any(|one| one.start < range.end && range.start < one.end)
    }

    /// Returns a power of two that is a small part of the distance between two documents. Bounds that are multiples
    /// of it are short on the wire, and seldom include another document.
    pub(super) fn granularity(&self) -> u64 {
        1 << (POSITIONS / self.estimate.max(1) / 64).max(1).ilog2()
    }

    /// Returns up to `limit` of the next slices, ascending.
    pub(super) fn slices(&self, limit: usize, is_slow: bool) -> Vec<Range<u64>> {
        let step = self.granularity();
        let width = POSITIONS / self.estimate.max(1) * SLICE_DOCUMENTS;
        let is_trial = is_slow && !self.is_measured;
        let limit = if is_trial { limit.min(TRIAL_SLICES) } else { limit };
        let width = if is_trial { width / TRIAL_SLICES as u64 } else { width };
        let slices = self.unknown.iter().flat_map(|range| {
            let after = move |start: u64| {
                let end = (start + width.max(1)).next_multiple_of(step).min(range.end);
                (start < end).then_some(start..end)
            };
            std::iter::successors(after(range.start), move |slice| after(slice.end))
        });
        let mut slices: Vec<_> = slices.take(limit).collect();
        slices.sort_unstable_by_key(|slice| slice.start);
        slices
    }

    /// Records the number of documents in a range whose fingerprint was equal.
    pub(super) fn record_equal(&mut self, range: &Range<u64>, documents: u64) {
        self.known.add(range, documents);
        self.estimate = scale(self.known.documents + 1, POSITIONS, self.known.width);
        self.is_measured = true;
    }

    /// Records the results for the latest [`Survey::slices`]; `None` for one that was too full.
    pub(super) fn record(&mut self, results: Vec<(Range<u64>, Option<Counts>)>) {
        let mut width: u64 = results.iter().map(|(slice, _)| slice.end - slice.start).sum();
        while width > 0
            && let Some(first) = self.unknown.front_mut()
        {
            let taken = width.min(first.end - first.start);
            first.start += taken;
            width -= taken;
            self.cursor = first.start % POSITIONS;
            if first.is_empty() {
                self.unknown.pop_front();
            }
        }
        let estimate = self.estimate;
        let slices = results.len();
        let mut full = Vec::new();
        self.is_restarted = false;
        for (slice, counts) in results {
            let Some(Counts { documents, missing }) = counts else {
                full.push(slice);
                continue;
            };
            self.record_equal(&slice, documents);
            self.compared.add(&slice, missing);
        }
        if 2 * full.len() > slices {
            self.estimate = estimate.saturating_mul(ESTIMATE_GROWTH);
            self.known = Density::default();
        }
        for Range { start, end } in full.into_iter().rev() {
            let middle = start.midpoint(end);
            [middle..end, start..middle].into_iter().filter(|half| !half.is_empty()).for_each(
                |half| {
                    self.unknown.push_front(half);
                },
            );
        }
    }

    /// Estimates the documents that the gateway lacks, of which it has `found` these. Some fingerprint differed, so the
    /// result is at least 1 until the survey is finished.
    pub(super) fn missing(&self, found: u64) -> u64 {
        let unknown: u64 = self.unknown.iter().map(|range| range.end - range.start).sum();
        let expected = scale(self.compared.documents, unknown, self.compared.width)
            .max(u64::from(unknown > 0));
        if self.is_restarted { found.max(expected) } else { found.saturating_add(expected) }
    }
}

/// Returns `value * numerator / denominator`, or 0 without a denominator.
fn scale(value: u64, numerator: u64, denominator: u64) -> u64 {
    let scaled = (u128::from(value) * u128::from(numerator)).checked_div(denominator.into());
    u64::try_from(scaled.unwrap_or(0)).unwrap_or(u64::MAX)
}
