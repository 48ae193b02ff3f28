//! The time by which a read selects and orders one document's versions. (ADR 0080)
//!
//! Versions are stored in their order of arrival. Two facts limit how far a read by the device's time must look:
//! a plausible time is at most [`CLOCK_AHEAD_MS_MAX`] after the arrival, and at most [`TimeOrder::disorder_ms`] before
//! that of any earlier version. The latter is 0 unless a clock has gone back, however late a backlog is.

use peat_gateway_api_types::DeviceTimeView;
use peat_gateway_api_types::query::Clock;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::{
    CLOCK_AHEAD_MS_MAX, ClockReading, CollectionPolicies, Document, TimeOrder,
};

use crate::observed::Version;

/// The default goes by the gateway's time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    /// Set if the read goes by the device's time.
    order: Option<TimeOrder>,
}

impl Timing {
    pub(crate) fn new(
        clock: Clock,
        policies: &CollectionPolicies,
        key: &DocumentKey,
        head: &Document,
    ) -> Self {
        let applies =
            |_: &TimeOrder| clock == Clock::Device && !policies.time_fields(key).is_empty();
        Self { order: head.time_order.filter(applies) }
    }

    /// Chooses between the time of an arrival and the plausible time of the device, all in Unix ms.
    pub(crate) fn choose(self, observed_at: u64, device_time: Option<u64>) -> u64 {
        self.order.and(device_time).unwrap_or(observed_at)
    }

    /// Returns the time of a version that arrived at `observed_at`.
    pub(crate) fn of(self, observed_at: u64, reading: Option<ClockReading>) -> u64 {
        self.choose(observed_at, reading.and_then(ClockReading::plausible))
    }

    /// Returns the greatest time of any of the document's versions.
    pub(crate) fn latest(self, head: &Document) -> u64 {
        self.order.map_or(head.last_modified, |order| order.latest)
    }

    /// Whether the versions arrived in the order of their times.
    pub(crate) fn is_ordered(self) -> bool {
        self.order.is_none_or(|order| order.disorder_ms == 0)
    }

    /// Returns the greatest time that a version can have if it arrived before one with this time.
    pub(crate) fn preceding_max(self, time: u64) -> u64 {
        time.saturating_add(self.order.map_or(0, |order| order.disorder_ms))
    }

    /// Returns the greatest time that a version can have if it arrived before the one with this arrival and time.
    pub(crate) fn max_before(self, observed_at: u64, time: u64) -> u64 {
        self.preceding_max(time).min(observed_at.saturating_add(self.ahead_ms_max()))
    }

    /// Returns how far a version's time can be after its arrival.
    pub(crate) fn ahead_ms_max(self) -> u64 {
        self.order.map_or(0, |_| CLOCK_AHEAD_MS_MAX)
    }
}

/// Describes a version's time for the API; `None` if its collection has no time field.
pub(crate) fn device_time(
    policies: &CollectionPolicies,
    key: &DocumentKey,
    version: &Version,
) -> Option<DeviceTimeView> {
    let has_field = !policies.time_fields(key).is_empty();
    has_field.then(|| DeviceTimeView::new(version.clock_reading, version.modified))
}
