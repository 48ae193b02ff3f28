//! Three NATS servers with a replicated JetStream file stream that syncs before it acknowledges.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use async_nats::jetstream::context::ContextBuilder;
use async_nats::jetstream::stream::{Config, StorageType};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use peat_gateway::measure::CHANGE_BYTES;
use peat_gateway_crypto::random;

use super::cluster::reset_directory;
use super::journal::PRODUCERS;
use super::sample::{Measured, Sample};
use super::servers::{Servers, foreign, free_ports, wait_until};

/// How long to publish before timing starts.
const WARM_UP: Duration = Duration::from_millis(500);
/// Timeout for a response from the server.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

/// Three servers that form a cluster.
pub(super) struct JetStream {
    servers: Servers,
    /// Each server's address for clients.
    urls: Vec<String>,
    /// Number of streams created.
    streams: usize,
}

impl JetStream {
    /// Starts the servers.
    ///
    /// # Errors
    /// The servers don't start.
    pub(super) async fn start(binary: &Path, directory: &Path) -> anyhow::Result<Self> {
        reset_directory(directory)?;
        let ports = free_ports(6)?;
        let routes: Vec<_> =
            ports[3..].iter().map(|port| format!("nats://127.0.0.1:{port}")).collect();
        let mut servers = Servers::default();
        for node in 0..3 {
            let file = directory.join(format!("n{node}.conf"));
            let text = format!(
                "server_name: n{node}\nlisten: \"127.0.0.1:{}\"\n\
             jetstream {{ store_dir: \"{}\", sync_interval: always }}\n\
             cluster {{ name: bench, listen: \"127.0.0.1:{}\", routes: [{}] }}\n",
                ports[node],
                directory.join(format!("n{node}")).display(),
                ports[node + 3],
                routes.join(", "),
            );
            std::fs::write(&file, text)?;
            let mut command = foreign(binary);
            command.arg("-c").arg(&file);
            servers.add(command, directory.join(format!("n{node}.log")));
        }
        servers.start_all()?;
        let urls: Vec<_> =
            ports[..3].iter().map(|port| format!("nats://127.0.0.1:{port}")).collect();
        // The servers are ready when they have found one another.
        wait_until(&mut servers, "a replicated stream", || create_stream(&urls[0], "first"))
            .await?;
        Ok(Self { servers, urls, streams: 0 })
    }

    pub(super) fn servers(&self) -> &Servers {
        &self.servers
    }

    /// Measures publishing to a new stream, with `in_flight` messages in flight per producer.
    ///
    /// # Errors
    /// A message isn't acknowledged.
    pub(super) async fn measure(
        &mut self,
        in_flight: usize,
        load: Duration,
    ) -> anyhow::Result<Sample> {
        let name = format!("bench-{}", self.streams);
        self.streams += 1;
        let url = &self.urls[0];
        wait_until(&mut self.servers, "a replicated stream", || create_stream(url, &name)).await?;
        let start = Instant::now() + WARM_UP;
        let mut tasks = Vec::new();
        for producer in 0..PRODUCERS {
            let url = self.urls[producer % self.urls.len()].clone();
            let subject = format!("{name}.{producer}");
            tasks.push(tokio::spawn(publish(url, subject, in_flight, start, load)));
        }
        let mut all = Measured { seconds: load.as_secs_f64(), ..Measured::default() };
        for task in tasks {
            all.join(task.await.context("a publisher task failed")??);
        }
        self.servers.check()?;
        Ok(all.sample())
    }
}

/// Creates a stream with three replicas; `None` while the servers aren't ready for it.
async fn create_stream(url: &str, name: &str) -> Option<()> {
    let client = async_nats::connect(url).await.ok()?;
    let context = async_nats::jetstream::new(client);
    let config = Config {
        name: name.to_owned(),
        subjects: vec![format!("{name}.>")],
        storage: StorageType::File,
        num_replicas: 3,
        ..Config::default()
    };
    context.create_stream(config).await.ok().map(drop)
}

/// Publishes with `in_flight` messages in flight until the load duration has elapsed.
async fn publish(
    url: String,
    subject: String,
    in_flight: usize,
    start: Instant,
    load: Duration,
) -> anyhow::Result<Measured> {
    let client = async_nats::connect(&url).await.context("could not connect to NATS")?;
    let context = ContextBuilder::new()
        .timeout(ACK_TIMEOUT)
        .ack_timeout(ACK_TIMEOUT)
        .max_ack_inflight(in_flight * 2)
        .build(client);
    let mut measured = Measured::default();
    let mut pending_acks = FuturesUnordered::new();
    let mut payload = vec![0; CHANGE_BYTES];
    random::fill(&mut payload).context("could not generate a payload")?;
    let mut number = 0u64;
    loop {
        while pending_acks.len() < in_flight && start.elapsed() < load {
            number += 1;
            payload[..8].copy_from_slice(&number.to_be_bytes());
            let started = Instant::now();
            let sent = context.publish(subject.clone(), payload.clone().into());
            let ack = sent.await.context("could not publish")?;
            pending_acks.push(async move { (started, ack.await, Instant::now()) });
        }
        let Some((started, ack, now)) = pending_acks.next().await else { return Ok(measured) };
        ack.context("a message was not acknowledged")?;
        measured.requests += 1;
        if started >= start {
            measured.latencies.push(now.duration_since(started));
        }
    }
}
