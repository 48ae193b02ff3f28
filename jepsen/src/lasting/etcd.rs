//! Measures etcd, with its default settings, under a lasting fault.

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use peat_gateway_harness::Process;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::harness::api::{Client, Request};
use crate::harness::cluster::{Cluster, PEER_PORT};
use crate::harness::disk::Disk;
use crate::harness::network::{HostIndex, Network, address};
use crate::harness::retry::until;
use crate::harness::secrets::Search;
use crate::harness::{isolation, names};
use crate::nemesis::lasting::{LastingFault, System, probe};

/// Timeout for the cluster to accept writes on every node.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The file in a run's directory that holds the result, in milliseconds.
const RESULT: &str = "etcd-write-gap-ms";

struct Etcd {
    network: Network,
    processes: Vec<Mutex<Process>>,
    _disks: Vec<Disk>,
}

/// Measures in new namespaces, and returns the longest time without writes, in milliseconds.
pub(super) fn attempt(
    binary: &Path,
    fault: LastingFault,
    duration: Duration,
    directory: &Path,
) -> Result<u64> {
    let binary = binary.canonicalize().with_context(|| format!("find {}", binary.display()))?;
    let [binary, path] = [&binary, directory].map(|path| path.display().to_string());
    let seconds = duration.as_secs().to_string();
    let code = isolation::run_inside(&["inside-etcd", &binary, &fault.name(), &seconds, &path])?;
    ensure!(code == 0, "the run exited with status {code}; see {path}");
    Ok(std::fs::read_to_string(directory.join(RESULT))?.parse()?)
}

/// Performs the measurement inside the namespaces.
pub(crate) fn inside(
    binary: &Path,
    fault: LastingFault,
    duration: Duration,
    directory: &Path,
) -> Result<()> {
    isolation::mount_private_run()?;
    let no_secrets = Arc::new(Mutex::new(Arc::new(Search::new(&[]))));
    let network = Network::create(fault.nodes(), no_secrets, 0)?;
    network.move_thread_to(network.clients())?;
    let _dns = names::install(&network)?;
    let etcd = Etcd::start(binary, network, directory)?;
    let majority = fault.install(&etcd)?;
    let gap_ms = probe::millis(probe::measure(&etcd, &majority, duration).write);
    std::fs::write(directory.join(RESULT), gap_ms.to_string()).context("write the result")
}

impl Etcd {
    fn start(binary: &Path, network: Network, directory: &Path) -> Result<Self> {
        let hosts = 0..network.nodes();
        let peer_url = |host| format!("http://{}:{PEER_PORT}", names::of(&network, host));
        let members =
            hosts.clone().map(|host| format!("{}={}", network.name(host), peer_url(host)));
        let members = members.collect::<Vec<_>>().join(",");
        let mut processes = Vec::new();
        let mut disks = Vec::new();
        for host in hosts.clone() {
            let name = network.name(host);
            let enter = network.enter(host);
            let disk = Disk::create(name)?;
            let mut command = Command::new(&enter[0]);
            command.args(&enter[1..]).arg(binary).args([
                format!("--name={name}"),
                format!("--data-dir={}", disk.mount.join("data").display()),
                format!("--listen-client-urls=http://{}", Cluster::address(host)),
                format!("--advertise-client-urls=http://{}", Cluster::address(host)),
                format!("--listen-peer-urls=http://{}:{PEER_PORT}", address(host)),
                format!("--initial-advertise-peer-urls={}", peer_url(host)),
                format!("--initial-cluster={members}"),
            ]);
            let mut process = Process::new(directory.join(format!("etcd-{name}.log")));
            process.start(command.env_clear()).context("start etcd")?;
            processes.push(Mutex::new(process));
            disks.push(disk);
        }
        let etcd = Self { network, processes, _disks: disks };
        until(START_TIMEOUT, Duration::from_millis(100), || {
            ensure!(hosts.clone().all(|host| etcd.write(host)), "etcd accepts no writes");
            Ok(())
        })?;
        Ok(etcd)
    }

    fn process(&self, host: HostIndex) -> MutexGuard<'_, Process> {
        self.processes[host].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends a request to etcd's JSON API, and returns the response if the request succeeded.
fn send(host: HostIndex, method: &str, path: &str, body: Option<&Value>) -> Option<Value> {
    let mut client = Client::new(Cluster::address(host), "", probe::TIMEOUT);
    let response = client.send(&Request { method, path, headers: &[], body }).ok()?;
    (response.status == 200).then(|| response.json())
}

impl System for Etcd {
    fn network(&self) -> &Network {
        &self.network
    }

    fn leader(&self) -> Result<HostIndex> {
        let leads = |host: &HostIndex| {
            let status = send(*host, "POST", "/v3/maintenance/status", Some(&json!({})));
            status.is_some_and(|status| status["leader"] == status["header"]["member_id"])
        };
        (0..self.network.nodes()).find(leads).context("etcd has no leader")
    }

    fn kill(&self, host: HostIndex) {
        self.process(host).kill();
    }

    fn pause(&self, host: HostIndex) {
        self.process(host).signal(Signal::STOP);
    }

    fn write(&self, host: HostIndex) -> bool {
        send(host, "POST", "/v3/kv/put", Some(&json!({ "key": "a2V5", "value": "a2V5" }))).is_some()
    }

    fn is_ready(&self, host: HostIndex) -> bool {
        send(host, "GET", "/health", None).is_some()
    }
}
