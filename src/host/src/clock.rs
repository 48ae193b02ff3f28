//! The wall clock, in the unit of certificates and of the state.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns Unix time in ms by this machine's clock.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
