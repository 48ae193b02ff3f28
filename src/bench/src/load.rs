//! Closed-loop load: each client sends its next request when it receives the previous response.
//!
//! ```text
//!   one thread ─┬─ connection to node 1 ── its share of the clients
//!               ├─ connection to node 2 ── …
//!               └─ …                        at most 16 connections, regardless of the number of clients
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;

use super::devices::Devices;
use super::http::{Connection, Request};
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
    let devices = match load.keys {
        Keys::Devices { issuer, .. } => {
            let total = WARM_UP.min(load.duration) + load.duration;
            Some(Arc::new(Devices::prepare(load.keys, issuer, load.clients, total)))
        }
        _ => None,
    };
    let mut shared = Vec::new();
    for host in load.hosts.iter().cycle().take(load.clients.min(CONNECTIONS_MAX)) {
        let connection =
            if load.http1 { Connection::http1(host).await } else { Connection::http2(host).await };
        shared.push(connection.with_context(|| format!("could not connect to {host}"))?);
    }
    let start = Instant::now() + WARM_UP.min(load.duration);
    let mut tasks = Vec::new();
    for (number, connection) in (0..load.clients).zip(shared.iter().cycle()) {
        let client = Client { load: load.clone(), devices: devices.clone(), number, start };
        tasks.push(tokio::spawn(client.run(connection.share().await?)));
    }
    let mut all = Measured::default();
    for task in tasks {
        all.join(task.await.context("a client task failed")?.context("could not run the load")?);
    }
    all.seconds = load.duration.as_secs_f64();
    Ok(all)
}

/// One client of a load.
struct Client {
    load: Load,
    devices: Option<Arc<Devices>>,
    number: usize,
    /// When the warm-up ends.
    start: Instant,
}

impl Client {
    async fn run(self, mut connection: Connection) -> anyhow::Result<Measured> {
        let Load { protocol, keys, workload, duration, .. } = &self.load;
        let mut measured = Measured::default();
        let mut key = String::new();
        for requests in 0.. {
            let started = Instant::now();
            if started >= self.start + *duration {
                break;
            }
            keys.write(&mut key, self.number, requests);
            let request = match &self.devices {
                Some(devices) => devices.enroll(&key),
                None => protocol.request(*workload, &key, requests),
            };
            let response = connection.send(request).await?;
            measured.requests += 1;
            if !response.is_ok() {
                measured.failed += 1;
            } else if started >= self.start {
                measured.latencies.push(started.elapsed());
            }
        }
        Ok(measured)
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
    const CLIENTS: usize = CONNECTIONS_MAX * CONNECTIONS_MAX;
    let mut shared = Vec::new();
    for host in hosts.iter().cycle().take(CONNECTIONS_MAX) {
        shared.push(Connection::http2(host).await?);
    }
    let mut tasks = Vec::new();
    for (first, connection) in (0..CLIENTS).zip(shared.iter().cycle()) {
        let mut connection = connection.share().await?;
        tasks.push(tokio::spawn(async move {
            for record in (first..count).step_by(CLIENTS) {
                let name = name(record);
                let body =
                    format!(r#"{{"org_id":"{name}","display_name":"{record:0value_bytes$}"}}"#);
                create_record(&mut connection, &body).await?;
            }
            anyhow::Ok(())
        }));
    }
    for task in tasks {
        task.await.context("a loader task failed")?.context("could not create records")?;
    }
    Ok(())
}

async fn create_record(connection: &mut Connection, body: &str) -> anyhow::Result<()> {
    loop {
        let response = connection.send(Request::json("POST", "/orgs", body)).await?;
        match response.status {
            // 409 means that an earlier attempt with an unknown outcome already created it.
            201 | 409 => return Ok(()),
            429 | 503 | 504 => tokio::time::sleep(RETRY_DELAY).await,
            status => anyhow::bail!("POST /orgs returned {status}: {}", response.text()),
        }
    }
}
