//! An accelerated soak of a small fleet with history retention.
//!
//! ```text
//!   first half: one fault per day    │ third quarter    │ last quarter
//!   kill -9 and restarts             │ peak usage       │ must not be much higher
//! ```
//!
//! The second half has no faults, because restarts would hide a memory leak.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;

use super::Shape;
use super::deployment::{Deployment, resident_mib};
use super::device::SyncStyle;
use crate::gateway;

const SHAPE: Shape = Shape { devices: 20, formations: 4, organizations: 1 };
/// The minimum real duration of a simulated hour. A slower cluster takes longer.
const HOUR: Duration = Duration::from_millis(800);
/// Each device writes once per simulated minute.
const UPDATES_PER_HOUR: usize = 60;
/// The hour of the day in which a fault is injected.
const FAULT_HOUR: u32 = 12;
/// The limit of the Raft log, scaled down so that the log reaches it within days.
const LOG_MIB_MAX: &str = "16";
/// The factor by which a peak of the last quarter may exceed that of the third. Steady growth from zero gives 1.33.
const GROWTH_MAX: f64 = 1.15;
const MIB: f64 = (1 << 20) as f64;
const RESOURCES: [&str; 3] = ["history", "memory", "disk"];

/// The peak of each of the [`RESOURCES`] on any node, in MiB.
type Peaks = [f64; RESOURCES.len()];

/// Simulates `days`, and prints each day's peaks.
///
/// # Errors
/// A change was lost, a node failed, or usage didn't level off.
#[expect(clippy::print_stdout, reason = "the peaks are the command's output")]
pub(super) async fn run(directory: &Path, days: u32) -> anyhow::Result<()> {
    let mut deployment = start(directory, days).await?;
    let started = Instant::now();
    let mut daily = Vec::new();
    for day in 1..=days {
        let mut peaks = Peaks::default();
        for hour in 0..24 {
            let hour_started = Instant::now();
            for device in &deployment.devices.all {
                device.write_many(0, UPDATES_PER_HOUR, hour_started);
            }
            if hour == FAULT_HOUR && day <= days / 2 {
                inject_fault(&mut deployment, day).await?;
            }
            let has_arrived = deployment.arrivals.drain_to(0).await?;
            let lost = deployment.arrivals.ledger.in_flight();
            deployment.cluster.servers.check()?;
            ensure!(has_arrived, "day {day}: {lost} changes never reached the sink");
            peaks = highest(&[peaks, sample(&mut deployment, directory).await?]);
            tokio::time::sleep(HOUR.saturating_sub(hour_started.elapsed())).await;
        }
        let [history, memory, disk] = peaks;
        let changes = deployment.arrivals.ledger.arrived();
        println!(
            "day {day} after {:.0?}: {changes} changes delivered; history {history:.1} MiB, memory \
             {memory:.0} MiB, disk {disk:.0} MiB",
            started.elapsed()
        );
        daily.push(peaks);
    }
    check_level(&daily)?;
    println!("nothing was lost, and history, memory and disk usage leveled off");
    Ok(())
}

/// Starts a cluster that retains history for a tenth of the run, and delivered events for one day.
async fn start(directory: &Path, days: u32) -> anyhow::Result<Deployment> {
    let mut cluster = gateway::prepare(directory, &["serve".into()])?;
    cluster.servers.set_variable("PEAT_LOG_MIB_MAX", LOG_MIB_MAX);
    cluster.start().await?;
    let mut deployment = Deployment::on(cluster, directory, SHAPE, SyncStyle::ResetsState).await?;
    let day_ms = u64::try_from((HOUR * 24).as_millis())?;
    let settings = json!({ "journal_retention_ms": day_ms });
    deployment.update("PATCH", "/cluster/settings", &settings).await?;
    let retention = json!({ "max_age_ms": day_ms * u64::from((days / 10).max(1)) });
    deployment.update("PUT", "/orgs/org-0/history/retention", &retention).await?;
    Ok(deployment)
}

/// Kills the leader on odd days. On even days, stops the leader or a follower gracefully. Then restarts the node.
async fn inject_fault(deployment: &mut Deployment, day: u32) -> anyhow::Result<()> {
    let cluster = &mut deployment.cluster;
    let leader = cluster.leader().await?;
    if day % 2 == 1 {
        cluster.servers.kill(leader);
    } else {
        let node = if day % 4 == 2 { leader } else { (leader + 1) % cluster.hosts.len() };
        cluster.servers.stop(node).await?;
    }
    cluster.start().await
}

async fn sample(deployment: &mut Deployment, directory: &Path) -> anyhow::Result<Peaks> {
    let history = deployment.read("/orgs/org-0/history").await?;
    let history = history.context("the gateway doesn't report its history's size")?;
    let history_mib = history["usage"]["bytes"].as_f64().unwrap_or_default() / MIB;
    let mut nodes = Vec::new();
    for node in 0..deployment.cluster.hosts.len() {
        let disk_mib = file_bytes(&directory.join(format!("node-{node}"))) as f64 / MIB;
        nodes.push([history_mib, resident_mib(&mut deployment.cluster, node)?, disk_mib]);
    }
    Ok(highest(&nodes))
}

/// Returns the size of all files under `path`. A file that the node deletes meanwhile counts as empty.
fn file_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| file_bytes(&entry.path())).sum(),
        Err(_) => std::fs::metadata(path).map_or(0, |metadata| metadata.len()),
    }
}

fn highest(samples: &[Peaks]) -> Peaks {
    std::array::from_fn(|resource| samples.iter().map(|peaks| peaks[resource]).fold(0.0, f64::max))
}

/// Compares the peaks of the last quarter of the days with those of the quarter before.
fn check_level(daily: &[Peaks]) -> anyhow::Result<()> {
    let quarter = daily.len() / 4;
    let (third, last) = daily[daily.len() - 2 * quarter..].split_at(quarter);
    let compared = RESOURCES.iter().zip(highest(third).into_iter().zip(highest(last)));
    let problems: Vec<String> = compared
        .filter(|(_, (before, after))| *before == 0.0 || *after > before * GROWTH_MAX)
        .map(|(name, (before, after))| format!("{name} went from {before:.1} to {after:.1} MiB"))
        .collect();
    ensure!(problems.is_empty(), "usage didn't level off: {}", problems.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_and_missing_measurements_fail_but_a_plateau_passes() {
        let month = |peaks: fn(f64) -> Peaks| {
            check_level(&(1..=30).map(|day| peaks(day.into())).collect::<Vec<_>>())
        };
        month(|day| [day.min(3.0), 200.0 + day % 3.0, 100.0 + 30.0 * (day % 5.0)]).unwrap();
        let error = month(|day| [3.0, 200.0, 50.0 + 7.0 * day]).unwrap_err().to_string();
        assert!(error.ends_with("off: disk went from 211.0 to 260.0 MiB"), "{error}");
        assert!(month(|_| [0.0, 200.0, 100.0]).is_err());
    }
}
