//! Long runs, in which documents age and the store compacts, and the search for the largest fleet that keeps up.

use std::path::Path;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use super::Shape;
use super::deployment::{Deployment, file_sink, organization_id};
use super::device::SyncStyle;
use super::ledger::{Arrivals, STALL_TIMEOUT, p99_ms};
use super::load::{Load, Schedule};
use super::postgres::Schema;
use super::rows::P99_MS_MAX;
use crate::gateway;
use crate::sample::Sample;

/// The load of a site: half of the devices write a latest-only position, and the others a full-history one.
pub(super) const SITE_STYLES: [SyncStyle; 2] = [SyncStyle::SendsLatest, SyncStyle::ResetsState];
/// The search for the capacity changes the fleet in steps of one part in this many.
const STEP_DIVISOR: usize = 4;
/// How long a short run waits for its last changes. Any that take longer have missed the target by far.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The fleet, its load, and where its changes go.
#[derive(Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) shape: Shape,
    pub(super) schedule: Schedule,
    /// A formation's devices take these in turn.
    pub(super) styles: &'a [SyncStyle],
    /// The database of the sinks; `None` for file sinks.
    pub(super) postgres: Option<&'a str>,
}

impl Site<'_> {
    fn describe(self) -> String {
        let sinks = if self.postgres.is_some() { "Postgres" } else { "files" };
        format!("{} devices into {sinks}", self.shape.devices)
    }

    fn resized(self, devices: usize) -> Self {
        let changes_per_second =
            self.schedule.changes_per_second * devices as f64 / self.shape.devices as f64;
        let schedule = Schedule { changes_per_second, ..self.schedule };
        Self { shape: self.shape.resized(devices), schedule, ..self }
    }
}

/// A run that is judged minute by minute.
#[derive(Clone, Copy)]
pub(super) struct Minutes {
    pub(super) count: usize,
    /// Less than a minute in a quick run.
    pub(super) each: Duration,
}

/// The p99 of each minute in ms, and the number of changes that never arrived.
struct Latencies(Vec<f64>, u64);

impl Latencies {
    fn worst(&self) -> f64 {
        self.0.iter().copied().fold(0.0, f64::max)
    }
}

/// Returns the p99 of the worst minute, and a note.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn worst_minute(
    directory: &Path,
    site: Site<'_>,
    minutes: Minutes,
) -> anyhow::Result<(Sample, String)> {
    let latencies = Box::pin(run(directory, site, minutes, STALL_TIMEOUT)).await?;
    let each = Vec::from_iter(latencies.0.iter().map(|ms| format!("{ms:.0}")));
    let note = format!("{}: the p99 of each minute was {} ms", site.describe(), each.join(", "));
    Ok((Sample { failed: latencies.1, ..Sample::of(latencies.worst()) }, note))
}

/// Returns the number of devices in the largest fleet that meets the target in a short run, and a note. The search starts
/// with the site's own size, and makes at most `steps_max` steps.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn capacity(
    directory: &Path,
    site: Site<'_>,
    steps_max: usize,
) -> anyhow::Result<(Sample, String)> {
    let once = Minutes { count: 1, each: site.schedule.window };
    let step = site.shape.devices.div_ceil(STEP_DIVISOR);
    let mut devices = site.shape.devices;
    let mut largest = 0;
    let mut smallest_missed = usize::MAX;
    let mut notes = Vec::new();
    while devices > largest && devices < smallest_missed && notes.len() <= steps_max {
        let trial = site.resized(devices);
        let latencies = Box::pin(run(directory, trial, once, TRIAL_TIMEOUT)).await?;
        notes.push(format!("{}: p99 {:.0} ms", trial.describe(), latencies.worst()));
        if latencies.worst() <= P99_MS_MAX && latencies.1 == 0 {
            largest = devices;
            devices += step;
        } else {
            smallest_missed = devices;
            devices = devices.saturating_sub(step);
        }
    }
    Ok((Sample::of(largest as f64), notes.join("; ")))
}

/// Puts a new cluster under load. A change counts as lost if it is still missing `timeout` after the load has ended.
async fn run(
    directory: &Path,
    site: Site<'_>,
    minutes: Minutes,
    timeout: Duration,
) -> anyhow::Result<Latencies> {
    let cluster = gateway::start(directory, 0).await?;
    let Some(schema) = site.postgres.map(Schema::new) else {
        let arrivals = Arrivals::in_sinks(directory.join("sinks"));
        let deployment =
            Deployment::with_sinks(cluster, site.shape, site.styles, &file_sink(), arrivals)
                .await?;
        return measure(deployment, site, minutes, timeout).await;
    };
    let arrivals = Arrivals::recorded_elsewhere();
    let orgs = Vec::from_iter((0..site.shape.organizations).map(organization_id));
    let reader = schema.clone().follow(orgs, arrivals.ledger.clone());
    let mut reader = AbortOnDropHandle::new(tokio::spawn(reader));
    let deployment =
        Deployment::with_sinks(cluster, site.shape, site.styles, &schema.sink(), arrivals).await?;
    let latencies = tokio::select! {
        latencies = measure(deployment, site, minutes, timeout) => latencies,
        failed = &mut reader => failed?.map(|never| match never {}),
    };
    drop(reader);
    schema.remove().await?;
    latencies
}

async fn measure(
    Deployment { mut cluster, devices, mut arrivals }: Deployment,
    site: Site<'_>,
    minutes: Minutes,
    timeout: Duration,
) -> anyhow::Result<Latencies> {
    let load = Load::start(&devices.all, &mut arrivals, site.schedule).await?;
    let mut measured = Vec::new();
    let mut first = arrivals.ledger.written();
    for minute in 1..=minutes.count {
        let cpu_before = cluster.servers.cpu_seconds();
        arrivals.follow(minutes.each).await?;
        let end = arrivals.ledger.written();
        let cpu_us = (cluster.servers.cpu_seconds() - cpu_before) * 1e6 / (end - first) as f64;
        arrivals.wait(TRIAL_TIMEOUT, |ledger| ledger.has_first(end)).await?;
        cluster.servers.check()?;
        let p99 = p99_ms(arrivals.ledger.writes(first..end));
        eprintln!(
            "{}, minute {minute}: p99 {p99:.0} ms, {cpu_us:.0} µs per change",
            site.describe()
        );
        measured.push(first..end);
        first = end;
    }
    load.stop().await;
    arrivals.wait(timeout, |ledger| ledger.in_flight() == 0).await?;
    let latencies = measured.into_iter().map(|writes| p99_ms(arrivals.ledger.writes(writes)));
    Ok(Latencies(latencies.collect(), arrivals.ledger.in_flight() as u64))
}
