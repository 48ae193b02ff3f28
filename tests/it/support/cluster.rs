//! Gateway nodes as separate processes, configured as in production: mutual TLS, a shared key and a shared token.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use peat_gateway_harness::ports::{self, PortRange};
use peat_gateway_harness::{
    Environment, Member, Plan, Process, certificates, gateway_command, leader_url,
};
use rustix::process::{Pid, Signal};

use super::api::Api;
use super::net::Network;
use super::wait_for;

/// The binary of this build.
pub const BINARY: &str = env!("CARGO_BIN_EXE_peat-gateway");
/// The admin token of every test cluster.
pub const ADMIN_TOKEN: &str = "canary-admin-token-6f1d2c";
/// The token with which the nodes of a test cluster authenticate to each other.
pub const CLUSTER_TOKEN: &str = "canary-cluster-token-93ab";
/// The KEK shared by all nodes of a test cluster.
pub const KEK: &str = "8d1f0c7be2a94356a7c1d0e4f98b2736451e0fd3c2b1a09f8e7d6c5b4a392817";

/// The minimum and maximum election timeout of [`Cluster::relax_timeouts`], in milliseconds.
pub const RELAXED_ELECTION_MS: (u64, u64) = (1_000, 2_000);

/// A cluster under test.
pub struct Cluster {
    /// The nodes, in order.
    pub nodes: Vec<NodeProcess>,
    /// Directory that all nodes' file sinks share.
    pub sinks: PathBuf,
    /// Holds logs, certificates and, by default, data directories. Dropped last, because the nodes
    /// of a failed test print their logs when dropped.
    root: tempfile::TempDir,
}

/// One gateway node.
pub struct NodeProcess {
    /// The port of the node's HTTP API.
    pub http_port: u16,
    /// The port at which other nodes reach this node.
    pub peer_port: u16,
    /// The node's data directory.
    pub data: PathBuf,
    /// The node's log file, which is appended to across restarts.
    pub log: PathBuf,
    /// The binary to run the next time the node starts.
    pub binary: PathBuf,
    /// A command that wraps the node's command, such as `nsenter` or `strace`.
    pub wrapper: Vec<String>,
    host: String,
    environment: Environment,
    process: Process,
    /// Each formation binds its own port, counting up from `PEAT_MESH_BIND`.
    _mesh_ports: PortRange,
}

/// Where a node runs.
pub struct NodeLocation {
    /// The IP address that the node listens on.
    pub host: String,
    /// The node's data directory.
    pub data: PathBuf,
    /// A command that wraps the node's command; empty for none.
    pub wrapper: Vec<String>,
}

impl Cluster {
    /// Prepares `count` nodes with data directories under the root, without starting them.
    pub fn prepare(count: usize) -> Self {
        Self::prepare_with(count, |root, number| root.join(format!("node-{number}")))
    }

    /// Prepares nodes whose data directories `location` chooses from the root and the node's number.
    pub fn prepare_with(count: usize, location: impl Fn(&Path, usize) -> PathBuf) -> Self {
        Self::prepare_at(count, |root, number| NodeLocation {
            host: "127.0.0.1".to_owned(),
            data: location(root, number),
            wrapper: Vec::new(),
        })
    }

    /// Prepares a node at each address of a network, in which clients have their own addresses.
    pub fn prepare_in(network: &Network) -> Self {
        let mut cluster = Self::prepare_at(network.nodes(), |root, number| NodeLocation {
            host: Network::address(number),
            data: root.join(format!("node-{number}")),
            wrapper: network.enter(number),
        });
        cluster.set("PEAT_ALLOW_PLAIN_HTTP", "true");
        cluster
    }

    /// Prepares nodes at the locations that `location` derives from the root and the node's number.
    pub fn prepare_at(count: usize, location: impl Fn(&Path, usize) -> NodeLocation) -> Self {
        let root = tempfile::tempdir().expect("a temporary directory");
        let sinks = root.path().join("sinks");
        std::fs::create_dir_all(&sinks).expect("the sink directory");
        let (members, extras): (Vec<_>, Vec<_>) = (1..=count)
            .map(|number| {
                let NodeLocation { host, data, wrapper } = location(root.path(), number);
                let name = format!("node-{number}");
                let mesh_ports = PortRange::claim();
                let mut member = Member::new(&name, &host, ports::free(), ports::free(), data);
                member.mesh_port = mesh_ports.first;
                (member, (wrapper, mesh_ports))
            })
            .unzip();
        let hosts: Vec<_> = members.iter().map(|member| member.host.clone()).collect();
        certificates::generate(root.path(), &hosts).expect("the certificates");
        let plan = Plan::new(members, &sinks)
            .with("PEAT_ADMIN_TOKEN", ADMIN_TOKEN)
            .with("PEAT_KEK", KEK)
            .with("PEAT_CLUSTER_TOKEN", CLUSTER_TOKEN)
            .with_peer_tls(root.path())
            .without_load_balancer();
        let nodes = (plan.nodes().zip(extras))
            .map(|((member, environment), (wrapper, mesh_ports))| {
                let log = root.path().join(format!("{}.log", member.name));
                NodeProcess {
                    http_port: member.http_port,
                    peer_port: member.peer_port,
                    data: member.data.clone(),
                    process: Process::new(log.clone()),
                    log,
                    binary: PathBuf::from(BINARY),
                    wrapper,
                    host: member.host.clone(),
                    environment,
                    _mesh_ports: mesh_ports,
                }
            })
            .collect();
        Self { root, nodes, sinks }
    }

    /// Prepares and starts a cluster, and waits until it has a working leader.
    pub async fn start(count: usize) -> Self {
        let mut cluster = Self::prepare(count);
        cluster.start_all();
        cluster.wait_ready().await;
        cluster
    }

    /// Like [`Cluster::start`], with the timeouts of [`Cluster::relax_timeouts`].
    pub async fn start_relaxed(count: usize) -> Self {
        let mut cluster = Self::prepare(count);
        cluster.relax_timeouts();
        cluster.start_all();
        cluster.wait_ready().await;
        cluster
    }

    /// Increases the nodes' timeouts, so that CPU and disk load from other tests doesn't depose a leader.
    pub fn relax_timeouts(&mut self) {
        self.set("PEAT_ELECTION_TIMEOUT_MS_MIN", &RELAXED_ELECTION_MS.0.to_string());
        self.set("PEAT_ELECTION_TIMEOUT_MS_MAX", &RELAXED_ELECTION_MS.1.to_string());
        self.set("PEAT_DISK_STALL_MS", "20000");
    }

    /// Returns the directory that contains the certificates and logs.
    pub fn directory(&self) -> &Path {
        self.root.path()
    }

    /// Sets an environment variable on all nodes, for their next start.
    pub fn set(&mut self, name: &str, value: &str) {
        for node in &mut self.nodes {
            node.set(name, value);
        }
    }

    /// Starts the nodes that aren't running.
    pub fn start_all(&mut self) {
        self.nodes.iter_mut().for_each(NodeProcess::start);
    }

    /// Waits until every running node is ready and there is a leader.
    pub async fn wait_ready(&mut self) {
        for number in 0..self.nodes.len() {
            let api = self.api(number);
            wait_for(&format!("node {} to be ready", number + 1), READY_TIMEOUT, || async {
                let response = api.get("/readyz").await?;
                if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
            })
            .await;
        }
        self.leader().await;
    }

    /// Waits until every node has written its recovery log to the default place, so that a backup expects one.
    pub async fn wait_recovery_logs(&self) {
        for node in &self.nodes {
            wait_for("the recovery log", READY_TIMEOUT, || {
                let files = std::fs::read_dir(node.recovery_dir().join(".recovery"));
                let is_log = |file: std::fs::DirEntry| {
                    file.path().extension().is_some_and(|one| one == "log")
                };
                std::future::ready(
                    files.into_iter().flatten().flatten().any(is_log).then_some(()).ok_or("none"),
                )
            })
            .await;
        }
    }

    /// Returns a client for one node, by zero-based position.
    pub fn api(&self, position: usize) -> Api {
        Api::new(vec![self.nodes[position].url()])
    }

    /// Returns a client that rotates through all nodes, like one behind a load balancer.
    pub fn any(&self) -> Api {
        Api::new(self.nodes.iter().map(NodeProcess::url).collect())
    }

    /// Waits for a leader that a quorum agrees on; returns its position.
    pub async fn leader(&self) -> usize {
        let any = self.any();
        wait_for("a leader", READY_TIMEOUT, || async {
            let cluster = any.get_json("/cluster").await?;
            let address = leader_url(&cluster).ok_or_else(|| format!("no leader: {cluster}"))?;
            self.nodes
                .iter()
                .position(|node| node.url() == address && node.is_started())
                .ok_or_else(|| format!("no running node at {address}"))
        })
        .await
    }

    /// Waits until all running nodes have applied the same index and have the same state hash.
    pub async fn wait_equal(&self) {
        let running: Vec<_> = self.nodes.iter().filter(|node| node.is_started()).collect();
        let any = Api::new(running.iter().map(|node| node.url()).collect());
        wait_for("equal state on all nodes", Duration::from_secs(30), || async {
            let cluster = any.get_json("/cluster").await?;
            let nodes = cluster["nodes"].as_array().cloned().unwrap_or_default();
            let seen: Vec<_> = nodes
                .iter()
                .map(|node| (node["applied_index"].clone(), node["state_hash"].clone()))
                .collect();
            let equal = seen.len() == running.len()
                && seen.iter().all(|row| *row == seen[0] && row.1.is_string());
            if equal { Ok(()) } else { Err(format!("{seen:?}")) }
        })
        .await;
    }
}

/// Timeout for a cluster to form or to elect a leader.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

impl NodeProcess {
    /// Returns the URL of the node's API.
    pub fn url(&self) -> String {
        format!("http://{}:{}", self.host, self.http_port)
    }

    /// Sets an environment variable for the node's next start.
    pub fn set(&mut self, name: &str, value: &str) {
        self.environment.insert(name.to_owned(), value.into());
    }

    /// Removes an environment variable for the node's next start.
    pub fn unset(&mut self, name: &str) {
        self.environment.remove(name);
    }

    /// Sets the data directory for the node's next start.
    pub fn set_data_dir(&mut self, data: PathBuf) {
        self.set("PEAT_GATEWAY_DATA_DIR", &data.display().to_string());
        self.data = data;
    }

    /// Starts the node's process, unless it is running.
    pub fn start(&mut self) {
        let mut command = gateway_command(&self.wrapper, &self.binary);
        self.process
            .start(command.arg("serve").envs(&self.environment))
            .expect("the gateway starts");
    }

    /// Returns where the node keeps its recovery log if it has no backup directory.
    pub fn recovery_dir(&self) -> PathBuf {
        format!("{}-recovery", self.data.display()).into()
    }

    /// Whether the test has started the node and not yet collected its exit. A crashed node still counts.
    pub fn is_started(&self) -> bool {
        self.process.is_started()
    }

    /// Returns the PID if the node is running.
    pub fn pid(&self) -> Option<u32> {
        self.process.pid()
    }

    /// `host:port` at which the other nodes reach this node.
    pub fn peer_address(&self) -> String {
        format!("{}:{}", self.host, self.peer_port)
    }

    /// `host:port` at which devices reach this node when it is the leader.
    pub fn mesh_address(&self) -> &str {
        self.environment["PEAT_MESH_BIND"].to_str().expect("an address is text")
    }

    /// Whether the node has no live process.
    pub fn has_exited(&mut self) -> bool {
        !self.is_started() || self.process.exit_status().is_some()
    }

    /// Sends SIGKILL, and waits for the process to exit.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGSTOP, which suspends the process until it is killed or thawed.
    pub fn freeze(&self) {
        if let Some(pid) = self.pid().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            super::freeze(pid);
        }
    }

    /// Sends SIGCONT, which resumes a frozen process.
    pub fn thaw(&self) {
        self.process.signal(Signal::CONT);
    }

    /// Sends SIGHUP, so that the node reloads its certificate and token files.
    pub fn send_sighup(&self) {
        self.process.signal(Signal::HUP);
    }

    /// Sends SIGTERM without waiting. See [`NodeProcess::wait_exit`].
    pub fn terminate(&self) {
        self.process.signal(Signal::TERM);
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.process.stop(Signal::TERM)
    }

    /// Waits until the process exits on its own.
    pub async fn wait_exit(&mut self, limit: Duration) -> ExitStatus {
        assert!(self.is_started(), "the node wasn't started");
        let status = self.process.wait(limit).await;
        status.unwrap_or_else(|| panic!("the node didn't exit; its log:\n{}", self.log_tail()))
    }

    /// Waits until the node's log contains `text`. A metric may show an event before the log does.
    pub async fn wait_logged(&self, text: &str) {
        wait_for(&format!("{text:?} in the log"), Duration::from_secs(30), || async {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            if log.contains(text) { Ok(()) } else { Err(self.log.clone()) }
        })
        .await;
    }

    /// Returns the last lines of the node's log.
    pub fn log_tail(&self) -> String {
        super::log_tail(&self.log)
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if std::thread::panicking() && self.log.exists() {
            let state = match self.process.exit_status() {
                Some(status) => format!("exited on its own, {status}"),
                None if self.is_started() => "running".to_owned(),
                None => "stopped".to_owned(),
            };
            eprintln!("--- {} ({state}) ---\n{}", self.log.display(), self.log_tail());
        }
    }
}

/// Returns a command for the gateway's binary that inherits no `PEAT_` or `OTEL_` variable.
pub fn command() -> Command {
    gateway_command(&[], Path::new(BINARY))
}
