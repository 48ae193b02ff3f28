//! Mesh benchmarks: a node that reconnects after weeks offline, and an hour of changes at a constant load.
//!
//! ```text
//!   20,000 documents of one node ─┬─► three gateway nodes ─► file sink     documents/s, memory of both
//!                                 └─► a second node of the same kind       documents/s
//!
//!   100 changes/s for a minute ─► an hour's changes, at full speed ─► 100 changes/s for a minute
//!        CPU time per change                                           CPU time per change
//! ```

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use peat_gateway_cli::tool::write;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::workload::{Changes, Workload};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use serde_json::{Value, json};
use tokio::time::{interval, sleep};

use super::BenchArguments;
use super::cluster::Cluster;
use super::gateway;
use super::machine::{self};
use super::pipeline::{DeliveryTracker, connected, prepare};
use super::sample::median;
use super::servers::free_ports;

/// Interval at which memory and progress are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of in-flight changes while the hour's changes are written at full speed.
const IN_FLIGHT_MAX: usize = 2_000;
/// Maximum cost of a change after an hour, relative to the first minute.
const GROWTH_MAX: f64 = 1.1;
/// Units and sensors that the hour's changes are about.
const UNITS: u32 = 100;
/// The `CIRCUIT_FAILURE_THRESHOLD` that the manual recommends. With the default, a device that polls while it pushes
/// at full speed may open its circuit breaker, and then sends nothing more.
const DEVICE_FAILURES_MAX: u32 = 1_000_000;

/// The sizes and durations of a run.
#[derive(Clone, Copy)]
struct MeshParameters {
    rounds: usize,
    /// Number of documents on the reconnecting node.
    documents: usize,
    /// Time limit for the second node's sync.
    second: Duration,
    /// Duration of each measurement window.
    minute: Duration,
    changes_per_second: u32,
    /// Changes between the first minute and the last.
    hour: usize,
}

impl MeshParameters {
    fn of(arguments: &BenchArguments) -> Self {
        let changes_per_second = 100;
        if arguments.quick {
            let second = Duration::from_millis(200);
            let minute = Duration::from_secs(1);
            return Self {
                rounds: 1,
                documents: 200,
                second,
                minute,
                changes_per_second,
                hour: 500,
            };
        }
        Self {
            rounds: arguments.rounds as usize,
            documents: 20_000,
            second: Duration::from_secs(60),
            minute: Duration::from_secs(60),
            changes_per_second,
            hour: 360_000,
        }
    }
}

/// The measurements of one reconnection of a mesh node.
struct Reconnection {
    documents_per_second: f64,
    /// For comparison: documents per second that another mesh node received from the reconnecting node.
    second_per_second: f64,
    /// Memory growth during the sync: of the largest gateway node, and of the mesh node.
    gateway_mib: f64,
    node_mib: f64,
}

/// Measures and prints all rows.
///
/// # Errors
/// A node fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    arguments.run_suite("mesh", async |directory| measure(arguments, directory).await).await
}

async fn reconnection_rows(
    parameters: MeshParameters,
    directory: &Path,
) -> anyhow::Result<Vec<Value>> {
    let mut returns = Vec::new();
    for round in 0..parameters.rounds {
        eprintln!("round {} of {}: reconnecting node", round + 1, parameters.rounds);
        returns.push(reconnect(parameters, &directory.join(format!("return-{round}"))).await?);
    }
    let all = |pick: fn(&Reconnection) -> f64| returns.iter().map(pick).collect::<Vec<f64>>();
    let ours = all(|round| round.documents_per_second);
    let theirs = all(|round| round.second_per_second);
    Ok(vec![
        row("mesh/returning-node", "documents/s", &ours, &theirs, None)?,
        row(
            "mesh/returning-node/memory",
            "MiB",
            &all(|round| round.gateway_mib),
            &all(|round| round.node_mib),
            None,
        )?,
    ])
}

async fn measure(arguments: &BenchArguments, directory: &Path) -> anyhow::Result<Vec<Value>> {
    let parameters = MeshParameters::of(arguments);
    let mut rows = Vec::new();
    if arguments.wants("mesh/returning-node/memory") {
        rows = reconnection_rows(parameters, directory).await?;
    }
    let peat_mesh =
        PeatMesh { pushes: true, failures_max: DEVICE_FAILURES_MAX, ..PeatMesh::default() };
    for (name, profile) in [
        ("mesh/hour/gentle", PeerProfile::Gentle),
        ("mesh/hour/peat-mesh-0.6", PeerProfile::PeatMesh(peat_mesh)),
    ] {
        if !arguments.wants(name) {
            continue;
        }
        eprintln!("{name}: an hour of changes");
        let [first, last] = hour(parameters, &directory.join("hour"), profile).await?;
        rows.push(row(name, "µs", &[last], &[first], Some(GROWTH_MAX))?);
    }
    Ok(rows)
}

/// Prints a row and returns it. `ratio_max` is the maximum allowed ratio of our value to the baseline.
fn row(
    name: &str,
    unit: &str,
    ours: &[f64],
    theirs: &[f64],
    ratio_max: Option<f64>,
) -> anyhow::Result<Value> {
    let middle = median(ours).context("nothing was measured")?;
    let baseline = median(theirs).context("no baseline was measured")?;
    let ratio = middle / baseline;
    let met = ratio_max.map(|ratio_max| ratio <= ratio_max);
    write(&format!(
        "{name:<28} {middle:>10.1} {unit:<12} baseline {baseline:>10.1}  {ratio:>6.2}x\n"
    ))?;
    Ok(json!({
        "name": name,
        "unit": unit,
        "ours": middle,
        "theirs": baseline,
        "ratio": ratio,
        "target": ratio_max,
        "met": met,
        "values": { "ours": ours, "theirs": theirs },
    }))
}

/// Starts three nodes whose formation dials one mesh node, and that node.
async fn start(
    directory: &Path,
    profile: PeerProfile,
) -> anyhow::Result<(Cluster, Credentials, MeshNode)> {
    let mut cluster = gateway::start(directory, 0).await?;
    let bind = ([127, 0, 0, 1], free_ports(1)?[0]).into();
    let credentials = prepare(&mut cluster, bind).await?;
    let mut config = NodeConfig::new("unit", "field", credentials.formation_secret().clone());
    config.bind = bind;
    config.peer_profile = profile;
    let node = MeshNode::start(config).await.context("could not start the mesh node")?;
    connected(&mut cluster, &node).await?;
    Ok((cluster, credentials, node))
}

async fn reconnect(parameters: MeshParameters, directory: &Path) -> anyhow::Result<Reconnection> {
    let profile = PeerProfile::PeatMesh(PeatMesh { pushes: true, ..PeatMesh::default() });
    let (mut cluster, credentials, mut node) = start(directory, profile).await?;
    node.set_online(false).await?;
    let mut tracker = DeliveryTracker::new(directory.join("sinks"));
    tracker.write_new(&node, "messages", parameters.documents)?;

    let pids: Vec<u32> = (0..3).filter_map(|index| cluster.servers.pid(index)).collect();
    let gateway = || pids.iter().filter_map(|pid| machine::resident_mib(*pid)).fold(0.0, f64::max);
    let itself = || machine::resident_mib(std::process::id()).unwrap_or(0.0);
    let gateway_before = gateway();
    let node_before = itself();
    let mut gateway_peak = gateway_before;
    let mut node_peak = node_before;
    node.set_online(true).await?;
    connected(&mut cluster, &node).await?;
    tracker.reset_clock();
    while tracker.has_in_flight()? {
        gateway_peak = gateway_peak.max(gateway());
        node_peak = node_peak.max(itself());
        sleep(POLL_INTERVAL).await;
    }
    let arrived = tracker.drained().await?;
    anyhow::ensure!(arrived.failed == 0, "{} documents never arrived", arrived.failed);
    // Stop the cluster, so that it doesn't compete with the second node for CPU.
    drop(cluster);

    let secret = credentials.formation_secret().clone();
    let mut config = NodeConfig::new("second", "field", secret);
    config.peers = vec![node.address()];
    config.peer_profile = profile;
    let second = MeshNode::start(config).await.context("could not start a second mesh node")?;
    let started = Instant::now();
    while second.status().documents < parameters.documents && started.elapsed() < parameters.second
    {
        sleep(POLL_INTERVAL).await;
    }
    let second_per_second = second.status().documents as f64 / started.elapsed().as_secs_f64();
    second.stop().await;
    node.stop().await;
    Ok(Reconnection {
        documents_per_second: arrived.value,
        second_per_second,
        gateway_mib: gateway_peak - gateway_before,
        node_mib: node_peak - node_before,
    })
}

/// Returns the CPU time per change in µs, summed over all nodes: in the first minute, and after an hour's
/// changes.
async fn hour(
    parameters: MeshParameters,
    directory: &Path,
    profile: PeerProfile,
) -> anyhow::Result<[f64; 2]> {
    let (mut cluster, _, node) = start(directory, profile).await?;
    let workload = Workload {
        seed: 1,
        writes_per_second: parameters.changes_per_second,
        units: UNITS,
        prefix: "unit".to_owned(),
    };
    let mut changes = workload.changes();
    let mut tracker = DeliveryTracker::new(directory.join("sinks"));
    // Warm up, so that one-time work such as filling the first tables is excluded from both measurements.
    minute(parameters, &mut cluster, &node, &mut changes, &mut tracker).await?;
    let first = minute(parameters, &mut cluster, &node, &mut changes, &mut tracker).await?;
    let mut written = 0;
    while written < parameters.hour {
        for change in changes.by_ref().take(IN_FLIGHT_MAX.min(parameters.hour - written)) {
            write_change(&node, &change);
        }
        written += IN_FLIGHT_MAX;
        wait_for_marker(&node, &mut tracker).await?;
    }
    let last = minute(parameters, &mut cluster, &node, &mut changes, &mut tracker).await?;
    node.stop().await;
    Ok([first, last])
}

/// Writes at the given rate for one window, and returns the gateway nodes' CPU time per change, in µs.
async fn minute(
    parameters: MeshParameters,
    cluster: &mut Cluster,
    node: &MeshNode,
    changes: &mut Changes,
    tracker: &mut DeliveryTracker,
) -> anyhow::Result<f64> {
    wait_for_marker(node, tracker).await?;
    let before = cluster.servers.cpu_seconds();
    let started = Instant::now();
    let mut ticks = interval(Duration::from_secs(1) / parameters.changes_per_second);
    let mut written = 0_u32;
    while started.elapsed() < parameters.minute {
        ticks.tick().await;
        changes.next().iter().for_each(|change| write_change(node, change));
        written += 1;
    }
    wait_for_marker(node, tracker).await?;
    cluster.servers.check()?;
    Ok((cluster.servers.cpu_seconds() - before) * 1e6 / f64::from(written))
}

fn write_change(node: &MeshNode, change: &Change) {
    // A rejected change causes no work in the gateway, and is no reason to abort the measurement.
    drop(node.write(change));
}

/// Writes a marker and waits until the sink has the marker. Earlier changes, or newer states, have arrived by then.
async fn wait_for_marker(node: &MeshNode, tracker: &mut DeliveryTracker) -> anyhow::Result<()> {
    tracker.write_new(node, "marks", 1)?;
    tracker.reset_clock();
    let arrived = tracker.drained().await?;
    anyhow::ensure!(arrived.failed == 0, "changes stopped arriving");
    Ok(())
}
