//! The time at which a device wrote a version, by its own clock. Since version 12. (ADR 0080)

use minicbor::{Decode, Encode};

/// The earliest plausible time, in Unix ms: the start of 2020. An unset clock starts in 1970, 1980, 2000 or 2010.
///
/// It doesn't depend on the arrival, so a backlog of any age keeps its times.
pub const DEVICE_TIME_MIN: u64 = 1_577_836_800_000;
/// How far a plausible time may be after the arrival, in ms.
pub const CLOCK_AHEAD_MS_MAX: u64 = 60_000;

/// What the leader has read from a version's time field.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportedTime {
    /// See [`DeviceTime::field`].
    #[n(0)]
    pub field: String,
    /// Unix time in ms; 0 for a value that isn't a time, and `None` if the field has no value.
    #[n(1)]
    pub unix_ms: Option<u64>,
}

impl ReportedTime {
    /// Decides whether the time is plausible for a version that arrived at a Unix time in ms.
    pub fn judge(self, arrived_at: u64) -> DeviceTime {
        let reading = match self.unix_ms {
            None => ClockReading::Missing,
            Some(time) if time < DEVICE_TIME_MIN => ClockReading::Implausible,
            Some(time) if time.saturating_sub(arrived_at) > CLOCK_AHEAD_MS_MAX => {
                ClockReading::Ahead(time - arrived_at)
            }
            Some(time) => ClockReading::Plausible(time),
        };
        DeviceTime { field: self.field, reading }
    }
}

/// A version's time by the device's clock. It is decided when the version is journaled, and never changes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceTime {
    /// The dotted path that was read, so that a sink that redacts it can omit the time.
    #[n(0)]
    pub field: String,
    /// What the field held.
    #[n(1)]
    pub reading: ClockReading,
}

/// The value of a time field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ClockReading {
    /// Unix time in ms.
    #[n(0)]
    Plausible(#[n(0)] u64),
    /// The field has no value.
    #[n(1)]
    Missing,
    /// The value isn't a time, or precedes [`DEVICE_TIME_MIN`].
    #[n(2)]
    Implausible,
    /// The time is this many ms after the arrival, which is more than [`CLOCK_AHEAD_MS_MAX`].
    #[n(3)]
    Ahead(#[n(0)] u64),
}

impl ClockReading {
    /// Returns the Unix time in ms; `None` if the time of arrival stands in for it.
    pub const fn plausible(self) -> Option<u64> {
        match self {
            Self::Plausible(time) => Some(time),
            Self::Missing | Self::Implausible | Self::Ahead(_) => None,
        }
    }

    /// Returns why the time of arrival stands in, as events and the API name it.
    pub const fn fallback(self) -> Option<&'static str> {
        match self {
            Self::Plausible(_) => None,
            Self::Missing => Some("missing"),
            Self::Implausible => Some("implausible"),
            Self::Ahead(_) => Some("ahead"),
        }
    }
}

/// How the device's times of a document's versions relate to their order of arrival. It tells a read where to stop,
/// so that no index by time is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TimeOrder {
    /// The greatest time of any version, in Unix ms.
    #[n(0)]
    pub latest: u64,
    /// The most that a version's time has been before that of an earlier version, in ms.
    #[n(1)]
    pub disorder_ms: u64,
}

impl TimeOrder {
    /// Adds the next version's time.
    #[must_use]
    pub fn with(self, time: u64) -> Self {
        Self {
            latest: self.latest.max(time),
            disorder_ms: self.disorder_ms.max(self.latest.saturating_sub(time)),
        }
    }
}
