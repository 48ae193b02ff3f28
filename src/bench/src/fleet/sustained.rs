//! The steady load for many minutes, in which documents age and the store compacts, and the highest rate that holds.

use std::path::Path;
use std::time::Duration;

use super::Shape;
use super::deployment::Deployment;
use super::device::SyncStyle;
use super::ledger::{STALL_TIMEOUT, p99_ms};
use super::load::{Load, Schedule};
use super::rows::P99_MS_MAX;
use crate::sample::Sample;

/// The rates that the search tries in turn if the full load holds, in percent of it.
const HIGHER_PERCENT: [u32; 4] = [125, 150, 200, 300];
/// The same if it doesn't.
const LOWER_PERCENT: [u32; 8] = [90, 80, 70, 60, 50, 40, 25, 10];

/// A run that is judged minute by minute.
#[derive(Clone, Copy)]
pub(super) struct Minutes {
    pub(super) count: usize,
    /// Less than a minute in a quick run.
    pub(super) each: Duration,
}

/// The p99 of each minute in ms, and the number of changes that never arrived.
pub(super) struct Latencies(Vec<f64>, u64);

impl Latencies {
    fn worst(&self) -> f64 {
        self.0.iter().copied().fold(0.0, f64::max)
    }

    /// Returns the p99 of the worst minute, and a note.
    pub(super) fn worst_minute(&self, schedule: Schedule) -> (Sample, String) {
        (Sample { failed: self.1, ..Sample::of(self.worst()) }, self.describe(schedule))
    }

    fn holds(&self) -> bool {
        self.worst() <= P99_MS_MAX && self.1 == 0
    }

    fn describe(&self, schedule: Schedule) -> String {
        let each: Vec<String> = self.0.iter().map(|ms| format!("{ms:.0}")).collect();
        format!(
            "at {:.0} changes/s, the p99 of each minute was {} ms",
            schedule.changes_per_second,
            each.join(", ")
        )
    }
}

/// Runs the full load for all minutes, even if one misses the target.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn measure(
    directory: &Path,
    shape: Shape,
    schedule: Schedule,
    minutes: Minutes,
) -> anyhow::Result<Latencies> {
    run(directory, shape, schedule, minutes, |_| true).await
}

/// Returns the highest rate at which every minute meets the target, or 0, and a note. The full load isn't repeated if
/// its result is in `measured`.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn highest_rate(
    directory: &Path,
    shape: Shape,
    full: Schedule,
    minutes: Minutes,
    mut measured: Option<Latencies>,
) -> anyhow::Result<(Sample, String)> {
    let mut highest = 0.0_f64;
    let mut notes = Vec::new();
    let mut holds = async |percent: u32| -> anyhow::Result<bool> {
        let schedule = Schedule {
            changes_per_second: full.changes_per_second * f64::from(percent) / 100.0,
            ..full
        };
        let latencies = match measured.take() {
            Some(latencies) => latencies,
            None => Box::pin(run(directory, shape, schedule, minutes, Latencies::holds)).await?,
        };
        notes.push(latencies.describe(schedule));
        if latencies.holds() {
            highest = highest.max(schedule.changes_per_second);
        }
        Ok(latencies.holds())
    };
    let full_holds = holds(100).await?;
    for percent in if full_holds { &HIGHER_PERCENT[..] } else { &LOWER_PERCENT[..] } {
        if holds(*percent).await? != full_holds {
            break;
        }
    }
    Ok((Sample::of(highest), notes.join("; ")))
}

/// Puts a new cluster under load, for as long as `goes_on` returns true.
async fn run(
    directory: &Path,
    shape: Shape,
    schedule: Schedule,
    minutes: Minutes,
    goes_on: impl Fn(&Latencies) -> bool,
) -> anyhow::Result<Latencies> {
    let Deployment { mut cluster, devices, mut arrivals } =
        Deployment::start(directory, shape, SyncStyle::ResetsState).await?;
    let load = Load::start(&devices.all, &mut arrivals, schedule).await?;
    let mut latencies = Latencies(Vec::new(), 0);
    let mut first = arrivals.ledger.written();
    while latencies.0.len() < minutes.count && goes_on(&latencies) {
        arrivals.follow(minutes.each).await?;
        let end = arrivals.ledger.written();
        arrivals.wait(STALL_TIMEOUT, |ledger| ledger.has_first(end)).await?;
        cluster.servers.check()?;
        let p99 = p99_ms(arrivals.ledger.writes(first..end));
        eprintln!(
            "minute {} at {:.0} changes/s: p99 {p99:.0} ms",
            latencies.0.len() + 1,
            schedule.changes_per_second
        );
        latencies.0.push(p99);
        first = end;
    }
    load.stop().await;
    arrivals.drain_to(0).await?;
    Ok(Latencies(latencies.0, arrivals.ledger.in_flight() as u64))
}
