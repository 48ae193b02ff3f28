//! Closed-loop load: each client sends its next request when it receives the previous response.
//!
//! ```text
//!   one thread ─┬─ connection to node 1 ── its share of the clients
//!               ├─ connection to node 2 ── …
//!               └─ …                        at most 16 connections, regardless of the number of clients
//! ```
//!
//! One task drives a whole connection: it reads all available responses in one batch, and writes those
//! clients' next requests in one batch. The load generator therefore uses little of the CPU time that it
//! shares with the servers.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;

use super::devices::Devices;
use super::http::Connection;
use super::http2::{Http2, Method, Request, StreamOutcome};
use super::keys::Keys;
use super::protocol::{Protocol, Workload};
use super::sample::Measured;

/// Maximum number of HTTP/2 connections, shared by all clients as in etcd's own benchmark tool.
const CONNECTIONS_MAX: usize = 16;
/// How long clients run before timing starts, capped at the duration of the load.
const WARM_UP: Duration = Duration::from_millis(500);

/// Pause before retrying after a node temporarily rejects a record.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The description of one measurement: servers, clients, requests and duration.
#[derive(Clone, Debug)]
pub(super) struct Load {
    pub(super) protocol: Protocol,
    /// `host:port` of the nodes; the clients are spread over all of them.
    pub(super) hosts: Vec<String>,
    pub(super) clients: usize,
    pub(super) workload: Workload,
    pub(super) keys: Keys,
    pub(super) duration: Duration,
    /// Use one HTTP/1.1 connection per client instead. Only for the gateway.
    pub(super) http1: bool,
}

/// Runs a load on a dedicated thread, after a half-second warm-up.
///
/// A single client spends a third of the time on each node, so that both leaders and followers are measured.
///
/// # Errors
/// A node doesn't accept a connection, or drops one.
pub(super) async fn run(load: Load) -> anyhow::Result<Measured> {
    let thread = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut measured = Measured::default();
        if load.clients > 1 {
            measured.add(runtime.block_on(all_clients(&load))?);
        } else {
            for host in &load.hosts {
                let share = Load {
                    hosts: vec![host.clone()],
                    duration: load.duration / load.hosts.len() as u32,
                    ..load.clone()
                };
                measured.add(runtime.block_on(all_clients(&share))?);
            }
        }
        Ok(measured)
    });
    thread.await.context("the load generator thread failed")?
}

async fn all_clients(load: &Load) -> anyhow::Result<Measured> {
    let mut tasks = Vec::new();
    let connections = if load.http1 { load.clients } else { load.clients.min(CONNECTIONS_MAX) };
    let devices = match load.keys {
        Keys::Devices { issuer, .. } => {
            let total = WARM_UP.min(load.duration) + load.duration;
            Some(Arc::new(Devices::prepare(load.keys, issuer, load.clients, total)))
        }
        _ => None,
    };
    let start = Instant::now() + WARM_UP.min(load.duration);
    for number in 0..connections {
        let host = load.hosts[number % load.hosts.len()].clone();
        let clients: Vec<_> = (number..load.clients).step_by(connections).collect();
        let load = load.clone();
        let devices = devices.clone();
        let mut part = Part { load, devices, start, measured: Measured::default() };
        tasks.push(tokio::spawn(async move {
            let done = if part.load.http1 {
                part.drive_http1(&host, clients[0]).await
            } else {
                part.drive_http2(&host, &clients).await
            };
            done.map(|()| part.measured)
                .with_context(|| format!("could not run the load on {host}"))
        }));
    }
    let mut all = Measured::default();
    for task in tasks {
        all.join(task.await.context("a connection task failed")??);
    }
    all.seconds = load.duration.as_secs_f64();
    Ok(all)
}

/// One connection's part of a load.
struct Part {
    load: Load,
    devices: Option<Arc<Devices>>,
    start: Instant,
    measured: Measured,
}

/// A client with a request in flight.
struct Client {
    number: usize,
    requests: u64,
    stream: u32,
    started: Instant,
}

impl Part {
    /// Drives all clients of one HTTP/2 connection.
    async fn drive_http2(&mut self, host: &str, clients: &[usize]) -> io::Result<()> {
        let mut connection = Http2::open(host, false).await?;
        let mut key = String::new();
        let mut active: Vec<Client> = clients
            .iter()
            .map(|&number| Client { number, requests: 0, stream: 0, started: Instant::now() })
            .collect();
        for client in &mut active {
            client.stream = self.send(&mut connection, &mut key, client)?;
        }
        loop {
            while let Some(response) = connection.next_response()? {
                let now = Instant::now();
                let Some(index) = active.iter().position(|client| client.stream == response.stream)
                else {
                    continue;
                };
                let client = &mut active[index];
                self.record(client.started, now, response.is_ok());
                connection.recycle(response);
                if now >= self.start + self.load.duration {
                    active.swap_remove(index);
                    continue;
                }
                client.requests += 1;
                client.started = now;
                client.stream = self.send(&mut connection, &mut key, client)?;
            }
            if active.is_empty() {
                return Ok(());
            }
            connection.flush().await?;
            connection.fill().await?;
        }
    }

    /// Queues a client's next request on the connection, and returns its stream ID.
    fn send(&self, connection: &mut Http2, key: &mut String, client: &Client) -> io::Result<u32> {
        let Load { protocol, keys, workload, .. } = &self.load;
        keys.write(key, client.number, client.requests);
        match &self.devices {
            Some(devices) => devices.enroll(connection, key),
            None => protocol.send(connection, *workload, key, client.requests),
        }
    }

    /// Drives one client over an HTTP/1.1 connection.
    async fn drive_http1(&mut self, host: &str, client: usize) -> io::Result<()> {
        let mut connection = Connection::open(host).await?;
        let mut key = String::new();
        let mut number = 0;
        loop {
            let started = Instant::now();
            if started >= self.start + self.load.duration {
                return Ok(());
            }
            self.load.keys.write(&mut key, client, number);
            let (method, path, body) = Protocol::gateway_request(self.load.workload, &key, number);
            let status = connection.send(method.name(), &path, &body).await?;
            self.record(started, Instant::now(), status == 200);
            number += 1;
        }
    }

    fn record(&mut self, started: Instant, now: Instant, ok: bool) {
        self.measured.requests += 1;
        if !ok {
            self.measured.failed += 1;
        } else if started >= self.start {
            self.measured.latencies.push(now.duration_since(started));
        }
    }
}

/// Creates records with `POST /orgs`, spread over all nodes, as fast as they are accepted.
///
/// # Errors
/// A node permanently rejected a record, or dropped a connection.
pub(super) async fn create_records(
    hosts: &[String],
    name: fn(usize) -> String,
    count: usize,
    value_bytes: usize,
) -> anyhow::Result<()> {
    let mut tasks = Vec::new();
    for number in 0..CONNECTIONS_MAX {
        let records = (number..count).step_by(CONNECTIONS_MAX).collect();
        let host = hosts[number % hosts.len()].clone();
        let mut creator = Creator { records, in_flight: BTreeMap::new(), name, value_bytes };
        tasks.push(tokio::spawn(async move { creator.run(&host).await }));
    }
    for task in tasks {
        task.await.context("a loader task failed")?.context("could not create records")?;
    }
    Ok(())
}

/// One connection's part of the records.
struct Creator {
    /// Records that haven't been sent yet, or must be retried.
    records: VecDeque<usize>,
    /// The record of each stream.
    in_flight: BTreeMap<u32, usize>,
    name: fn(usize) -> String,
    value_bytes: usize,
}

impl Creator {
    async fn run(&mut self, host: &str) -> anyhow::Result<()> {
        let mut connection = Http2::open(host, true).await?;
        loop {
            while self.in_flight.len() < CONNECTIONS_MAX
                && let Some(record) = self.records.pop_front()
            {
                let name = (self.name)(record);
                let bytes = self.value_bytes;
                let body = format!(r#"{{"org_id":"{name}","display_name":"{record:0bytes$}"}}"#);
                let path = "/orgs";
                let body = body.as_bytes();
                let request = Request { method: Method::Post, path, grpc: false, body };
                self.in_flight.insert(connection.send(request)?, record);
            }
            if self.in_flight.is_empty() {
                return Ok(());
            }
            connection.flush().await?;
            connection.fill().await?;
            let mut wait = false;
            while let Some(response) = connection.next_response()? {
                let Some(record) = self.in_flight.remove(&response.stream) else { continue };
                match response.end {
                    // 409 means that an earlier attempt with an unknown outcome already created it.
                    StreamOutcome::Completed(Some(201 | 409)) => {}
                    StreamOutcome::Completed(Some(429 | 503 | 504)) => {
                        self.records.push_back(record);
                        wait = true;
                    }
                    other => anyhow::bail!(
                        "POST /orgs failed with {other:?}: {}",
                        String::from_utf8_lossy(&response.body)
                    ),
                }
                connection.recycle(response);
            }
            if wait {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
