//! The fields that every simulated device writes.

/// The fields that every update overwrites, sorted.
pub(super) const FIELDS: [&str; 3] = ["latitude", "longitude", "speed"];

/// Returns the value that the operation with this counter writes.
pub(super) fn value(counter: u64) -> f64 {
    counter as f64 / 7.0
}
