//! Seeded randomness: a run's seed determines its schedule, its workloads and the switch's random choices.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// A generator that yields the same choices for a seed on every platform and in every version.
///
/// Numbers are mapped to ranges here because a library's mapping may change between its versions, and
/// recorded seeds must keep reproducing their runs.
#[derive(Clone, Debug)]
pub struct Random(SplitMix64);

impl Random {
    /// Returns a generator with the given seed.
    #[must_use]
    pub fn seeded(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Returns a seed from the system's randomness.
    ///
    /// # Errors
    /// The system's random source can't be read.
    pub fn fresh_seed() -> std::io::Result<u64> {
        use std::io::Read;
        let mut bytes = [0; 4];
        std::fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        // Short enough to retype.
        Ok(u32::from_le_bytes(bytes).into())
    }

    /// Returns the next number.
    pub fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.number() % bound
    }

    /// Returns a number in `low..high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low)
    }

    /// Returns `true` with a probability of `chance` percent.
    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    /// Returns a random element of a slice, which must not be empty.
    pub fn one<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[usize::try_from(self.below(of.len() as u64)).unwrap_or(0)]
    }

    /// Shuffles a slice in place.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in (1..items.len()).rev() {
            let other = usize::try_from(self.below(at as u64 + 1)).unwrap_or(0);
            items.swap(at, other);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_yields_the_splitmix64_reference_sequence() {
        let mut random = Random::seeded(0);
        assert_eq!(random.number(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(random.number(), 0x6e78_9e6a_a1b9_65f4);
    }
}
