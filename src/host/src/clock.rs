//! The wall clock, in the unit that certificates and the state use.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current Unix time in milliseconds, according to this machine's clock.
pub fn unix_ms() -> u64 {
    #[cfg(feature = "test-support")]
    if let Some(now) = crate::virtual_clock::VirtualClock::injected() {
        return now;
    }
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
