//! The demo's devices, and the document that each writes.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::route::{Route, battery};
use crate::names::{COLLECTION, MESH_NODE};

/// The device that relays for others.
pub(super) const RELAY: &str = "relay-1";
/// Minimum interval between two writes on the slow link. Each write restarts an exchange of several round trips.
const SLOW_LINK_PERIOD_MIN: Duration = Duration::from_secs(2);

/// A device that is listed, and never switched on.
pub(super) const SPARE: &str = "truck-4";

/// How a device reaches the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Direct,
    /// Over a narrow, lossy radio link.
    Slow,
    /// Directly, except while it is out of range.
    Intermittent,
    /// Only through [`RELAY`].
    Relayed,
}

/// A device's description.
#[derive(Debug)]
pub(super) struct Member {
    /// The node ID.
    pub(super) name: &'static str,
    pub(super) callsign: &'static str,
    kind: &'static str,
    pub(super) link: Link,
    pub(super) route: Route,
}

/// The devices. [`RELAY`] comes before those that dial it.
#[rustfmt::skip]
pub(super) static ROSTER: [Member; 12] = [
    member("truck-1", "Bison", "truck", Link::Direct, 14.0, 30.0,
        &[(1500, 500), (3500, 1500), (6500, 1800), (8500, 3500), (10_200, 2500), (8000, 600), (4500, 0)]),
    member("truck-2", "Mule", "truck", Link::Slow, 11.0, 40.0,
        &[(-5000, -1200), (-6500, -3400), (-9500, -3700), (-12_000, -2800), (-9500, -2200), (-7500, -1000)]),
    member("truck-3", "Yak", "truck", Link::Intermittent, 12.0, 20.0,
        &[(6800, -1200), (8000, -3000), (9000, -5200), (10_800, -5800), (10_300, -4000), (8200, -2600)]),
    member("medic-1", "Mercy", "ambulance", Link::Direct, 17.0, 45.0,
        &[(-2500, 400), (-3800, 1400), (-6000, 1900), (-7500, 600), (-4500, -200)]),
    member("drone-1", "Hawk", "drone", Link::Direct, 20.0, 0.0,
        &[(4200, 4000), (4200, 6600), (5100, 6600), (5100, 4600), (6000, 4600), (6000, 6600), (6900, 6600), (6900, 4000)]),
    member("drone-2", "Kite", "drone", Link::Direct, 16.0, 0.0,
        &[(0, -3000), (2500, -5200), (5200, -4200), (4500, -6500), (500, -6500), (-1500, -5000)]),
    member(RELAY, "Heron", "drone", Link::Direct, 12.0, 0.0,
        &[(-11_000, 1800), (-10_300, 1500), (-10_000, 800), (-10_300, 100), (-11_000, -200), (-11_700, 100), (-12_000, 800), (-11_700, 1500)]),
    member("team-1", "Alpha", "team", Link::Relayed, 1.4, 60.0,
        &[(-13_700, -1100), (-13_500, -850), (-13_200, -800), (-13_350, -1050)]),
    member("team-2", "Bravo", "team", Link::Relayed, 1.3, 60.0,
        &[(-9200, 3400), (-8950, 3550), (-8900, 3300), (-9100, 3200)]),
    member("team-3", "Charlie", "team", Link::Direct, 1.5, 45.0,
        &[(10_300, 6100), (10_600, 6250), (10_900, 6150), (10_700, 6500), (10_350, 6400)]),
    member("rover-1", "Badger", "rover", Link::Direct, 4.0, 15.0,
        &[(300, 3200), (1500, 3200), (2400, 4200), (1200, 4600), (300, 4200)]),
    member(MESH_NODE, "Anchor", "command", Link::Direct, 7.0, 120.0,
        &[(0, -1000), (600, -1700), (-200, -1900), (-700, -1300)]),
];

const fn member(
    name: &'static str,
    callsign: &'static str,
    kind: &'static str,
    link: Link,
    speed: f64,
    stop_s: f64,
    waypoints: &'static [(i16, i16)],
) -> Member {
    Member { name, callsign, kind, link, route: Route { waypoints, speed, stop_s } }
}

impl Member {
    /// Returns the key of the device's document.
    pub(super) fn key(&self) -> String {
        format!("{COLLECTION}:{}", self.name)
    }

    /// Returns what the inventory says about the device. Its team is that of the side of the town on which it starts.
    pub(super) fn labels(&self) -> [(&'static str, &'static str); 2] {
        let is_north = self.route.waypoints.first().is_some_and(|(_, north)| *north > 0);
        [("team", if is_north { "north" } else { "south" }), ("type", self.kind)]
    }

    /// Returns the interval between the device's writes if the fleet writes `rate` changes per second, unless that is 0.
    pub(super) fn period(&self, rate: u32) -> Option<Duration> {
        let devices = ROSTER.len() as u32;
        let slow = Duration::from_secs(devices.into()).checked_div(rate)?.max(SLOW_LINK_PERIOD_MIN);
        let rest = f64::from(rate) - slow.as_secs_f64().recip();
        let others = Duration::from_secs_f64(f64::from(devices - 1) / rest);
        Some(if self.link == Link::Slow { slow } else { others })
    }
}

/// Returns a device's index in [`ROSTER`].
pub(super) fn index_of(name: &str) -> Option<usize> {
    ROSTER.iter().position(|member| member.name == name)
}

/// Returns the charge of a device's battery at a Unix time in seconds.
pub(super) fn battery_of(device: usize, time_s: f64) -> u8 {
    // The stride has no factor in common with the number of devices, so neighbors in the list differ widely.
    battery(time_s, (device * 5 % ROSTER.len()) as f64 / ROSTER.len() as f64)
}

/// Returns the content of a device's document. `sequence` numbers the device's writes from 1.
pub(super) fn report(device: usize, time_s: f64, sequence: u64) -> Map<String, Value> {
    let Member { callsign, kind, route, .. } = &ROSTER[device];
    let fix = route.fix(time_s);
    let fields = [
        ("callsign", json!(callsign)),
        ("kind", json!(kind)),
        ("lat", json!(fix.lat)),
        ("lon", json!(fix.lon)),
        ("battery", json!(battery_of(device, time_s))),
        ("status", json!(if fix.speed > 0.0 { "moving" } else { "parked" })),
        ("speed", json!(fix.speed)),
        ("heading", json!(fix.heading)),
        ("sequence", json!(sequence)),
        ("timestamp", json!((time_s * 1000.0) as u64)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_devices_share_the_rate() {
        for rate in [0, 1, 6, 20, 1000] {
            let periods = ROSTER.iter().filter_map(|member| member.period(rate));
            let total: f64 = periods.map(|period| period.as_secs_f64().recip()).sum();
            assert!((total - f64::from(rate)).abs() < 0.001, "{total} instead of {rate}");
        }
    }
}
