//! Seeded randomness. Every scenario prints its seed, and `PEAT_TEST_SEED` reproduces the run.

use fastrand::Rng;

/// Returns a generator seeded from `PEAT_TEST_SEED`, or randomly if that is unset, and prints the seed.
pub fn seeded_rng(scenario: &str) -> Rng {
    let seed = std::env::var("PEAT_TEST_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or_else(|| fastrand::u64(..));
    println!("{scenario}: PEAT_TEST_SEED={seed}");
    Rng::with_seed(seed)
}
