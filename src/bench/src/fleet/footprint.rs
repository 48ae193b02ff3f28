//! Memory with many documents, and the cost of idle formations and of an idle cluster.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::time::sleep;

use super::Shape;
use super::deployment::{
    Deployment, create_formation, create_organization, file_sink, resident_mib,
};
use super::device::SyncStyle;
use super::rows::MEMORY_MIB_MAX;
use crate::cluster::Cluster;
use crate::gateway;
use crate::sample::Sample;

/// Maximum number of documents in flight. At the limit, the devices wait.
const IN_FLIGHT_MAX: usize = 5_000;
/// Number of documents that a device creates at a time.
const STEP_DOCUMENTS: usize = 50;
/// Number of changes that a frequently updated document gets between two reads of the budget.
const STEP_UPDATES: usize = 5;
/// Loading stops at this much memory on the leader, so that a miss doesn't exhaust the machine.
const ABORT_MIB: f64 = 3.0 * MEMORY_MIB_MAX;

/// Has one device in each formation create `documents`. Returns the leader's peak memory in MiB, and a note.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn with_documents(
    directory: &Path,
    shape: Shape,
    documents: usize,
) -> anyhow::Result<(Sample, String)> {
    let shape = Shape { devices: shape.formations, ..shape };
    let Deployment { mut cluster, devices, mut arrivals } =
        Deployment::start(directory, shape, SyncStyle::ResetsState).await?;
    let started = Instant::now();
    let mut peak = 0.0_f64;
    for first in (0..documents).step_by(STEP_DOCUMENTS) {
        for device in &devices.all {
            (first..documents)
                .take(STEP_DOCUMENTS)
                .for_each(|index| device.write(index, Instant::now()));
        }
        let is_progressing = arrivals.drain_to(IN_FLIGHT_MAX).await?;
        peak = peak.max(largest_mib(&mut cluster)?);
        if !is_progressing || peak > ABORT_MIB {
            break;
        }
    }
    arrivals.drain_to(0).await?;
    peak = peak.max(largest_mib(&mut cluster)?);
    let ledger = &arrivals.ledger;
    let stopped =
        if peak > ABORT_MIB { format!(", stopped above {ABORT_MIB} MiB") } else { String::new() };
    let note = format!(
        "{} formations × {documents} documents: {} arrived in {:.0} s{stopped}",
        shape.formations,
        ledger.arrived(),
        started.elapsed().as_secs_f64(),
    );
    Ok((Sample { failed: ledger.in_flight() as u64, ..Sample::of(peak) }, note))
}

/// Has every device write `updates` changes to its document. Returns how many such documents fit in a GiB of the
/// memory budget, and a note.
///
/// # Errors
/// A node fails, a change doesn't arrive, or the documents don't stay loaded.
pub(super) async fn hot_documents(
    directory: &Path,
    shape: Shape,
    updates: usize,
) -> anyhow::Result<(Sample, String)> {
    let mut deployment = Deployment::start(directory, shape, SyncStyle::ResetsState).await?;
    let mut peak = 0.0_f64;
    for _ in 0..updates.div_ceil(STEP_UPDATES) {
        deployment
            .devices
            .all
            .iter()
            .for_each(|device| device.write_many(0, STEP_UPDATES, Instant::now()));
        ensure!(deployment.arrivals.drain_to(0).await?, "changes stopped arriving");
        let replicas = deployment.metric(r#"peat_mesh_memory_used_bytes{kind="replicas"}"#).await?;
        peak = peak.max(
            replicas
                + deployment.metric(r#"peat_mesh_memory_used_bytes{kind="sync_state"}"#).await?,
        );
    }
    ensure!(
        deployment.metric("peat_mesh_replica_evictions_total").await? == 0.0,
        "documents were evicted"
    );
    let each = peak / shape.devices as f64;
    let note = format!(
        "{} documents × {updates} changes; at the peak, each took {each:.0} bytes of the budget; the leader ended with {:.0} MiB resident",
        shape.devices,
        largest_mib(&mut deployment.cluster)?
    );
    Ok((Sample::of(f64::from(1 << 30) / each), note))
}

/// Returns the memory of the largest node, which is the leader even if leadership has moved.
fn largest_mib(cluster: &mut Cluster) -> anyhow::Result<f64> {
    (0..cluster.hosts.len())
        .try_fold(0.0, |largest, node| Ok(resident_mib(cluster, node)?.max(largest)))
}

/// Returns the leader's memory in MiB for each of `count` further formations without devices, and a note.
///
/// # Errors
/// A node fails, or a request is rejected.
pub(super) async fn idle_formation(
    directory: &Path,
    count: usize,
    rest: Duration,
) -> anyhow::Result<(Sample, String)> {
    let mut cluster = gateway::start(directory, 0).await?;
    create_organization(&mut cluster, 0, &file_sink()).await?;
    // The first formation also pays for code and threads that all of them share.
    create_formation(&mut cluster, 0, 0, &[]).await?;
    sleep(rest).await;
    let leader = cluster.leader().await?;
    let before = resident_mib(&mut cluster, leader)?;
    for number in 1..=count {
        create_formation(&mut cluster, 0, number, &[]).await?;
    }
    sleep(rest).await;
    let percent = cpu_percent(&mut cluster, rest).await?;
    let after = resident_mib(&mut cluster, leader)?;
    let note = format!(
        "{count} more formations took the leader from {before:.0} to {after:.0} MiB, and the three nodes \
         then used {percent:.1} % of a core"
    );
    Ok((Sample::of((after - before) / count as f64), note))
}

/// Returns the CPU usage of three nodes without organizations, in percent of a core.
///
/// # Errors
/// A node fails.
pub(super) async fn idle_cluster(
    directory: &Path,
    rest: Duration,
    window: Duration,
) -> anyhow::Result<Sample> {
    let mut cluster = gateway::start(directory, 0).await?;
    sleep(rest).await;
    cpu_percent(&mut cluster, window).await.map(Sample::of)
}

/// Measures the CPU usage of all nodes for `window`, in percent of a core.
///
/// # Errors
/// A node has exited.
pub(super) async fn cpu_percent(cluster: &mut Cluster, window: Duration) -> anyhow::Result<f64> {
    let before = cluster.servers.cpu_seconds();
    let started = Instant::now();
    sleep(window).await;
    cluster.servers.check()?;
    Ok((cluster.servers.cpu_seconds() - before) * 100.0 / started.elapsed().as_secs_f64())
}
