//! The reconciliation messages of a check, and what the device's responses mean. (ADR 0061)
//!
//! A device orders its documents by timestamp and then by ID, and stamps all of them with its current second. To
//! address a range of IDs, a request repeats it for each second that the device's clock may show:
//!
//! ```text
//!   guard │ second s: range, range … │ second s + 1: range, range … │ … │ guard
//! ```
//!
//! The guards cover all other times with a fingerprint. If the clock is among those, the device responds with bounds
//! that reveal it, and sends no documents. Silence therefore never means that the request missed the clock.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::time::Instant;

use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::negentropy::{
    self, Bound, Fingerprint, ItemId, Mode, POSITIONS, fingerprint, position,
};

use super::index::Index;

/// A fingerprint that no set has, so that the device describes its own.
const MISMATCH: Fingerprint = [0; 16];
/// How many seconds before the expected one a request covers at first. It covers twice as many after it, because a
/// request can be delayed for longer than it can be early.
const MARGIN_SECONDS_MIN: u64 = 2;
/// Maximum margin. It doubles whenever a request misses the clock.
const MARGIN_SECONDS_MAX: u64 = 16;

/// The ranges of a response, each with its upper bound.
pub(crate) type Response = [(Bound, Mode)];

/// An estimate of the second with which a device will stamp its documents.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    /// The device's second for a request that was sent at `read_at`.
    second: u64,
    read_at: Instant,
    margin: u64,
}

impl Clock {
    /// Returns the estimate from a response. `misses` is the number of requests that have missed the clock.
    pub(super) fn new(second: u64, read_at: Instant, misses: u32) -> Self {
        let margin = MARGIN_SECONDS_MIN.saturating_mul(2_u64.saturating_pow(misses));
        Self { second, read_at, margin: margin.min(MARGIN_SECONDS_MAX) }
    }

    /// Returns the seconds that a request must cover if it is sent now.
    pub(super) fn seconds(self, now: Instant) -> Range<u64> {
        // The device chooses its clock, so the sums must stay clear of the bound that means infinity.
        let expected = self.second.min(u64::MAX / 2) + (now - self.read_at).as_secs();
        expected.saturating_sub(self.margin).max(1)..expected + 2 * self.margin + 1
    }
}

/// A device's description of all its documents.
pub(super) enum Summary<'r> {
    /// It has exactly these, which are few.
    Ids(&'r [ItemId]),
    /// It has many, in ranges of equal count. A range lacks its fingerprint if the device's second changed meanwhile.
    Ranges { second: u64, ranges: Vec<(Range<u64>, Option<Fingerprint>)> },
    /// Its timestamps aren't the current time, so ranges of IDs can't be addressed.
    Unusable,
}

impl Summary<'_> {
    /// Returns a hash of the fingerprints, which changes with the device's keys; `None` if there are none.
    pub(super) fn digest(&self) -> Option<u64> {
        let Self::Ranges { ranges, .. } = self else { return None };
        let fingerprints: Option<Vec<_>> = ranges.iter().map(|(_, one)| *one).collect();
        Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(fingerprints?))
    }
}

/// Returns the request to which a device responds with a [`Summary`], even if its circuit breaker is open.
pub(super) fn summary_request() -> Frame {
    negentropy::init(negentropy::encode(&[(Bound::INFINITY, Mode::Fingerprint(MISMATCH))]))
}

/// Reads a summary. Returns `None` for the response to any other request.
pub(super) fn summary(response: &Response) -> Option<Summary<'_>> {
    let (last, inner) = response.split_last().filter(|((end, _), _)| *end == Bound::INFINITY)?;
    let Some((first, _)) = inner.first() else {
        return match &last.1 {
            Mode::IdList(ids) => Some(Summary::Ids(ids)),
            _ => Some(Summary::Unusable),
        };
    };
    let second = first.second();
    let mut start = 0;
    let mut ranges = Vec::new();
    for (end, mode) in response {
        let Mode::Fingerprint(fingerprint) = mode else { return None };
        let position = if *end == Bound::INFINITY { POSITIONS } else { end.position() };
        ranges.push((start..position, Some(*fingerprint)));
        start = position;
    }
    let drift = inner.last()?.0.second() - second;
    Some(match drift {
        0 if ranges.iter().all(|(range, _)| !range.is_empty()) => {
            Summary::Ranges { second, ranges }
        }
        1..=MARGIN_SECONDS_MIN => Summary::Ranges { second, ranges: vec![(0..POSITIONS, None)] },
        _ => Summary::Unusable,
    })
}

/// Returns the request that compares ascending ranges with the index.
pub(super) fn comparison_request(
    seconds: Range<u64>,
    ranges: &[Range<u64>],
    index: &Index,
) -> Frame {
    let compared = |range: &Range<u64>| Mode::Fingerprint(fingerprint(index.ids(range.clone())));
    let ranges: Vec<_> = ranges.iter().map(|range| (range.clone(), compared(range))).collect();
    // Guards that never match make the device respond even if all ranges are equal.
    in_each_second(seconds, &ranges, MISMATCH)
}

/// Returns the sorted positions of the device's documents in a compared range; `None` if it has too many to list them.
pub(super) fn compared(
    response: &Response,
    seconds: Range<u64>,
    range: &Range<u64>,
    index: &Index,
) -> Option<Vec<u64>> {
    let mut positions = Vec::new();
    let mut has_equal = false;
    for second in seconds {
        match containing(response, Bound::new(second, range.start)) {
            None | Some((_, Mode::Skip)) => has_equal = true,
            Some((end, Mode::IdList(ids))) if *end == Bound::new(second, range.end) => {
                positions.extend(ids.iter().map(|id| position(id)).filter(|at| range.contains(at)));
            }
            Some(_) => return None,
        }
    }
    if has_equal {
        positions.extend(index.ids(range.clone()).map(|id| position(id)));
    }
    positions.sort_unstable();
    Some(positions)
}

/// Returns the request for the documents in ascending ranges.
pub(super) fn page_request(seconds: Range<u64>, ranges: Vec<Range<u64>>) -> Frame {
    let ranges: Vec<_> =
        ranges.into_iter().map(|range| (range, Mode::IdList(Vec::new()))).collect();
    in_each_second(seconds, &ranges, fingerprint([]))
}

/// Returns the request for all documents but these. It needs no clock, but 32 bytes for each ID.
pub(super) fn all_but_request(ids: &[ItemId]) -> Frame {
    negentropy::init(negentropy::id_list(ids))
}

/// Whether a request covered the device's clock.
pub(super) enum Aim {
    Hit,
    /// It didn't. The response may reveal the device's second.
    Miss(Option<u64>),
}

/// Reads the guards in the response to a request for these seconds.
pub(super) fn aim(response: &Response, seconds: &Range<u64>) -> Aim {
    let start = Bound::new(seconds.start, 0);
    let end = Bound::new(seconds.end, 0);
    let mut is_hit = true;
    for (from, to) in [(Bound::ZERO, start), (end, Bound::INFINITY)] {
        match containing(response, from) {
            Some((bound, Mode::Fingerprint(_))) if *bound < to => {
                return Aim::Miss(Some(bound.second()));
            }
            Some((bound, Mode::IdList(ids))) if *bound == to && ids.is_empty() => {}
            _ => is_hit = false,
        }
    }
    if is_hit { Aim::Hit } else { Aim::Miss(None) }
}

fn containing(response: &Response, bound: Bound) -> Option<&(Bound, Mode)> {
    response.get(response.partition_point(|(end, _)| *end <= bound))
}

fn in_each_second(seconds: Range<u64>, ranges: &[(Range<u64>, Mode)], guard: Fingerprint) -> Frame {
    let mut message = vec![(Bound::new(seconds.start, 0), Mode::Fingerprint(guard))];
    let mut append = |start: Bound, end: Bound, mode: Mode| {
        if message.last().is_some_and(|(last, _)| *last < start) {
            message.push((start, Mode::Skip));
        }
        message.push((end, mode));
    };
    for second in seconds.clone() {
        for (range, mode) in ranges {
            append(Bound::new(second, range.start), Bound::new(second, range.end), mode.clone());
        }
    }
    append(Bound::new(seconds.end, 0), Bound::INFINITY, Mode::Fingerprint(guard));
    negentropy::init(negentropy::encode(&message))
}
