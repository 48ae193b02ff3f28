//! The cost of a change to an old document.
//!
//! ```text
//!   updates, one at a time ─► the history, 1,000 updates at a time ─► updates, one at a time
//!     CPU time per change                                               CPU time per change
//! ```

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;

use super::Shape;
use super::deployment::Deployment;
use super::device::SyncStyle;
use super::footprint::cpu_percent;
use super::ledger::STALL_TIMEOUT;

/// Number of updates of the history that are written before waiting for them.
const HISTORY_STEP: usize = 1_000;
/// Time limit for the history to arrive. At the limit, the row misses its target.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(300);
/// Time after which a measurement writes no further updates.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The sizes of a measurement.
#[derive(Clone, Copy)]
pub(super) struct AgeSizes {
    /// Number of updates before the second measurement.
    pub(super) history: usize,
    /// Number of updates in each measurement.
    pub(super) measured: usize,
}

/// CPU time of all nodes per change, in µs.
pub(super) struct Age {
    pub(super) first_us: f64,
    /// The cost after the history, or the reason why it could not be measured.
    pub(super) last_us: Result<f64, String>,
}

/// Measures a new cluster with one document.
///
/// # Errors
/// The cluster can't be set up, or the first updates don't arrive.
pub(super) async fn measure(
    directory: &Path,
    sizes: AgeSizes,
    rest: Duration,
) -> anyhow::Result<Age> {
    let shape = Shape { devices: 1, formations: 1, organizations: 1 };
    // A device that reset its sync state would send a Bloom filter of the whole history with each update, and
    // the row would measure the size of its messages.
    let mut deployment = Deployment::start(directory, shape, SyncStyle::KeepsState).await?;
    write(&mut deployment, 1).await?;
    let idle_cores = cpu_percent(&mut deployment.cluster, rest).await? / 100.0;
    let first_us = cost_us(&mut deployment, sizes.measured, idle_cores).await?;
    let last_us = match cost_after_history_us(&mut deployment, sizes, idle_cores).await {
        Ok(last_us) => Ok(last_us),
        Err(error) => {
            let arrived = deployment.arrivals.ledger.arrived();
            let gaps = deployment.gaps().await.unwrap_or_default();
            let gaps: String =
                gaps.iter().map(|gap| format!("; the gateway reports: {gap}")).collect();
            Err(format!("stopped after {arrived} updates: {error:#}{gaps}").replace('\n', " "))
        }
    };
    Ok(Age { first_us, last_us })
}

async fn cost_after_history_us(
    deployment: &mut Deployment,
    sizes: AgeSizes,
    idle_cores: f64,
) -> anyhow::Result<f64> {
    let started = Instant::now();
    while let left @ 1.. = sizes.history.saturating_sub(deployment.arrivals.ledger.written()) {
        anyhow::ensure!(
            started.elapsed() < HISTORY_TIMEOUT,
            "the history took longer than {HISTORY_TIMEOUT:?}"
        );
        write(deployment, left.min(HISTORY_STEP)).await?;
    }
    cost_us(deployment, sizes.measured, idle_cores).await
}

/// Writes updates one at a time, so that they share no commits. The CPU time of an idle cluster is subtracted,
/// because it would make both costs look alike.
async fn cost_us(
    deployment: &mut Deployment,
    count: usize,
    idle_cores: f64,
) -> anyhow::Result<f64> {
    let before = deployment.cluster.servers.cpu_seconds();
    let started = Instant::now();
    let mut written = 0;
    while written < count && started.elapsed() < MEASUREMENT_TIMEOUT {
        write(deployment, 1).await?;
        written += 1;
    }
    let used = deployment.cluster.servers.cpu_seconds() - before;
    Ok((used - idle_cores * started.elapsed().as_secs_f64()).max(0.0) * 1e6 / written as f64)
}

/// Writes updates, and waits until they are in the sink.
async fn write(deployment: &mut Deployment, count: usize) -> anyhow::Result<()> {
    let device = deployment.devices.all.first().context("there is no device")?;
    (0..count).for_each(|_| device.write(0, Instant::now()));
    let has_arrived =
        deployment.arrivals.wait(STALL_TIMEOUT, |ledger| ledger.in_flight() == 0).await?;
    deployment.cluster.servers.check()?;
    anyhow::ensure!(has_arrived, "an update didn't arrive within {STALL_TIMEOUT:?}");
    Ok(())
}
