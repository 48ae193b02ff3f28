//! The time of an event, which the caller passes to an observation.

use std::time::{Instant, SystemTime};

use peat_gateway_host::clock::unix_ms;

/// One reading of the clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) instant: Instant,
    pub(crate) unix_ms: u64,
    /// The start of the event's trace spans; `None` if tracing is off.
    pub(crate) span_start: Option<SystemTime>,
}

impl Moment {
    pub(crate) fn now() -> Self {
        Self {
            instant: Instant::now(),
            unix_ms: unix_ms(),
            span_start: peat_gateway_host::trace::now(),
        }
    }

    /// Returns the current Unix time with a simulated monotonic time.
    #[cfg(test)]
    pub(crate) fn at(instant: Instant) -> Self {
        Self { instant, ..Self::now() }
    }
}
