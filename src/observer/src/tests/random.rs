//! Random choices for the tests with fixed seeds.

use std::ops::Range;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::Rng as _;

/// Returns a test's seeds. `./task test` leaves four fifths of them to `--long`.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    if std::env::var_os("TEST_FEW_SEEDS").is_some() { 0..count.div_ceil(5) } else { 0..count }
}

/// Draws bounded numbers. The reduction is spelled out, so that a seed selects the same scenario in every
/// version of the library.
pub(crate) trait Below {
    /// Returns a number less than `end`.
    fn below(&mut self, end: u64) -> u64;
}

impl Below for SplitMix64 {
    fn below(&mut self, end: u64) -> u64 {
        self.next_u64() % end
    }
}
