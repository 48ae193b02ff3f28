//! One side of a comparison: an organization with one device and one file sink.

use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::Value;

use super::history;
use crate::cluster::Cluster;
use crate::pipeline::{Tail, prepare_organization};
use crate::servers::free_ports;

/// Number of documents that a measurement changes.
const DOCUMENTS: usize = 2;
/// Interval between polls of the device's link and of the sink's files.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Timeout for the device's link, and for the sink's next event.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);

/// The time that some events took.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    pub(super) events: usize,
    pub(super) seconds: f64,
    /// The CPU time of all gateway nodes combined.
    pub(super) cpu_seconds: f64,
}

/// An organization of its own, because one `state` sink makes the observer render the documents for all sinks.
pub(super) struct Subject {
    payload: &'static str,
    device: NodeConfig,
    state_directory: PathBuf,
    tail: Tail,
}

impl Subject {
    /// Creates the organization, its formation and its sink.
    ///
    /// # Errors
    /// The gateway rejects a request.
    pub(super) async fn create(
        cluster: &mut Cluster,
        directory: &Path,
        org: &str,
        payload: &'static str,
    ) -> anyhow::Result<Self> {
        let bind = SocketAddr::from(([127, 0, 0, 1], free_ports(1)?[0]));
        let credentials = prepare_organization(cluster, org, bind, payload).await?;
        let state_directory = directory.join("devices").join(org);
        let mut device = NodeConfig::new("unit", "field", credentials.formation_secret().clone());
        device.bind = bind;
        device.pacing = Pacing::Unlimited;
        device.batched = true;
        device.state_directory = Some(state_directory.clone());
        let tail = Tail::new(directory.join("sinks").join(org));
        Ok(Self { payload, device, state_directory, tail })
    }

    /// Replaces each document in one of the stopped device's sets of documents.
    ///
    /// # Errors
    /// A file can't be written.
    pub(super) fn store(&self, set: usize, saved: &Bytes) -> anyhow::Result<()> {
        keys(set).try_for_each(|key| history::store(&self.state_directory, key, saved.clone()))
    }

    /// Starts the device, and measures from its connection until `changes` new changes per document of a set have
    /// arrived.
    ///
    /// # Errors
    /// The gateway doesn't connect, or the changes don't arrive.
    pub(super) async fn backlog(
        &mut self,
        cluster: &mut Cluster,
        changes: usize,
    ) -> anyhow::Result<Timing> {
        let device = self.connect().await?;
        let started = Instant::now();
        let cpu_before = cluster.servers.cpu_seconds();
        let events = changes * DOCUMENTS;
        self.receive(cluster, events).await?;
        let seconds = started.elapsed().as_secs_f64();
        let cpu_seconds = cluster.servers.cpu_seconds() - cpu_before;
        device.stop().await;
        Ok(Timing { events, seconds, cpu_seconds })
    }

    /// Writes the changes with these numbers to each document of a set. A document's next change waits for its
    /// previous one to arrive, so that every sync message carries one change.
    ///
    /// # Errors
    /// The device rejects a write, or the changes don't arrive.
    pub(super) async fn live(
        &mut self,
        cluster: &mut Cluster,
        device: &MeshNode,
        set: usize,
        numbers: std::ops::Range<usize>,
    ) -> anyhow::Result<Timing> {
        let started = Instant::now();
        let cpu_before = cluster.servers.cpu_seconds();
        let events = numbers.len() * DOCUMENTS;
        for fields in numbers.map(history::content) {
            for key in keys(set) {
                device.write(&Change::Put { key, fields: fields.clone() })?;
            }
            self.receive(cluster, DOCUMENTS).await?;
        }
        let seconds = started.elapsed().as_secs_f64();
        Ok(Timing { events, seconds, cpu_seconds: cluster.servers.cpu_seconds() - cpu_before })
    }

    /// Starts the device, and waits for the gateway's link.
    ///
    /// # Errors
    /// The device doesn't start, or the gateway doesn't connect.
    pub(super) async fn connect(&self) -> anyhow::Result<MeshNode> {
        // The device's previous run releases its port shortly after it has stopped.
        let stopped = Instant::now();
        while UdpSocket::bind(self.device.bind).is_err() && stopped.elapsed() < PROGRESS_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let device = Box::pin(MeshNode::start(self.device.clone())).await;
        let device = device.context("could not start the device")?;
        let started = Instant::now();
        while device.connected_peers().is_empty() {
            ensure!(started.elapsed() < PROGRESS_TIMEOUT, "the gateway did not reach the device");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(device)
    }

    /// Waits for exactly this many more events. Only the last is parsed, because parsing would take CPU time from
    /// the gateway, and more of it for the larger payload.
    async fn receive(&mut self, cluster: &mut Cluster, events: usize) -> anyhow::Result<()> {
        let mut arrived = 0;
        let mut last = Vec::new();
        let mut progressed = Instant::now();
        while arrived < events {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut lines = self.tail.lines()?;
            arrived += lines.len();
            if let Some(line) = lines.pop() {
                last = line;
                progressed = Instant::now();
            }
            cluster.servers.check()?;
            ensure!(
                progressed.elapsed() < PROGRESS_TIMEOUT,
                "only {arrived} of {events} events arrived"
            );
        }
        ensure!(
            arrived == events,
            "{arrived} events arrived for {events} changes; did the leader change?"
        );
        let event: Value = serde_json::from_slice(&last).context("a line is not valid JSON")?;
        let is_state = event["op"] == "update" && event["before"].is_object();
        ensure!(
            event["kind"] == "change" && is_state == (self.payload == "state"),
            "expected a change with the payload {}, but the sink wrote {event}",
            self.payload
        );
        Ok(())
    }
}

fn keys(set: usize) -> impl Iterator<Item = String> {
    (0..DOCUMENTS).map(move |number| format!("sensors:{set}-{number}"))
}
