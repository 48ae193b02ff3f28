//! The leader's measurements of its links to devices, and what operators ask of those links. Since version 9.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::ids::{DocumentKey, PublicKey};

/// What the leaders have measured on their links to one device. The counters cover all of its connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct LinkReport {
    /// Bytes received from the device, including IP and UDP headers.
    #[n(0)]
    pub received_bytes: u64,
    /// Bytes sent to the device, including IP and UDP headers.
    #[n(1)]
    pub sent_bytes: u64,
    /// Packets sent to the device.
    #[n(2)]
    pub sent_packets: u64,
    /// Packets sent to the device that it didn't acknowledge.
    #[n(3)]
    pub lost_packets: u64,
    /// The number of connections.
    #[n(4)]
    pub connections: u64,
    /// The latest smoothed round-trip time.
    #[n(5)]
    pub round_trip_ms: Option<u64>,
    /// The highest rate at which data has recently arrived from the device.
    #[n(6)]
    pub capacity_bytes_per_second: Option<u64>,
    /// Unix time in ms at which the latest finished check of all documents began.
    #[n(7)]
    pub checked_at: Option<u64>,
    /// Whether the device is connected and may have updates that the gateway has missed.
    #[n(8)]
    pub is_checking: bool,
    /// The hour, counted from the Unix epoch, to which `budget_spent_bytes` applies.
    #[n(9)]
    pub budget_hour: u64,
    /// Bytes spent on catching up and on checks in that hour.
    #[n(10)]
    pub budget_spent_bytes: u64,
    /// The latest [`super::Rotation::secret_generation`] with which the device has authenticated.
    #[n(11)]
    pub secret_generation: Option<u64>,
    /// The first few of the outstanding documents whose keys the leader knows.
    #[n(12)]
    pub outstanding_sample: Option<Vec<DocumentKey>>,
    /// The documents that were outstanding when the key was revoked. Since version 10.
    #[n(13)]
    pub undelivered: Option<u64>,
    /// Unix time in ms since which the link's traffic is far out of proportion to the device's changes. Since version 10.
    #[n(14)]
    pub excess_since: Option<u64>,
    /// Unix time in ms at which `secret_generation` last rose. Since version 10.
    #[n(15)]
    pub moved_at: Option<u64>,
}

impl LinkReport {
    /// The length of the period to which a budget applies.
    pub const BUDGET_PERIOD_MS: u64 = 3_600_000;

    /// Returns the bytes spent in the hour that contains `now` (Unix ms).
    pub fn spent_bytes_at(&self, now: u64) -> u64 {
        if self.budget_hour == now / Self::BUDGET_PERIOD_MS { self.budget_spent_bytes } else { 0 }
    }
}

/// What operators have asked of a formation's links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct LinkSettings {
    /// The settings that apply to every device.
    #[n(0)]
    pub formation: DeviceLinkSettings,
    /// The settings of single devices. A device's entry is removed with its [`super::Peer`].
    #[n(1)]
    pub devices: BTreeMap<PublicKey, DeviceLinkSettings>,
}

impl LinkSettings {
    /// Returns the settings that are in effect for a device.
    pub fn of(&self, device: &PublicKey) -> DeviceLinkSettings {
        let all = self.formation;
        let own = self.devices.get(device).copied().unwrap_or_default();
        DeviceLinkSettings {
            hourly_budget_bytes: own.hourly_budget_bytes.or(all.hourly_budget_bytes),
            check_requested_at: own.check_requested_at.max(all.check_requested_at),
            dismissed_at: own.dismissed_at.max(all.dismissed_at),
        }
    }
}

/// What operators have asked of a device's link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DeviceLinkSettings {
    /// Maximum bytes per hour for catching up and for checks.
    #[n(0)]
    pub hourly_budget_bytes: Option<u64>,
    /// Unix time in ms of the latest request for a check.
    #[n(1)]
    pub check_requested_at: Option<u64>,
    /// Unix time in ms at which an operator last gave up on the outstanding documents.
    #[n(2)]
    pub dismissed_at: Option<u64>,
}
