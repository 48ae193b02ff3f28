//! Configures, starts and queries the gateway nodes of a run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use peat_gateway_harness as harness;
use serde_json::{Value, json};

use super::api::{Client, Request, Response};
use super::disk::Disk;
use super::names;
use super::network::{self, HostIndex, Network};
use super::node::{ALLOW_PLAIN_HTTP, Node};
use super::recorder::Recorder;
use super::{cgroup, files, isolation};
use crate::history::{Payload, ProcessSeen};

/// The admin token.
pub const ADMIN_TOKEN: &str = "canary-admin-token-6f1d2c";
/// The secret that nodes share.
pub const CLUSTER_TOKEN: &str = "canary-cluster-token-93ab";
/// The key encryption key of all nodes.
pub const KEK: &str = "8d1f0c7be2a94356a7c1d0e4f98b2736451e0fd3c2b1a09f8e7d6c5b4a392817";
/// The log entries between two snapshots. Few, so that a node that falls behind soon needs one.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 400;
/// The log entries before a snapshot that aren't purged.
pub(crate) const LOG_ENTRIES_KEPT: u64 = 100;
const HTTP_PORT: u16 = 8080;
pub(crate) const PEER_PORT: u16 = 7400;
const MESH_PORT: u16 = 11204;
/// Timeout for the harness's own requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the supervisor waits before restarting nodes that have exited.
const RESTART_DELAY: Duration = Duration::from_millis(300);
/// A node's exit within this time after a fault on that node is attributed to the fault.
const EXIT_GRACE_PERIOD: Duration = Duration::from_secs(20);

/// The configuration of a run's gateway nodes.
pub struct Plan {
    /// Number of gateway nodes that the network has namespaces for.
    pub places: usize,
    /// Number of initial members.
    pub first: usize,
    /// The path of the `peat-gateway` binary under test.
    pub binary: PathBuf,
    /// The directory for logs.
    pub directory: PathBuf,
    /// Whether the nodes' clocks can be set.
    pub clocks: bool,
    /// Whether the nodes have a key to encrypt secrets with.
    pub seals: bool,
    /// Extra environment variables for every node.
    pub environment: BTreeMap<String, String>,
}

/// The nodes of a run.
pub struct Cluster {
    /// The namespaces and links between the nodes.
    pub network: Network,
    nodes: Vec<Mutex<Node>>,
    /// For each node: the time until which a process exit is attributed to a fault.
    excuses: Mutex<Vec<Option<Instant>>>,
    recorder: Recorder,
    /// The output directory of file sinks.
    pub sinks: PathBuf,
    running: Arc<AtomicBool>,
}

/// A member, as reported by the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The member's node ID.
    pub id: String,
    /// The index of the member's network namespace, if it has one.
    pub place: Option<HostIndex>,
    /// `leader`, `follower`, `candidate`, `learner` or `down`.
    pub role: String,
    /// True for a voter, false for a learner.
    pub voter: bool,
    /// The Raft term that the node reports.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The hash of the node's state at the index `applied`.
    pub state: Option<String>,
}

impl Cluster {
    /// Prepares disks, certificates and nodes, without starting any process.
    ///
    /// # Errors
    /// The machine lacks a needed program or kernel feature.
    pub fn prepare(plan: &Plan, network: Network, recorder: Recorder) -> Result<Self> {
        let sinks = Path::new(isolation::MOUNT_ROOT).join("file-sinks");
        std::fs::create_dir_all(&sinks)?;
        let hosts: Vec<_> =
            (0..plan.places).map(|index| network::address(index).to_string()).collect();
        let secrets = Path::new(isolation::MOUNT_ROOT).join("tls");
        let names = (0..plan.places).map(|host| names::of(&network, host));
        files::certificates(&secrets, &hosts.iter().cloned().chain(names).collect::<Vec<_>>())?;
        let key = if plan.seals { ("PEAT_KEK", KEK) } else { ("PEAT_KEY_PROVIDER", "plaintext") };
        let mut members = Vec::new();
        let mut disks = Vec::new();
        for (index, host) in hosts.iter().enumerate() {
            let name = network.name(index);
            let disk = Disk::create(name).with_context(|| format!("create the disk of {name}"))?;
            let data = disk.mount.join("data");
            let mut member = harness::Member::new(name, host, HTTP_PORT, PEER_PORT, data);
            member.mesh_port = MESH_PORT;
            member.is_initial = index < plan.first;
            members.push(member);
            disks.push(disk);
        }
        let cluster = harness::Plan::new(members, &sinks)
            .with_peer_tls(&secrets)
            .without_load_balancer()
            .with(ALLOW_PLAIN_HTTP, "true")
            .with("PEAT_ADMIN_TOKEN", ADMIN_TOKEN)
            .with("PEAT_CLUSTER_TOKEN", CLUSTER_TOKEN)
            .with(key.0, key.1)
            .with("PEAT_PROMOTE_AFTER_MS", "1000")
            .with("PEAT_SNAPSHOT_ENTRIES", SNAPSHOT_ENTRIES.to_string())
            .with("PEAT_LOG_ENTRIES_KEPT", LOG_ENTRIES_KEPT.to_string())
            .with("PEAT_COMPARISON_INTERVAL_S", "2")
            .with("PEAT_SCRUB_INTERVAL_S", "5");
        let mut nodes = Vec::new();
        for (index, ((member, environment), disk)) in cluster.nodes().zip(disks).enumerate() {
            let name = &member.name;
            let log = plan.directory.join(format!("{name}.log"));
            let mut node = Node::new(name, disk, log, plan.binary.clone(), network.enter(index));
            for (variable, value) in environment {
                node.environment.insert(variable, value.display().to_string());
            }
            node.environment.extend(plan.environment.clone());
            if plan.clocks {
                node.fake_clock(&Path::new(isolation::MOUNT_ROOT).join(format!("{name}.clock")))?;
            }
            node.wanted = member.is_initial;
            nodes.push(Mutex::new(node));
        }
        let excuses = Mutex::new(vec![None; nodes.len()]);
        let running = Arc::new(AtomicBool::new(true));
        Ok(Self { network, nodes, excuses, recorder, sinks, running })
    }

    /// Makes the nodes address each other by host name. Must be called before they start.
    pub(crate) fn use_names(&self) {
        let address = |host| format!("{}:{PEER_PORT}", names::of(&self.network, host));
        let peers = (0..self.nodes.len()).map(address).collect::<Vec<_>>().join(",");
        for host in 0..self.nodes.len() {
            let variables =
                [("PEAT_PEER_ADDRESS", address(host)), ("PEAT_INITIAL_PEERS", peers.clone())];
            self.node(host).environment.extend(variables.map(|(name, value)| (name.into(), value)));
        }
    }

    /// Starts the initial members, and the supervisor that restarts nodes when they exit.
    ///
    /// # Errors
    /// A process can't be started.
    pub fn start(self: &Arc<Self>) -> Result<()> {
        for host in 0..self.nodes.len() {
            let mut node = self.node(host);
            if node.wanted {
                node.start()?;
            }
        }
        let cluster = Arc::clone(self);
        std::thread::Builder::new()
            .name("supervisor".to_owned())
            .spawn(move || cluster.supervise())
            .context("start the supervisor")?;
        Ok(())
    }

    /// Locks a node, so that no other thread acts on it concurrently.
    pub fn node(&self, host: HostIndex) -> MutexGuard<'_, Node> {
        self.nodes[host].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of node slots.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The control group of a node.
    #[must_use]
    pub fn group(&self, host: HostIndex) -> cgroup::Group {
        cgroup::Group::of(self.network.name(host))
    }

    /// Attributes this node's exits to a fault, from now until a while after `duration`.
    pub fn expect_exits(&self, host: HostIndex, duration: Duration) {
        let until = Instant::now() + duration + EXIT_GRACE_PERIOD;
        let mut excuses = self.excuses.lock().unwrap_or_else(PoisonError::into_inner);
        excuses[host] = excuses[host].max(Some(until));
    }

    /// Restarts nodes that have exited, as systemd or Kubernetes would.
    fn supervise(&self) {
        while self.running.load(Ordering::SeqCst) {
            std::thread::sleep(RESTART_DELAY);
            for host in 0..self.nodes.len() {
                // Skip a node that another thread has locked.
                let Ok(mut node) = self.nodes[host].try_lock() else { continue };
                if let Some(status) = node.take_exit_status() {
                    let excuses = self.excuses.lock().unwrap_or_else(PoisonError::into_inner);
                    let excused = excuses[host].is_some_and(|until| Instant::now() < until);
                    let seen = ProcessSeen {
                        node: node.name.clone(),
                        event: "ended".to_owned(),
                        detail: format!("{status}: {}", node.last_log_line()),
                        excused,
                    };
                    self.recorder.record_observation("supervisor", Payload::Process(seen));
                }
                if node.wanted && node.pid().is_none() && node.start().is_err() {
                    // The node's disk may be temporarily unavailable; the next iteration retries.
                }
            }
        }
    }

    /// Kills all nodes.
    pub fn stop(&self) {
        self.running.store(false, Ordering::SeqCst);
        for host in 0..self.nodes.len() {
            let mut node = self.node(host);
            node.wanted = false;
            node.kill();
        }
    }

    /// Returns the address of a node's API.
    #[must_use]
    pub fn address(host: HostIndex) -> SocketAddr {
        SocketAddr::new(network::address(host), HTTP_PORT)
    }

    /// Returns a client for the harness's own requests to a node.
    #[must_use]
    pub fn client(host: HostIndex) -> Client {
        Client::new(Self::address(host), ADMIN_TOKEN, REQUEST_TIMEOUT)
    }

    /// Sends a request to each node in turn until it succeeds or `limit` elapses.
    ///
    /// # Errors
    /// The request timed out; the error contains the last response.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Response> {
        let until = Instant::now() + limit;
        let key = format!("harness-{}", self.recorder.now());
        let headers = [("idempotency-key", key)];
        let headers = if method == "GET" { &headers[..0] } else { &headers[..] };
        let mut last = String::new();
        for host in (0..self.nodes.len()).cycle() {
            let request = Request { method, path, headers, body };
            match Self::client(host).send(&request) {
                Ok(response) if response.status < 300 => return Ok(response),
                Ok(response) => last = String::from_utf8_lossy(&response.body).into_owned(),
                Err(silence) => last = silence.to_string(),
            }
            if Instant::now() > until {
                break;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Err(anyhow!("{method} {path}: {last}"))
    }

    /// Returns the members as one node sees them.
    ///
    /// # Errors
    /// The node doesn't return the cluster status.
    pub fn members_at(&self, host: HostIndex) -> Result<Vec<Member>> {
        let response = Self::client(host).get("/cluster?consistency=stale");
        let response = response.map_err(|silence| anyhow!("{silence}"))?;
        if response.status != 200 {
            bail!("{}", response.summary());
        }
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let nodes = response.json()["nodes"].as_array().cloned().unwrap_or_default();
        Ok(nodes
            .iter()
            .map(|row| Member {
                id: text(&row["node_id"]),
                place: (0..self.nodes.len())
                    .find(|host| row["address"] == format!("http://{}", Self::address(*host))),
                role: text(&row["role"]),
                voter: row["voter"] == true,
                term: row["term"].as_u64().unwrap_or_default(),
                applied: row["applied_index"].as_u64().unwrap_or_default(),
                state: row["state_hash"].as_str().map(str::to_owned),
            })
            .collect())
    }

    /// Returns the index of the last entry that a node has applied.
    pub(crate) fn applied(&self, host: HostIndex) -> Result<u64> {
        let own = self.members_at(host)?.into_iter().find(|member| member.place == Some(host));
        own.map(|member| member.applied).context("the node isn't a member")
    }

    /// Returns the members as seen by the first node that responds and reports a leader.
    ///
    /// # Errors
    /// No node reports a leader within `limit`.
    pub fn members(&self, limit: Duration) -> Result<Vec<Member>> {
        let until = Instant::now() + limit;
        let mut last = anyhow!("there are no nodes");
        for host in (0..self.nodes.len()).cycle() {
            match self.members_at(host) {
                Ok(members) if members.iter().any(|member| member.role == "leader") => {
                    return Ok(members);
                }
                Ok(_) => last = anyhow!("{} reports no leader", self.network.name(host)),
                Err(error) => last = error,
            }
            if Instant::now() > until {
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(last)
    }

    /// Returns the index of the leader with the highest term.
    ///
    /// # Errors
    /// No node reports a leader within `limit`.
    pub fn leader(&self, limit: Duration) -> Result<HostIndex> {
        let members = self.members(limit)?;
        let leads = members.iter().filter(|member| member.role == "leader");
        leads.max_by_key(|member| member.term).and_then(|member| member.place).context("no leader")
    }

    /// Rejoins a node that has lost its data, as a new member that replaces the old one.
    ///
    /// # Errors
    /// The replacement isn't finished within `limit`.
    pub fn replace(&self, host: HostIndex, limit: Duration) -> Result<()> {
        let until = Instant::now() + limit;
        {
            let mut node = self.node(host);
            node.kill();
            node.disk.wipe()?;
            // Only initial members get the initial peers; a replacement joins.
            node.environment.remove("PEAT_INITIAL_PEERS");
            let others = (0..self.nodes.len()).filter(|other| *other != host);
            let others = others.map(|other| format!("{}:{PEER_PORT}", network::address(other)));
            node.environment.insert("PEAT_JOIN".to_owned(), others.collect::<Vec<_>>().join(","));
            node.start()?;
        }
        let mut last = anyhow!("the node did not rejoin");
        while Instant::now() < until {
            std::thread::sleep(Duration::from_millis(200));
            let Ok(members) = self.members(REQUEST_TIMEOUT) else { continue };
            let here: Vec<_> = members.iter().filter(|member| member.place == Some(host)).collect();
            let new = here.iter().find(|member| !member.voter);
            let old = here.iter().find(|member| member.voter);
            match (new, old) {
                (Some(new), Some(old)) => {
                    let path = format!("/cluster/members/{}/promote", new.id);
                    let body = json!({ "replaces": old.id });
                    if let Err(error) = self.request("POST", &path, Some(&body), REQUEST_TIMEOUT) {
                        last = error;
                    }
                }
                (None, Some(voter)) if voter.role != "down" => return Ok(()),
                _ => {}
            }
        }
        Err(last.context(format!("rejoin {} to the cluster", self.network.name(host))))
    }
}
