//! Random choices for the tests with fixed seeds.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::Rng as _;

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
