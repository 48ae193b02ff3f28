//! Forecasts when this node's disk will be full, and warns from a week before.
//!
//! Free space is a sawtooth, because compactions and log purges return space. So a window is split into quarters, and
//! only the most free space of each counts. The rate is the smallest decline from one quarter to the next, so that a
//! single large file isn't mistaken for a trend.

use std::collections::VecDeque;
use std::time::Duration;

use peat_gateway_cluster::{NodeHealth, SpaceLevels};
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, ProblemKind};

use super::Context;

/// Interval between samples, in seconds.
const SAMPLE_S: u64 = 30;
/// Maximum time that is forecast, in seconds.
const HORIZON_S: u64 = 7 * 86_400;
/// The windows from which a rate is derived (ten minutes, one hour, six hours and a day), each as its number of samples
/// and the seconds that it can forecast. Ten minutes may be one rise of the sawtooth, so they only report an emergency.
const WINDOWS: [(usize, u64); 4] =
    [(20, 3 * 3600), (120, 4 * 86_400), (720, HORIZON_S), (2880, HORIZON_S)];
/// The number of samples for which a forecast outlasts its evidence, so that the warning doesn't flap.
const HOLD_SAMPLES: u32 = 60;
const CONSEQUENCES: &str =
    "old backups on it, and then the events that halted sinks hold, are deleted before writes stop";
const REMEDY: &str = "enlarge it, or limit the history with `peat-gateway org set-retention`";

/// Keeps the metric and the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, .. }: Context) {
    let gauge = register(&registry, catalog::DISK_FULL_IN_SECONDS.int_gauge());
    let mut forecast = Forecast::default();
    let refresh = async move || {
        let NodeHealth { space, space_levels: levels, .. } = handle.health();
        let usable_bytes = space.free_bytes.saturating_sub(levels.low_bytes);
        // The size is 0 until the disk has been measured, and if its monitor is turned off.
        let full_in_s = (space.total_bytes > 0).then(|| forecast.add(usable_bytes)).flatten();
        gauge.set(full_in_s.map_or(-1, u64::cast_signed));
        // Once old backups give way, the free space stops declining, although the disk keeps filling.
        let is_short = (levels.low_bytes..levels.warning_bytes).contains(&space.free_bytes);
        let diagnosis = full_in_s.map(problem).or_else(|| is_short.then(|| shortage(levels)));
        problems.diagnose(ProblemKind::DISK_FORECAST, diagnosis);
        Ok(())
    };
    Periodic::new("forecast disk usage", Duration::from_secs(SAMPLE_S)).run(refresh).await;
}

#[derive(Default)]
struct Forecast {
    /// Free bytes, newest first.
    samples: VecDeque<u64>,
    held: Option<HeldRate>,
}

/// The latest rate that gave a forecast.
#[derive(Clone, Copy)]
struct HeldRate {
    bytes_per_second: f64,
    samples_since: u32,
}

impl Forecast {
    /// Adds a sample, and returns the seconds until the disk is full.
    fn add(&mut self, free_bytes: u64) -> Option<u64> {
        self.samples.push_front(free_bytes);
        self.samples.truncate(WINDOWS[WINDOWS.len() - 1].0);
        let full_in_s = |rate: f64| (free_bytes as f64 / rate) as u64;
        let samples = &*self.samples.make_contiguous();
        let rates = WINDOWS.into_iter().filter_map(|(window, reach_s)| {
            rate(samples.get(..window)?).filter(|rate| full_in_s(*rate) <= reach_s)
        });
        self.held = match (rates.reduce(f64::max), self.held) {
            (Some(rate), _) => Some(HeldRate { bytes_per_second: rate, samples_since: 0 }),
            // Freeing much space ends the warning at once.
            (None, Some(held))
                if held.samples_since < HOLD_SAMPLES
                    && full_in_s(held.bytes_per_second) <= 2 * HORIZON_S =>
            {
                Some(HeldRate { samples_since: held.samples_since + 1, ..held })
            }
            (None, _) => None,
        };
        self.held.map(|held| full_in_s(held.bytes_per_second))
    }
}

/// Returns the bytes per second by which the free space has declined throughout a window; `None` if it hasn't.
fn rate(window: &[u64]) -> Option<f64> {
    let quarter = window.len() / 4;
    let peaks: Vec<u64> =
        window.chunks(quarter).filter_map(|samples| samples.iter().copied().max()).collect();
    let decline = peaks
        .windows(2)
        .map(|pair| pair[1].saturating_sub(pair[0]))
        .min()
        .filter(|bytes| *bytes > 0)?;
    Some(decline as f64 / (quarter as u64 * SAMPLE_S) as f64)
}

fn problem(full_in_s: u64) -> Diagnosis {
    let time = match full_in_s {
        0..5400 => "an hour or less".to_owned(),
        5400..129_600 => format!("about {} hours", (full_in_s + 1800) / 3600),
        _ => format!("about {} days", (full_in_s + 43_200) / 86_400),
    };
    Diagnosis::new(
        format!("at the current rate, the disk will be full in {time}; {CONSEQUENCES}"),
        REMEDY,
    )
}

fn shortage(levels: SpaceLevels) -> Diagnosis {
    let mib = levels.warning_bytes >> 20;
    Diagnosis::new(format!("the disk has less than {mib} MiB free; {CONSEQUENCES}"), REMEDY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    /// Returns the forecast after each sample of a day. `used` maps the second to the bytes in use, of 20 GiB.
    fn forecasts(used: impl Fn(u64) -> u64) -> Vec<Option<u64>> {
        let mut forecast = Forecast::default();
        (0..2880).map(|sample| forecast.add(20 * GIB - used(sample * SAMPLE_S))).collect()
    }

    #[test]
    fn hundred_changes_per_second_are_announced_days_ahead_despite_compactions() {
        for period_s in [60, 300, 840] {
            let all =
                forecasts(|second| second * 100 * 699 + second % period_s * (256 << 20) / period_s);
            let first = all.iter().position(Option::is_some).unwrap();
            assert!(first as u64 * SAMPLE_S <= 6 * 3600, "{period_s}: {first}");
            assert!(all[720..].iter().all(Option::is_some), "{period_s}: the warning flaps");
            assert!(
                problem(all[2879].unwrap()).cause.contains("about 3 days"),
                "{period_s}: {:?}",
                all[2879]
            );
        }
    }

    #[test]
    fn steady_sawtooth_single_file_and_slow_growth_are_no_trend() {
        let shapes: [fn(u64) -> u64; 3] = [
            |second| second % 300 * (1 << 20),
            |second| if second > 9000 { 15 * GIB } else { 0 },
            |second| second * 5000,
        ];
        for shape in shapes {
            assert!(forecasts(shape).iter().all(Option::is_none));
        }
    }

    #[test]
    fn warning_ends_when_the_growth_does() {
        let all = forecasts(|second| second.min(3600) * (2 << 20));
        assert!(problem(all[119].unwrap()).cause.contains("about 2 hours"));
        assert_eq!(all[480], None);
    }
}
