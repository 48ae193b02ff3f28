//! Whether a formation's devices are in contact, and what operators expect of them. Since version 9. (ADR 0067)

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

/// Minimum contact interval, in ms.
pub const CONTACT_INTERVAL_MS_MIN: u64 = 10_000;
/// The number of hours for which a device's contacts are kept.
pub const CONTACT_HOURS: u64 = 7 * 24;
/// Maximum number of selectors for which a formation has an interval or is muted.
pub const SELECTORS_MAX: usize = 32;

/// Whether a device is in contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
#[non_exhaustive]
pub enum PresenceState {
    /// It has a certificate, and has never been in contact.
    #[n(0)]
    NeverSeen,
    /// It has a connection to the gateway.
    #[n(1)]
    Connected,
    /// It has no connection, and isn't overdue.
    #[n(2)]
    Disconnected,
    /// It has exceeded its contact interval.
    #[n(3)]
    Silent,
    /// It has no connection, and none is expected.
    #[n(4)]
    Retired,
}

impl PresenceState {
    /// All states.
    pub const ALL: &'static [Self] =
        &[Self::NeverSeen, Self::Connected, Self::Disconnected, Self::Silent, Self::Retired];

    /// Returns the name in the API, in metrics and in events.
    pub const fn word(self) -> &'static str {
        match self {
            Self::NeverSeen => "never_seen",
            Self::Connected => "connected",
            Self::Disconnected => "disconnected",
            Self::Silent => "silent",
            Self::Retired => "retired",
        }
    }
}

/// What operators expect of one device, or of all of a formation's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Expectation {
    /// A device is silent after this long without contact.
    #[n(0)]
    pub interval_ms: Option<u64>,
    /// Unix time in ms until which silence isn't a problem.
    #[n(1)]
    pub muted_until: Option<u64>,
}

impl Expectation {
    /// Returns what applies to a device with this expectation of its own.
    #[must_use]
    pub fn within(self, formation: Self) -> Self {
        Self {
            interval_ms: self.interval_ms.or(formation.interval_ms),
            muted_until: self.muted_until.max(formation.muted_until),
        }
    }
}

/// A formation's presence settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct PresenceSettings {
    /// What applies to every device.
    #[n(0)]
    pub expectation: Expectation,
    /// An update of the document `<collection>:<node ID>` counts as contact with that device, whoever relays it.
    #[n(1)]
    pub heartbeat_collection: Option<String>,
    /// What applies to the devices that each selector matches, now or later. Since version 12.
    #[cbor(n(2), skip_if = "BTreeMap::is_empty")]
    pub selectors: BTreeMap<String, Expectation>,
}

/// A device's presence, as the leader last reported it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DevicePresence {
    /// `None` before the first report.
    #[n(0)]
    pub state: Option<PresenceState>,
    /// Unix time in ms at which the state was reported.
    #[n(1)]
    pub since: u64,
    /// Unix time in ms of the last contact before that. It outlives the device's [`super::Peer`].
    #[n(2)]
    pub last_contact: Option<u64>,
    /// The device's own expectation.
    #[n(3)]
    pub expectation: Expectation,
    /// Set by an operator. It ends when the device makes contact again.
    #[n(4)]
    pub is_retired: bool,
}

/// A device's connections during one hour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ContactHour {
    /// The hour, counted from the Unix epoch.
    #[n(0)]
    pub hour: u64,
    /// Bit `n` is set if the device was connected during minute `n`.
    #[n(1)]
    pub minutes: u64,
    /// The number of connections that began.
    #[n(2)]
    pub connections: u64,
    /// Bytes received from the device.
    #[n(3)]
    pub received_bytes: u64,
    /// Bytes sent to the device.
    #[n(4)]
    pub sent_bytes: u64,
    /// Packets sent to the device.
    #[n(5)]
    pub sent_packets: u64,
    /// Packets sent to the device that it didn't acknowledge.
    #[n(6)]
    pub lost_packets: u64,
    /// The highest smoothed round-trip time.
    #[n(7)]
    pub round_trip_ms: Option<u64>,
}
