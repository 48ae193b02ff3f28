//! Delivery throughput and latency for each sink type.
//!
//! ```text
//!   a journal's backlog ─► a new sink ─► server    events/s after the first ack, CPU time of the three nodes
//!   the same events, from memory ─────► server     the ceiling
//!   5,000 changes/s ────► a new sink ─► server     p99 from the log entry to the ack
//! ```

#[cfg(feature = "kafka")]
mod connect;
#[cfg(feature = "mqtt")]
mod mqtt;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, ensure};
use peat_gateway::measure::{Ceiling, Changes, producer};
use peat_gateway_cli::tool::write;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::BenchArguments;
use super::http::{self, Request};
use super::journal::Journal;
use super::sample::median;
use super::servers::wait_until;

/// Number of changes in the backlog, for a full run and for a quick run.
const BACKLOG: usize = 200_000;
const QUICK_BACKLOG: usize = 500;
/// The rate of live changes.
const LIVE_PER_SECOND: u32 = 5_000;
/// The organizations used for the backlog and for the live changes.
const BACKLOG_ORG: usize = 0;
const LIVE_ORG: usize = 1;

/// Measures and prints all rows.
///
/// # Errors
/// A node or a server fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    arguments.run_suite("delivery", async |directory| measure(arguments, directory).await).await
}

async fn measure(arguments: &BenchArguments, directory: &Path) -> anyhow::Result<Vec<Value>> {
    let (rounds, count, live) = if arguments.quick {
        (1, QUICK_BACKLOG, QUICK_BACKLOG)
    } else {
        (arguments.rounds, BACKLOG, arguments.seconds as usize * LIVE_PER_SECOND as usize)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let webhook = format!("http://{}/", listener.local_addr()?);
    let receiver =
        axum::Router::new().fallback(async |_: bytes::Bytes| axum::http::StatusCode::NO_CONTENT);
    let _receiver =
        AbortOnDropHandle::new(tokio::spawn(axum::serve(listener, receiver).into_future()));
    let mut nodes = Nodes(Journal::start(directory).await?);
    let file = nodes.fill(count, directory).await?;
    let from_memory = Ceiling::read(&file).map_err(anyhow::Error::from_boxed)?;
    let mut rows = Vec::new();
    for (index, (kind, configured)) in sink_types(arguments, &webhook).into_iter().enumerate() {
        let name = format!("delivery/{}", kind.to_lowercase());
        if !arguments.wants(&name) {
            continue;
        }
        if configured.is_none() {
            write(&format!(
                "{name:<26} NOT RUN: no server is configured; .ci/bench --suite delivery starts them\n"
            ))?;
            continue;
        }
        let new_sink = || sink_types(arguments, &webhook).swap_remove(index).1.unwrap_or_default();
        let mut values = Vec::new();
        for _ in 0..rounds {
            let ceiling = from_memory
                .measure(new_sink(), directory)
                .await
                .map_err(anyhow::Error::from_boxed)?;
            let (rate, cpu) = nodes.backlog(new_sink(), count).await?;
            values.push([rate, ceiling, cpu, nodes.live_p99_ms(new_sink(), live).await?]);
        }
        rows.push(row(&name, &values)?);
    }
    #[cfg(feature = "kafka")]
    if let Some((libraries, brokers)) =
        arguments.kafka_connect.as_ref().zip(arguments.servers.kafka.as_ref())
        && let name = "delivery/kafka-connect"
        && arguments.wants(name)
    {
        let mut values = Vec::new();
        for _ in 0..rounds {
            values.push(connect::measure(libraries, brokers, &file, count, directory).await?);
        }
        rows.push(comparison(name, &values)?);
    }
    #[cfg(feature = "mqtt")]
    if let Some(url) = &arguments.servers.mqtt
        && let name = "delivery/mqtt-library"
        && arguments.wants(name)
    {
        let mut values = Vec::new();
        for _ in 0..rounds {
            values.push(mqtt::measure(url, &file).await?);
        }
        rows.push(comparison(name, &values)?);
    }
    Ok(rows)
}

/// Returns the sink of each row, each with a new topic, stream or schema.
fn sink_types(arguments: &BenchArguments, webhook: &str) -> Vec<(&'static str, Option<Value>)> {
    let own = [
        ("webhook-batches", Some(json!({ "Webhook": { "url": webhook, "batch_max": 500 } }))),
        ("webhook-singly", Some(json!({ "Webhook": { "url": webhook } }))),
        ("file", Some(json!({ "File": { "name": fresh_name() } }))),
    ];
    arguments.servers.sink_types(&fresh_name()).into_iter().chain(own).collect()
}

/// Returns a new name for a topic, stream or schema.
pub(super) fn fresh_name() -> String {
    format!("bench_{}", ulid::Ulid::generate()).to_lowercase()
}

/// Prints the medians of a row's rounds, and returns the row.
fn row(name: &str, rounds: &[[f64; 4]]) -> anyhow::Result<Value> {
    let column = |at: usize| rounds.iter().map(|round| round[at]).collect::<Vec<f64>>();
    let [ours, ceiling, cpu, p99] = [0, 1, 2, 3].map(|at| median(&column(at)).unwrap_or(f64::NAN));
    let ratio = ours / ceiling;
    write(&format!(
        "{name:<26} {ours:>8.0} events/s  ceiling {ceiling:>8.0}  {ratio:.2}x  {cpu:>5.1} CPU s/million  p99 <= {p99} ms\n"
    ))?;
    Ok(json!({
        "name": name, "unit": "events/s", "ours": ours, "theirs": ceiling, "ratio": ratio,
        "cpu_seconds_per_million": cpu, "live_p99_ms": p99, "values": { "ours": column(0), "theirs": column(1) },
    }))
}

/// Like [`row`], for another program's rates.
#[cfg(any(feature = "kafka", feature = "mqtt"))]
fn comparison(name: &str, rates: &[f64]) -> anyhow::Result<Value> {
    let theirs = median(rates).unwrap_or(f64::NAN);
    write(&format!("{name:<26} {theirs:>8.0} events/s\n"))?;
    Ok(json!({ "name": name, "unit": "events/s", "theirs": theirs, "values": rates }))
}

/// The three gateway nodes.
struct Nodes(Journal);

impl Nodes {
    /// Journals the backlog, and returns a file with its events.
    async fn fill(&mut self, count: usize, directory: &Path) -> anyhow::Result<PathBuf> {
        let quotas = json!({ "quotas": { "max_documents_per_formation": u32::MAX } });
        request(
            &self.0.cluster.hosts[0],
            "PATCH",
            &format!("/orgs/{}", producer(LIVE_ORG)),
            &quotas.to_string(),
        )
        .await?;
        self.0.write(Changes { producer: BACKLOG_ORG, count, per_second: None }).await?;
        self.backlog(json!({ "File": { "name": "backlog" } }), count).await?;
        let mut files =
            std::fs::read_dir(directory.join(format!("sinks/{}/backlog", producer(BACKLOG_ORG))))?;
        Ok(files.next().context("the file sink wrote no file")??.path())
    }

    /// Returns events per second, and the nodes' CPU seconds per million events.
    async fn backlog(&mut self, sink_type: Value, count: usize) -> anyhow::Result<(f64, f64)> {
        let started = Instant::now();
        let cpu_before = self.0.servers().cpu_seconds();
        let sink = self
            .create(BACKLOG_ORG, json!({ "sink_type": sink_type, "start": "earliest" }))
            .await?;
        // Connecting and creating a topic take as long as delivering much of the backlog, so timing starts at
        // the first ack. A quick run has already finished by then.
        let (started, left) = match self.lag_below(&sink, count as u64).await? {
            0 => (started, count as u64),
            left => (Instant::now(), left),
        };
        self.lag_below(&sink, 1).await?;
        let seconds = started.elapsed().as_secs_f64();
        let cpu = self.0.servers().cpu_seconds() - cpu_before;
        request(&self.0.cluster.hosts[0], "DELETE", &sink, "").await?;
        Ok((left as f64 / seconds, cpu * 1e6 / count as f64))
    }

    /// Returns the p99 delivery latency of live changes, as the upper bound of a bucket in the leader's histogram.
    async fn live_p99_ms(&mut self, sink_type: Value, count: usize) -> anyhow::Result<f64> {
        let sink = self.create(LIVE_ORG, json!({ "sink_type": sink_type })).await?;
        // The first changes wait for the connection, and for the topic or the tables.
        let before = self.latencies_after(&sink, QUICK_BACKLOG).await?;
        let after = self.latencies_after(&sink, count).await?;
        request(&self.0.cluster.hosts[0], "DELETE", &sink, "").await?;
        let bucket = after
            .iter()
            .zip(before)
            .find(|(after, before)| after.1 - before.1 >= 0.99 * count as f64);
        Ok(bucket.context("the leader changed during the measurement")?.0.0 * 1000.0)
    }

    /// Writes live changes and waits for their delivery. Returns the sink's histogram: upper bounds in seconds,
    /// and counts.
    async fn latencies_after(
        &mut self,
        sink: &str,
        count: usize,
    ) -> anyhow::Result<Vec<(f64, f64)>> {
        self.0
            .write(Changes { producer: LIVE_ORG, count, per_second: Some(LIVE_PER_SECOND) })
            .await?;
        self.lag_below(sink, 1).await?;
        let leader = self.0.cluster.leader().await?;
        let metrics = request(&self.0.cluster.hosts[leader], "GET", "/metrics", "").await?;
        let id = sink.rsplit('/').next().unwrap_or_default();
        let buckets = metrics.lines().filter(|line| {
            line.starts_with("peat_cdc_delivery_seconds_bucket") && line.contains(id)
        });
        let read = |line: &str| {
            let (bound, count) = line.split_once("le=\"")?.1.split_once("\"} ")?;
            bound.parse().ok().zip(count.parse().ok())
        };
        Ok(buckets.filter_map(read).collect())
    }

    /// Creates a sink and returns its path.
    async fn create(&self, org: usize, sink: Value) -> anyhow::Result<String> {
        let path = format!("/orgs/{}/sinks", producer(org));
        let created: Value = serde_json::from_str(
            &request(&self.0.cluster.hosts[0], "POST", &path, &sink.to_string()).await?,
        )?;
        Ok(format!("{path}/{}", created["sink_id"].as_str().unwrap_or_default()))
    }

    /// Waits until a sink's lag is below `events`, and returns the lag.
    async fn lag_below(&mut self, sink: &str, events: u64) -> anyhow::Result<u64> {
        let host = &self.0.cluster.hosts[0];
        let path = format!("{sink}/cursor");
        wait_until(&mut self.0.cluster.servers, "the sink to catch up", || async {
            let cursor: Value =
                serde_json::from_str(&request(host, "GET", &path, "").await.ok()?).ok()?;
            cursor["lag"].as_u64().filter(|lag| *lag < events && cursor["dead_letters"] == 0)
        })
        .await
    }
}

async fn request(host: &str, method: &str, path: &str, body: &str) -> anyhow::Result<String> {
    let response = http::send(host, Request::json(method, path, body)).await?;
    ensure!(response.status < 300, "{method} {path} returned {response:?}");
    Ok(response.text())
}
