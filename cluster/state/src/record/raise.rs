//! How far a restore raises log indexes, revisions and sequences, so that none is reused.

/// The amount that a restore adds to a number that is ahead of its clock. It exceeds what a cluster writes
/// between a backup and its loss.
pub const RAISE: u64 = 1_000_000_000;
/// Numbers from this one on continue from the time of a restore, in microseconds.
const TIME_BASED_MIN: u64 = 1_000_000_000_000_000;

/// Returns a number that a restore raises `number` to, or beyond. Restores may follow each other within seconds, so
/// one that is already based on time advances by less than [`RAISE`].
pub const fn raised_at_least(number: u64) -> u64 {
    number.saturating_add(if number < TIME_BASED_MIN { RAISE } else { 1_000_000 })
}
