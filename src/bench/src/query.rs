//! Measures the first page of document queries, and what they cost a device's writes.
//!
//! ```text
//!   device ─► 100,000 documents ─► three nodes ◄─ queries: each node's first is cold, the others are cached
//!   device ─► one change at a time ─► file sink     alone, and while the leader answers queries without a pause
//! ```

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use peat_gateway_cli::tool::write;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use super::http::{Connection, Request, Response};
use super::pipeline::{Tail, prepare_organization};
use super::sample::{median, percentile};
use super::servers::free_ports;
use super::{BenchArguments, gateway};

/// The target for a first page, in ms.
const TARGET_MS: f64 = 1000.0;
/// The number of documents after which the device starts afresh, because it offers all of them every second.
pub(super) const DEVICE_DOCUMENTS: usize = 4000;
/// Interval between polls of the device's link and of the sink's files.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Timeout for the device's link, and for the sink's next event.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
/// The query that has to examine every document.
const SORTED: &str = "filter=battery+lt+20&sort=battery";
/// Each row's name and parameters. `rare` has a single match, the last document.
const QUERIES: [(&str, &str); 4] = [
    ("rare", "filter=last+eq+true"),
    ("sorted", SORTED),
    ("text", "q=unit-7+active&total=true"),
    ("box", "bbox=11,48,11.01,49&total=true"),
];

/// How much is measured.
#[derive(Clone, Copy)]
struct Sizes {
    documents: usize,
    rounds: usize,
    writes: usize,
}

/// Measures and prints all rows.
///
/// # Errors
/// A node fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    let sizes = if arguments.quick {
        Sizes { documents: 300, rounds: 1, writes: 10 }
    } else {
        Sizes { documents: 100_000, rounds: arguments.rounds as usize, writes: 200 }
    };
    arguments.run_suite("query", async |directory| measure(sizes, directory).await).await
}

async fn measure(
    Sizes { documents, rounds, writes }: Sizes,
    directory: &Path,
) -> anyhow::Result<Vec<Value>> {
    let mut cluster = gateway::start(directory, 0).await?;
    let bind = SocketAddr::from(([127, 0, 0, 1], free_ports(1)?[0]));
    let credentials = prepare_organization(&mut cluster, "acme", bind, "patches").await?;
    let mut config = NodeConfig::new("unit", "field", credentials.formation_secret().clone());
    config.bind = bind;
    config.pacing = Pacing::Unlimited;
    config.batched = true;
    let mut tail = Tail::new(directory.join("sinks").join("acme"));
    for first in (0..documents).step_by(DEVICE_DOCUMENTS) {
        let device = start(&config).await?;
        let numbers = first..documents.min(first + DEVICE_DOCUMENTS);
        for number in numbers.clone() {
            device.write(&unit(number, number + 1 == documents))?;
        }
        receive(&mut tail, numbers.len()).await?;
        device.stop().await;
        eprintln!("{} of {documents} documents", numbers.end);
    }

    let hosts = cluster.hosts.clone();
    let mut rows = Vec::new();
    for (name, parameters) in [("common/cold", "filter=battery+lt+20"), ("sorted/cold", SORTED)] {
        let mut times = Vec::new();
        for host in &hosts {
            times.push(first_page(host, parameters).await?);
        }
        rows.push(row(name, documents, &times)?);
    }
    for (name, parameters) in QUERIES {
        let mut times = Vec::new();
        for host in hosts.iter().cycle().take(rounds) {
            times.push(first_page(host, parameters).await?);
        }
        rows.push(row(&format!("{name}/cached"), documents, &times)?);
    }

    let leader = &hosts[cluster.leader().await?];
    let device = start(&config).await?;
    let mut alone = Vec::new();
    let mut beside = Vec::new();
    for round in 0..rounds {
        let first = documents + 2 * round * writes;
        alone.extend(latencies(&device, &mut tail, first..first + writes).await?);
        let queries = async {
            loop {
                first_page(leader, SORTED).await?;
            }
        };
        tokio::select! {
            measured = latencies(&device, &mut tail, first + writes..first + 2 * writes) => beside.extend(measured?),
            failed = queries => return failed,
        }
    }
    device.stop().await;
    for (name, mut times) in
        [("query/writes/alone", alone), ("query/writes/beside-queries", beside)]
    {
        times.sort_unstable_by(f64::total_cmp);
        let p50 = percentile(&times, 50.0);
        let p99 = percentile(&times, 99.0);
        write(&format!("{name:<30} p50 {p50:>7.1} ms, p99 {p99:>7.1} ms\n"))?;
        rows.push(json!({ "name": name, "unit": "ms", "ours": p50, "p99": p99 }));
    }
    Ok(rows)
}

/// Starts the device without documents, and waits for the gateway's link.
pub(super) async fn start(config: &NodeConfig) -> anyhow::Result<MeshNode> {
    let started = Instant::now();
    // The device's previous run releases its port shortly after it has stopped.
    while UdpSocket::bind(config.bind).is_err() && started.elapsed() < PROGRESS_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let device =
        Box::pin(MeshNode::start(config.clone())).await.context("could not start the device")?;
    while device.connected_peers().is_empty() {
        ensure!(started.elapsed() < PROGRESS_TIMEOUT, "the gateway did not reach the device");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(device)
}

/// Returns the write of a unit's document: about 200 bytes of JSON text, as peat-node and peat-protocol store it.
fn unit(number: usize, is_last: bool) -> Change {
    let content = json!({
        "name": format!("unit-{number}"),
        "status": if number.is_multiple_of(7) { "idle" } else { "active" },
        "battery": number * 37 % 100,
        "position": { "lat": 48.0 + (number % 1000) as f64 / 1000.0, "lon": 11.0 + (number / 1000) as f64 / 100.0 },
        "heading": number % 360,
        "capabilities": ["camera", "relay"],
        "timestamp": 1_800_000_000_000 + number,
        "last": is_last,
    });
    Change::PutText { key: format!("units:{number:07}"), text: content.to_string() }
}

/// Waits for this many more events in the file sink.
async fn receive(tail: &mut Tail, mut events: usize) -> anyhow::Result<()> {
    let started = Instant::now();
    while events > 0 {
        tokio::time::sleep(POLL_INTERVAL).await;
        events = events.saturating_sub(tail.lines()?.len());
        ensure!(started.elapsed() < PROGRESS_TIMEOUT, "{events} events did not arrive");
    }
    Ok(())
}

/// Writes documents one at a time, and returns the ms until each is in the sink.
async fn latencies(
    device: &MeshNode,
    tail: &mut Tail,
    numbers: std::ops::Range<usize>,
) -> anyhow::Result<Vec<f64>> {
    let mut times = Vec::new();
    for number in numbers {
        let started = Instant::now();
        device.write(&unit(number, false))?;
        receive(tail, 1).await?;
        times.push(started.elapsed().as_secs_f64() * 1e3);
    }
    Ok(times)
}

/// Returns the ms that a query's first page takes, which must have a match.
async fn first_page(host: &str, parameters: &str) -> anyhow::Result<f64> {
    let mut connection = Connection::http1(host).await?;
    let started = Instant::now();
    let request = Request::get(format!("/orgs/acme/formations/field/query?{parameters}"));
    let Response { status, body } = connection.send(request).await?;
    let elapsed = started.elapsed();
    let page: Value = serde_json::from_slice(&body)?;
    ensure!(
        status == 200 && page["documents"][0].is_object(),
        "{parameters} returned {status}: {page}"
    );
    Ok(elapsed.as_secs_f64() * 1e3)
}

/// Prints a row and returns it.
fn row(name: &str, documents: usize, times: &[f64]) -> anyhow::Result<Value> {
    let name = format!("query/{name}");
    let ms = median(times).context("nothing was measured")?;
    write(&format!("{name:<30} {ms:>7.0} ms for the first page of {documents} documents\n"))?;
    Ok(
        json!({ "name": name, "unit": "ms", "documents": documents, "ours": ms, "target": TARGET_MS, "met": ms <= TARGET_MS }),
    )
}
