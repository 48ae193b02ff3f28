//! The driver's random choices.

use std::ops::Range;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// Derives choices from a seed.
///
/// A recorded seed must keep reproducing its run, so this type fixes how numbers map to ranges. Libraries may
/// change that mapping between versions.
#[derive(Clone, Debug)]
pub(super) struct Random(SplitMix64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `range`, which must not be empty.
    pub(super) fn of(&mut self, range: Range<u64>) -> u64 {
        range.start + self.next() % (range.end - range.start)
    }

    /// Returns true with a probability of `percent` percent.
    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.of(0..100) < percent
    }

    /// Returns an element of a list, which must not be empty.
    pub(super) fn choose<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.of(0..of.len() as u64) as usize]
    }
}
