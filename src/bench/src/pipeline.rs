//! Mesh → journal → file sink: measures changes from a mesh node's write to a synced line in the file.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::http::{self, Request, Response};
use super::sample::{Measured, Sample};
use super::servers::{free_ports, wait_until};

/// Number of documents, which are written round-robin.
const DOCUMENTS: usize = 500;
/// Bytes of text in every change.
const TEXT_BYTES: usize = 512;
/// Number of changes written before the writer checks for deliveries.
const BURST: usize = 100;
/// Interval between polls of the sink's files.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum number of in-flight changes. At the limit the writer waits, as the mesh would.
const UNDELIVERED_MAX: usize = 20_000;
/// Number of pending changes per document when the node reconnects.
const BACKLOG: usize = 50;
/// Timeout for the last changes to arrive.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The measurements of the pipeline from a mesh node to a file sink.
pub(super) struct Samples {
    /// A node that writes as fast as its changes are delivered.
    pub(super) stream: Sample,
    /// A node that reconnects with a backlog of changes.
    pub(super) backlog: Sample,
}

/// Has one mesh node write without a rate limit for `load`, and then reconnect with a backlog of changes.
pub(super) async fn measure(
    nodes: &mut Cluster,
    directory: &Path,
    load: Duration,
) -> anyhow::Result<Samples> {
    let bind = SocketAddr::from(([127, 0, 0, 1], free_ports(1)?[0]));
    let credentials = prepare(nodes, bind).await?;
    let secret = credentials.formation_secret().clone();
    let mut config = NodeConfig::new("unit", "field", secret);
    config.bind = bind;
    config.pacing = Pacing::Unlimited;
    config.batched = true;
    let mut node = MeshNode::start(config).await.context("could not start the mesh node")?;
    connected(nodes, &node).await?;

    let mut tracker = DeliveryTracker::new(directory.join("sinks"));
    while tracker.started.elapsed() < load {
        if tracker.written.len() < UNDELIVERED_MAX {
            tracker.write(&node, "messages", BURST)?;
        }
        tracker.poll()?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let stream = tracker.drained().await?;

    node.set_online(false).await?;
    tracker.write(&node, "backlog", DOCUMENTS * BACKLOG)?;
    node.set_online(true).await?;
    connected(nodes, &node).await?;
    tracker.reset_clock();
    let backlog = tracker.drained().await?;
    node.stop().await;
    Ok(Samples { stream, backlog })
}

/// Waits until the gateway has a link to the mesh node.
///
/// # Errors
/// The mesh node has no link in time, or a gateway node has exited.
pub(super) async fn connected(nodes: &mut Cluster, node: &MeshNode) -> anyhow::Result<()> {
    wait_until(&mut nodes.servers, "the gateway to reach the mesh node", || async {
        (!node.connected_peers().is_empty()).then_some(())
    })
    .await
}

/// Tracks changes in flight from a mesh node to the sink.
pub(super) struct DeliveryTracker {
    tail: Tail,
    text: String,
    steps: usize,
    started: Instant,
    /// When the newest change arrived.
    last: Instant,
    /// The start time of each in-flight change, by hash.
    written: HashMap<String, Instant>,
    latencies: Vec<Duration>,
}

impl DeliveryTracker {
    /// Returns a tracker for subsequent writes, which watches the file sinks in this directory.
    pub(super) fn new(sinks: PathBuf) -> Self {
        let now = Instant::now();
        Self {
            tail: Tail::new(sinks),
            text: "x".repeat(TEXT_BYTES),
            steps: 0,
            started: now,
            last: now,
            written: HashMap::new(),
            latencies: Vec::new(),
        }
    }

    /// Writes the given number of changes, round-robin across the documents.
    fn write(&mut self, node: &MeshNode, collection: &str, changes: usize) -> anyhow::Result<()> {
        self.write_into(node, collection, changes, DOCUMENTS)
    }

    /// Writes the given number of new documents.
    ///
    /// # Errors
    /// The node rejects a write.
    pub(super) fn write_new(
        &mut self,
        node: &MeshNode,
        collection: &str,
        documents: usize,
    ) -> anyhow::Result<()> {
        self.write_into(node, collection, documents, usize::MAX)
    }

    fn write_into(
        &mut self,
        node: &MeshNode,
        collection: &str,
        changes: usize,
        documents: usize,
    ) -> anyhow::Result<()> {
        for _ in 0..changes {
            let key = format!("{collection}:{}", self.steps % documents);
            let Value::Object(fields) = json!({ "step": self.steps, "text": self.text }) else {
                bail!("an object was written above");
            };
            let now = Instant::now();
            for hash in node.write(&Change::Put { key, fields })? {
                self.written.insert(hash.to_string(), now);
            }
            self.steps += 1;
        }
        Ok(())
    }

    /// Whether changes are still in flight and delivery is making progress.
    ///
    /// # Errors
    /// The sink's files can't be read.
    pub(super) fn has_in_flight(&mut self) -> anyhow::Result<bool> {
        self.poll()?;
        Ok(!self.written.is_empty() && self.last.elapsed() < DRAIN_TIMEOUT)
    }

    /// Resets the start time of the measurement, and of all in-flight changes, to now.
    pub(super) fn reset_clock(&mut self) {
        self.started = Instant::now();
        self.last = self.started;
        self.written.values_mut().for_each(|since| *since = self.started);
    }

    /// Records the changes that have arrived.
    fn poll(&mut self) -> anyhow::Result<()> {
        for line in self.tail.lines()? {
            let event: Value = serde_json::from_slice(&line).context("a line is not valid JSON")?;
            let hash = event["change_hash"].as_str().unwrap_or_default();
            if let Some(since) = self.written.remove(hash) {
                self.last = Instant::now();
                self.latencies.push(self.last.duration_since(since));
            }
        }
        Ok(())
    }

    /// Waits for the remaining changes, and returns the measurement since the start time.
    ///
    /// # Errors
    /// The sink's files can't be read.
    pub(super) async fn drained(&mut self) -> anyhow::Result<Sample> {
        while self.has_in_flight()? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let latencies = std::mem::take(&mut self.latencies);
        let measured = Measured {
            requests: latencies.len() as u64,
            latencies,
            failed: std::mem::take(&mut self.written).len() as u64,
            seconds: self.last.duration_since(self.started).as_secs_f64(),
        };
        Ok(measured.sample())
    }
}

/// Creates an organization with a formation that dials `bind`, and a file sink. Returns the formation's
/// credentials.
///
/// # Errors
/// The gateway rejects one of the requests.
pub(super) async fn prepare(nodes: &mut Cluster, bind: SocketAddr) -> anyhow::Result<Credentials> {
    prepare_organization(nodes, "mesh", bind, "patches").await
}

/// Like [`prepare`], for the given organization and the given payload of its sink.
///
/// # Errors
/// The gateway rejects one of the requests.
pub(super) async fn prepare_organization(
    nodes: &mut Cluster,
    org: &str,
    bind: SocketAddr,
    payload: &str,
) -> anyhow::Result<Credentials> {
    let formation = json!({ "app_id": "field", "static_peers": [format!("unit@{bind}")] });
    let sink = json!({ "sink_type": { "File": { "name": "bench" } }, "payload": payload });
    let quotas = json!({ "max_documents_per_formation": 1_000_000 });
    for (path, body) in [
        ("/orgs".to_owned(), json!({ "org_id": org, "display_name": "Mesh", "quotas": quotas })),
        (format!("/orgs/{org}/formations"), formation),
        (format!("/orgs/{org}/sinks"), sink),
    ] {
        nodes.create(&path, &body.to_string()).await?;
    }
    credentials(nodes, &format!("/orgs/{org}/formations/field")).await
}

/// Returns the credentials of the formation at this path, retrying while the cluster is unavailable.
///
/// # Errors
/// The gateway rejects the request.
pub(super) async fn credentials(
    nodes: &mut Cluster,
    formation: &str,
) -> anyhow::Result<Credentials> {
    let host = &nodes.hosts[0];
    let path = format!("{formation}/credentials");
    let (status, response) =
        wait_until(&mut nodes.servers, "a formation's credentials", || async {
            let Response { status, body } = http::send(host, Request::get(&path)).await.ok()?;
            let response: Value = serde_json::from_slice(&body).unwrap_or_default();
            (!matches!(status, 429 | 503 | 504)).then_some((status, response))
        })
        .await?;
    let Some(text) = response["credentials"].as_str().filter(|_| status == 200) else {
        bail!("reading the formation's credentials returned {status}");
    };
    let bytes = STANDARD.decode(text).context("the credentials are not base64")?;
    Credentials::decode(&bytes).context("the credentials can't be read")
}

/// Reads new, complete lines from all files under a directory.
pub(super) struct Tail {
    root: PathBuf,
    read: HashMap<PathBuf, u64>,
}

impl Tail {
    /// Starts at the beginning of every file.
    pub(super) fn new(root: PathBuf) -> Self {
        Self { root, read: HashMap::new() }
    }

    /// Returns the lines that were completed since the last call.
    ///
    /// # Errors
    /// A file can't be read.
    pub(super) fn lines(&mut self) -> anyhow::Result<Vec<Vec<u8>>> {
        let mut lines = Vec::new();
        let mut open = vec![self.root.clone()];
        while let Some(next) = open.pop() {
            // The directory appears with the first event.
            let Ok(entries) = std::fs::read_dir(&next) else { continue };
            for entry in entries.flatten() {
                let path = entry.path();
                if path.is_dir() {
                    open.push(path);
                    continue;
                }
                let from = self.read.entry(path.clone()).or_default();
                let mut file = std::fs::File::open(&path)?;
                file.seek(SeekFrom::Start(*from))?;
                // The standard library's search for a newline is optimized even if this crate isn't.
                let mut reader = BufReader::new(file);
                let mut line = Vec::new();
                while reader.read_until(b'\n', &mut line)? > 0 && line.pop() == Some(b'\n') {
                    *from += line.len() as u64 + 1;
                    lines.push(std::mem::take(&mut line));
                }
            }
        }
        Ok(lines)
    }
}
