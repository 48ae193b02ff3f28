//! Where a device is, and how full its battery is. Both depend only on the time, so a resumed demo needs no saved
//! positions.

/// The point that waypoints are relative to. It is on Elba, whose whole coast the map shows without tiles.
const CENTER_LAT: f64 = 42.78;
const CENTER_LON: f64 = 10.28;
const METERS_PER_DEGREE: f64 = 111_320.0;
/// How long a battery lasts, in seconds.
const BATTERY_LIFE_S: f64 = 2400.0;
/// The charge at which a battery is swapped, in percent. It is low enough that one of twelve evenly staggered batteries
/// is always below 20.
const BATTERY_SWAP_PERCENT: f64 = 5.0;

/// A closed route, which a device travels repeatedly.
#[derive(Debug)]
pub(super) struct Route {
    /// Meters east and north of [`CENTER_LAT`] and [`CENTER_LON`].
    pub(super) waypoints: &'static [(i16, i16)],
    /// Meters per second.
    pub(super) speed: f64,
    /// How long the device stops at the first waypoint, in seconds.
    pub(super) stop_s: f64,
}

/// A device's position and motion.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fix {
    pub(super) lat: f64,
    pub(super) lon: f64,
    /// Meters per second.
    pub(super) speed: f64,
    /// Degrees clockwise from north.
    pub(super) heading: u16,
}

impl Route {
    /// Returns the fix at a time in seconds.
    pub(super) fn fix(&self, time_s: f64) -> Fix {
        let points = self.waypoints.iter().map(|&(east, north)| (east.into(), north.into()));
        let legs = points.clone().zip(points.cycle().skip(1));
        let legs = legs.map(|(from, to): ((f64, f64), (f64, f64))| {
            let east = to.0 - from.0;
            let north = to.1 - from.1;
            (from, east.atan2(north), east.hypot(north))
        });
        let length: f64 = legs.clone().map(|(_, _, length)| length).sum();
        let moving_s = time_s % (self.stop_s + length / self.speed) - self.stop_s;
        let mut left = moving_s.max(0.0) * self.speed;
        let mut east = 0.0;
        let mut north = 0.0;
        let mut bearing = 0.0_f64;
        for (from, direction, length) in legs {
            bearing = direction;
            east = from.0 + left * bearing.sin();
            north = from.1 + left * bearing.cos();
            left -= length;
            if left < 0.0 {
                break;
            }
        }
        // Six decimals are about 10 cm.
        let rounded = |degrees: f64| (degrees * 1e6).round() / 1e6;
        Fix {
            lat: rounded(CENTER_LAT + north / METERS_PER_DEGREE),
            lon: rounded(CENTER_LON + east / METERS_PER_DEGREE / CENTER_LAT.to_radians().cos()),
            speed: if moving_s < 0.0 { 0.0 } else { self.speed },
            heading: bearing.to_degrees().round().rem_euclid(360.0) as u16,
        }
    }
}

/// Returns a battery's charge in percent. `phase`, from 0 to 1, staggers the devices' batteries.
pub(super) fn battery(time_s: f64, phase: f64) -> u8 {
    let used = (time_s / BATTERY_LIFE_S + phase).fract();
    (100.0 - used * (100.0 - BATTERY_SWAP_PERCENT)).round() as u8
}

#[cfg(test)]
mod tests {
    use super::super::roster::{ROSTER, battery_of};
    use super::*;

    /// Two hours of Unix times in seconds, which is more than a lap of any route.
    fn times() -> impl Iterator<Item = f64> {
        (1_800_000_000..1_800_007_200).map(f64::from)
    }

    #[test]
    fn a_device_stops_and_then_follows_its_waypoints() {
        let waypoints = &[(0, 0), (0, 1000), (-1000, 1000)];
        let route = Route { waypoints, speed: 10.0, stop_s: 30.0 };
        let at = |time_s| {
            let Fix { lat, lon, speed, heading } = route.fix(time_s);
            (lat, lon, speed, heading)
        };
        assert_eq!(at(29.0), (42.78, 10.28, 0.0, 0));
        assert_eq!(at(80.0), (42.784_492, 10.28, 10.0, 0));
        assert_eq!(at(180.0), (42.788_983, 10.273_880, 10.0, 270));
        assert_eq!(route.fix(300.0).heading, 135);
    }

    #[test]
    fn no_device_jumps_or_leaves_the_area_of_the_documented_query() {
        for device in &ROSTER {
            for time_s in times() {
                let from = device.route.fix(time_s);
                let to = device.route.fix(time_s + 1.0);
                let east = (to.lon - from.lon) * CENTER_LAT.to_radians().cos();
                let meters = east.hypot(to.lat - from.lat) * METERS_PER_DEGREE;
                assert!(meters < device.route.speed + 0.2, "{} at {time_s}", device.name);
                assert!((10.0..10.5).contains(&to.lon) && (42.6..42.9).contains(&to.lat), "{to:?}");
            }
        }
    }

    #[test]
    fn batteries_drain_until_they_are_swapped_and_one_is_always_low() {
        for time_s in times() {
            assert!((0..ROSTER.len()).any(|device| battery_of(device, time_s) < 20), "{time_s}");
            let step = (battery(time_s, 0.0), battery(time_s + 1.0, 0.0));
            assert!(step.1 <= step.0 || step == (5, 100), "{step:?}");
        }
    }
}
