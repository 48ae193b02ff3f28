//! The fields that every simulated device writes.

/// The fields that every update overwrites, sorted.
pub(super) const FIELDS: [&str; 3] = ["latitude", "longitude", "speed"];

/// Returns the value that a device's operation with this number writes. Any two of them are a valid position.
pub(super) fn value(number: u64) -> f64 {
    number as f64 / 7.0 % 90.0
}
