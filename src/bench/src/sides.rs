//! The systems under comparison (sides). All run concurrently, and are put under load in turn.
//!
//! ```text
//!   row 1   peat-gateway   etcd 3.4.23    etcd 3.7.3
//!   row 2   etcd 3.4.23    etcd 3.7.3     peat-gateway
//!   row 3   …
//! ```
//!
//! A machine's speed varies over minutes, so compared measurements are taken seconds apart. Idle sides only
//! exchange heartbeats, because each turn starts after all sides have finished their background work.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;

use super::baselines::Program;
use super::cluster::Cluster;
use super::keys::Keys;
use super::load::{self, Load};
use super::machine;
use super::report::OURS;
use super::sample::{Cpu, Sample};
use super::servers::Servers;
use super::suite::Throughput;
use super::{etcd, gateway};

/// Maximum combined CPU usage of idle servers, as a fraction of one core.
const IDLE_CPU_MAX: f64 = 0.15;
/// The window over which CPU usage is sampled to determine whether servers are idle.
const IDLE_WINDOW: Duration = Duration::from_millis(400);
/// Timeout for servers to become idle, after which they are measured anyway.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// One three-node cluster under comparison.
pub(super) struct Side {
    pub(super) name: String,
    pub(super) directory: PathBuf,
    pub(super) cluster: Cluster,
}

impl Side {
    /// Starts a baseline or the gateway, with one register per client.
    ///
    /// # Errors
    /// The side's nodes don't start.
    pub(super) async fn start(
        baseline: Option<&Program>,
        data: &Path,
        registers: usize,
    ) -> anyhow::Result<Self> {
        let name = name(baseline).to_owned();
        let directory = data.join(name.replace(' ', "-"));
        let cluster = match baseline {
            Some(program) => etcd::start(&program.binary, &directory, registers).await?,
            None => gateway::start(&directory, registers).await?,
        };
        Ok(Self { name, directory, cluster })
    }

    /// Measures one row of closed-loop clients, including the CPU time per request.
    ///
    /// # Errors
    /// A node fails.
    pub(super) async fn measure(
        &mut self,
        row: &Throughput,
        load: Duration,
    ) -> anyhow::Result<Sample> {
        let cluster = &mut self.cluster;
        let own = std::process::id();
        let before = (cluster.servers.cpu_seconds(), machine::cpu_seconds(own));
        let measured = load::run(Load {
            protocol: cluster.protocol,
            hosts: cluster.hosts.clone(),
            clients: row.clients,
            workload: row.workload,
            keys: Keys::Own,
            duration: load,
            http1: row.http1,
        })
        .await
        .with_context(|| row.name)?;
        let after = (cluster.servers.cpu_seconds(), machine::cpu_seconds(own));
        cluster.servers.check()?;
        let requests = measured.requests.max(1) as f64;
        let each = |seconds: f64| seconds * 1e6 / requests;
        let cpu = Cpu { servers_us: each(after.0 - before.0), load_us: each(after.1 - before.1) };
        let sample = Sample { cpu: Some(cpu), ..measured.sample() };
        eprintln!(
            "  {}: {:.0}/s, p99 {:.1} ms, {} failed; CPU time per request: servers {:.0} µs, load generator {:.1} µs",
            self.name,
            sample.value,
            sample.latency(99.0).unwrap_or(f64::NAN),
            sample.failed,
            cpu.servers_us,
            cpu.load_us,
        );
        Ok(sample)
    }
}

/// The name of a side in all tables.
pub(super) fn name(baseline: Option<&Program>) -> &str {
    baseline.map_or(OURS, |program| program.name.as_str())
}

/// Waits until servers have finished background work, such as flushing memory to files.
pub(super) async fn wait_until_idle(servers: &[&Servers]) {
    let cpu_seconds = || servers.iter().map(|servers| servers.cpu_seconds()).sum::<f64>();
    let start = Instant::now();
    loop {
        let before = cpu_seconds();
        tokio::time::sleep(IDLE_WINDOW).await;
        let is_idle = cpu_seconds() - before <= IDLE_CPU_MAX * IDLE_WINDOW.as_secs_f64();
        if is_idle || start.elapsed() > IDLE_TIMEOUT {
            return;
        }
    }
}
