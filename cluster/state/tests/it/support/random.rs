//! Random numbers from a printed seed.

use std::hash::{BuildHasher, RandomState};

/// A xorshift generator: the same seed gives the same numbers.
pub(crate) struct Random(u64);

impl Random {
    /// Returns a generator with a fresh seed, and prints the seed for the output of a failed test.
    #[expect(clippy::print_stdout, reason = "the seed must be in a failing test's output")]
    pub(crate) fn printed(test: &str) -> Self {
        let seed = RandomState::new().hash_one(test) | 1;
        println!("{test}: seed {seed:#x}");
        Self(seed)
    }

    /// Returns the next number of the xorshift sequence.
    pub(crate) fn number(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    /// A number below `end`.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        (self.number() % end.max(1) as u64) as usize
    }

    /// Returns the low byte of the next number.
    pub(crate) fn byte(&mut self) -> u8 {
        self.number() as u8
    }
}
