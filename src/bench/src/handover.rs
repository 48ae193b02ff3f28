//! Measures the impact on clients behind a proxy when the leader shuts down gracefully (SIGTERM).
//!
//! ```text
//!   clients ──► proxy ──► nodes whose /readyz was 200 a few ms ago
//!                 └─ continuously polls /readyz on every node
//! ```
//!
//! The proxy is part of this process and chooses the node for each request. Like a real proxy, it retries a
//! request elsewhere only if the node didn't process it: the node sent `REFUSED_STREAM`, had announced its
//! shutdown, or is unreachable. Any other unsuccessful outcome counts as a failed request.
//!
//! A takeover during which the disk stalled is reported and measured again: see [`super::disk`].

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;

use super::cluster::Cluster;
use super::disk::DiskProbe;
use super::http::{Connection, Request, Response, was_not_processed};
use super::protocol::{Protocol, Workload};

/// Number of concurrent clients.
const CLIENTS: usize = 32;
/// Interval between `/readyz` polls of one node.
const READY_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for a `/readyz` request.
const READY_TIMEOUT: Duration = Duration::from_millis(100);
/// Pause after a failed connection attempt.
const RETRY_DELAY: Duration = Duration::from_millis(1);
/// Timeout for a request, including all retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long clients keep running after the node has exited.
const STEADY: Duration = Duration::from_secs(1);
/// The leader change is assumed to happen within this time before or after it is observed.
const OBSERVATION_WINDOW: Duration = Duration::from_millis(500);

/// A single-sector sync that takes this long counts as a disk stall.
const DISK_STALL: Duration = Duration::from_millis(25);
/// Maximum number of takeovers per round that are measured again; further ones count despite a stall.
const DISTURBED_MAX: usize = 5;

/// The results of the planned leader changes. A gap is an interval without an acknowledged write.
#[derive(Debug, Default)]
pub(super) struct Handover {
    /// For each change: the longest gap while another node took over, in ms.
    pub(super) gaps_ms: Vec<f64>,
    /// The longest gap between the signal and the node's exit, over all changes, in ms.
    pub(super) leaving_ms: f64,
    /// The longest gap before a signal, ms.
    pub(super) undisturbed_ms: f64,
    /// The slowest request of each change, ms.
    pub(super) slowest_ms: Vec<f64>,
    /// Requests that failed.
    pub(super) failed: u64,
    /// The number of requests, failed or not.
    pub(super) requests: u64,
    /// For each takeover during which the disk stalled: the gap and the length of the stall, ms.
    disturbed_ms: Vec<(f64, f64)>,
}

impl Handover {
    /// Returns a note on the takeovers that were measured again; empty if there were none.
    pub(super) fn disturbances(&self) -> String {
        let all = self.disturbed_ms.iter();
        let each = all.map(|(gap, disk)| {
            format!("; remeasured: a gap of {gap:.0} ms during a disk stall of {disk:.0} ms")
        });
        each.collect()
    }
}

/// Changes the leader `changes` times under load. Each change is preceded by `undisturbed` of normal
/// operation, which reveals pauses that are unrelated to leader changes.
///
/// # Errors
/// The cluster doesn't recover.
pub(super) async fn measure(
    cluster: &mut Cluster,
    directory: &Path,
    changes: usize,
    undisturbed: Duration,
) -> anyhow::Result<Handover> {
    let mut result = Handover::default();
    while result.gaps_ms.len() < changes {
        let leader = cluster.leader().await?;
        let proxy = Arc::new(Proxy::new(cluster.hosts.clone()));
        let probe = DiskProbe::start(directory)?;
        let begin = Instant::now();
        let watchers: Vec<_> =
            (0..proxy.hosts.len()).map(|node| tokio::spawn(watch(proxy.clone(), node))).collect();
        let clients: Vec<_> = (0..CLIENTS)
            .map(|number| tokio::spawn(Client::new(proxy.clone(), number).run(begin)))
            .collect();
        tokio::time::sleep(undisturbed).await;
        let signalled = begin.elapsed();
        cluster.servers.terminate(leader);
        cluster.wait_for_new_leader(leader).await?;
        let changed = begin.elapsed();
        let exited = cluster.servers.wait_for_exit(leader).await;
        tokio::time::sleep(STEADY).await;
        proxy.stop.store(true, Ordering::Relaxed);
        let mut acks = Vec::new();
        let mut slowest = Duration::ZERO;
        for client in clients {
            let client = client.await.context("a client task failed")?;
            slowest = slowest.max(client.slowest);
            acks.extend(client.acks);
        }
        for watcher in watchers {
            watcher.await.context("the proxy's readiness task failed")?;
        }
        exited?;
        acks.sort_unstable();
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        let longest = |from: Duration, to: Duration| {
            let gaps = acks.windows(2).filter(|gap| gap[1] >= from && gap[0] <= to);
            ms(gaps.map(|gap| gap[1] - gap[0]).max().unwrap_or_default())
        };
        let from = changed.saturating_sub(OBSERVATION_WINDOW);
        let to = changed + OBSERVATION_WINDOW;
        let stall = probe.longest(begin + from, begin + to)?;
        if stall >= DISK_STALL && result.disturbed_ms.len() < DISTURBED_MAX {
            result.disturbed_ms.push((longest(from, to), ms(stall)));
        } else {
            result.gaps_ms.push(longest(from, to));
        }
        result.leaving_ms = result.leaving_ms.max(longest(signalled, Duration::MAX));
        result.undisturbed_ms = result.undisturbed_ms.max(longest(Duration::ZERO, signalled));
        result.slowest_ms.push(ms(slowest));
        result.failed += proxy.failed.load(Ordering::Relaxed);
        result.requests += proxy.requests.load(Ordering::Relaxed);
        cluster.start().await?;
    }
    Ok(result)
}

/// The readiness of each node, and the request counters.
struct Proxy {
    hosts: Vec<String>,
    ready: Vec<AtomicBool>,
    next: AtomicUsize,
    stop: AtomicBool,
    failed: AtomicU64,
    requests: AtomicU64,
}

impl Proxy {
    fn new(hosts: Vec<String>) -> Self {
        Self {
            ready: hosts.iter().map(|_| AtomicBool::new(true)).collect(),
            hosts,
            next: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            failed: AtomicU64::new(0),
            requests: AtomicU64::new(0),
        }
    }

    /// Returns the next ready node, or any node if none is ready.
    fn node(&self) -> usize {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        let count = self.hosts.len();
        let nodes = (0..count).map(|step| (turn + step) % count);
        let mut ready = nodes.filter(|node| self.ready[*node].load(Ordering::Relaxed));
        ready.next().unwrap_or(turn % count)
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// Polls a node's `/readyz` until the proxy stops.
async fn watch(proxy: Arc<Proxy>, node: usize) {
    let mut connection: Option<Connection> = None;
    while !proxy.stopped() {
        let probe = tokio::time::timeout(READY_TIMEOUT, async {
            let connection = match &mut connection {
                Some(connection) => connection,
                none => none.insert(Connection::http2(&proxy.hosts[node]).await?),
            };
            connection.send(Request::get("/readyz")).await
        });
        let response = probe.await.ok().and_then(Result::ok);
        let ready = response.is_some_and(|response| response.is_ok());
        proxy.ready[node].store(ready, Ordering::Relaxed);
        if !ready {
            connection = None;
        }
        tokio::time::sleep(READY_INTERVAL).await;
    }
}

/// A client with its connections through the proxy.
struct Client {
    proxy: Arc<Proxy>,
    key: String,
    connections: Vec<Option<Connection>>,
    /// When its writes were acknowledged, relative to the start of the measurement.
    acks: Vec<Duration>,
    slowest: Duration,
}

impl Client {
    fn new(proxy: Arc<Proxy>, number: usize) -> Self {
        let connections = proxy.hosts.iter().map(|_| None).collect();
        let key = format!("register-{number}");
        Self { proxy, key, connections, acks: Vec::new(), slowest: Duration::ZERO }
    }

    async fn run(mut self, begin: Instant) -> Self {
        let mut number = 0;
        while !self.proxy.stopped() {
            let started = Instant::now();
            let done = tokio::time::timeout(REQUEST_TIMEOUT, self.write(number)).await;
            number += 1;
            self.proxy.requests.fetch_add(1, Ordering::Relaxed);
            self.slowest = self.slowest.max(started.elapsed());
            match done {
                Ok(Ok(response)) if response.is_ok() => self.acks.push(begin.elapsed()),
                failure => {
                    // Printing the first few failures is enough.
                    if self.proxy.failed.fetch_add(1, Ordering::Relaxed) < 3 {
                        eprintln!("a request failed during the leader change: {failure:?}");
                    }
                    self.connections.iter_mut().for_each(|connection| *connection = None);
                }
            }
        }
        self
    }

    /// Sends a write to a node that the proxy considers ready.
    async fn write(&mut self, number: u64) -> anyhow::Result<Response> {
        loop {
            let node = self.proxy.node();
            let slot = &mut self.connections[node];
            let connection = match slot {
                Some(connection) => connection,
                None => match Connection::http2(&self.proxy.hosts[node]).await {
                    Ok(connection) => slot.insert(connection),
                    Err(_) => {
                        // The next readiness probe would also fail, so mark the node not ready immediately.
                        self.proxy.ready[node].store(false, Ordering::Relaxed);
                        tokio::time::sleep(RETRY_DELAY).await;
                        continue;
                    }
                },
            };
            let request = Protocol::Gateway.request(Workload::Write, &self.key, number);
            match connection.send(request).await {
                Err(error) if was_not_processed(&error) => *slot = None,
                result => return result,
            }
        }
    }
}
