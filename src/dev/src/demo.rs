//! The demo's processes and their last known state.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_cli::{chain, tool};
use peat_gateway_client::{Client, Error};
use peat_gateway_harness::{self as harness, Environment, Member};
use serde_json::Value;

use super::balancer::{Backend, Balancer};
use super::directory::Directory;
use super::fleet::{DeviceRow, Fleet, Tally};
use super::plan::Plan;
use super::ports::HttpPorts;
use super::process::Child;
use super::secrets::Secrets;
use super::sink_tail::SinkTail;
use super::status::{DemoStatus, Totals};
use super::{Arguments, DevError};

/// Number of messages kept for the screen.
const MESSAGES_KEPT: usize = 50;
/// Number of sink lines printed per second in plain mode.
const SINK_LINES_PRINTED: usize = 3;

/// The gateway nodes, the fleet, and the displayed status.
pub(super) struct Demo {
    pub(super) directory: PathBuf,
    pub(super) nodes: Vec<Child>,
    pub(super) fleet: Option<Fleet>,
    /// An API client that tries each node in turn.
    pub(super) client: Client,
    /// The port of the device that is a static peer.
    pub(super) mesh_node_port: u16,
    /// The fleet's write rate, in changes per second; `None` to run without a fleet.
    pub(super) rate: Option<u32>,
    pub(super) status: DemoStatus,
    pub(super) sink: SinkTail,
    /// The file sink's ID, once it has been created.
    pub(super) sink_id: String,
    /// Servers to create sinks for, in addition to the file sink.
    pub(super) servers: super::SinkServers,
    /// The URL that works while any node runs.
    address: String,
    _balancer: Balancer,
    urls: Vec<String>,
    messages: VecDeque<String>,
    /// Whether messages are printed immediately. In full-screen mode they are only buffered.
    printing: bool,
    sink_shown: u64,
    /// The link and state of each device, as last printed.
    devices_shown: BTreeMap<&'static str, (String, String)>,
    /// Writes that the journal counts although the fleet didn't make them.
    written_before_fleet: u64,
}

impl Demo {
    /// Returns the line that points the user to the UI.
    pub(super) fn usage_hint(&self) -> String {
        if self.nodes.iter().any(|node| node.pid().is_some()) {
            format!("open {}/_/ in a browser", self.address)
        } else {
            "no nodes are running".to_owned()
        }
    }

    /// Prepares the files and processes without starting a node.
    ///
    /// # Errors
    /// Files can't be created.
    pub(super) fn new(
        directory: &Directory,
        plan: &Plan,
        ports: HttpPorts,
        arguments: &Arguments,
    ) -> Result<Self, DevError> {
        let sink = directory.subdirectory("sink")?;
        let urls: Vec<String> = ports.nodes.iter().copied().map(url).collect();
        let nodes = gateway_nodes(directory, plan, &ports.nodes, &sink)?;
        let mut backends = Vec::new();
        for &port in &ports.nodes {
            backends.push(Backend { port, client: client(&[url(port)])? });
        }
        let balancer = Balancer::start(ports.listener, backends)
            .map_err(|source| DevError::Port { port: ports.shared, source })?;
        Ok(Self {
            directory: directory.path().to_owned(),
            nodes,
            fleet: None,
            client: client(&urls)?,
            mesh_node_port: plan.mesh_node_port,
            rate: (!arguments.no_mesh).then_some(arguments.rate),
            status: DemoStatus::default(),
            sink: SinkTail::new(sink),
            sink_id: String::new(),
            servers: arguments.servers.clone(),
            address: url(ports.shared),
            _balancer: balancer,
            urls,
            messages: VecDeque::new(),
            printing: true,
            sink_shown: 0,
            devices_shown: BTreeMap::new(),
            written_before_fleet: written_by_mesh_node(directory.path()).unwrap_or_default(),
        })
    }

    /// Returns the nodes' URLs, in order.
    pub(super) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Returns a URL for each node, on the consecutive ports that start at `--port`.
    pub(super) fn consecutive_urls(&self) -> Vec<&str> {
        let others = self.urls.iter().skip(1);
        std::iter::once(&self.address).chain(others).map(String::as_str).collect()
    }

    /// Returns the most recent messages, oldest first.
    pub(super) fn messages(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.messages.iter().map(String::as_str)
    }

    /// Shows a message to the user.
    pub(super) fn log(&mut self, message: &str) {
        if self.printing {
            // Ignore errors: a closed stdout must not stop the nodes.
            drop(tool::write(&format!("{message}\n")));
        }
        self.messages.push_back(message.to_owned());
        if self.messages.len() > MESSAGES_KEPT {
            self.messages.pop_front();
        }
    }

    /// Stops printing messages, because the screen displays them.
    pub(super) fn enter_screen(&mut self) {
        self.printing = false;
    }

    /// Resumes printing messages.
    pub(super) fn leave_screen(&mut self) {
        self.printing = true;
    }

    /// Returns a setup error for the first process that has exited.
    ///
    /// # Errors
    /// The error includes the last lines of the process's log.
    pub(super) fn check_processes(&mut self) -> Result<(), DevError> {
        for process in &mut self.nodes {
            if let Some(how) = process.died() {
                return Err(DevError::Died {
                    name: process.name().to_owned(),
                    how,
                    log: process.log().to_owned(),
                    tail: process.log_tail(),
                });
            }
        }
        Ok(())
    }

    /// Refreshes the displayed status and reports any children that have exited.
    pub(super) async fn refresh(&mut self) {
        let dead: Vec<String> = self
            .nodes
            .iter_mut()
            .filter_map(|process| {
                let how = process.died()?;
                let message = format!("{} {how}; press `r` to restart it", process.name());
                if process.was_killed() {
                    return Some(message);
                }
                Some(format!("{message}. Last lines of its log:\n{}", process.log_tail()))
            })
            .collect();
        let errors = self.fleet.as_ref().map(Fleet::take_errors).unwrap_or_default();
        for message in dead.into_iter().chain(errors) {
            self.log(&message);
        }
        self.status.fetch(&self.client, &self.sink_id).await;
        self.sink.poll(|line| self.fleet.iter().for_each(|fleet| fleet.record_event(line)));
        let written = self.fleet.as_ref().map(|fleet| fleet.tally().written);
        let written = written.map_or(0, |written| written + self.written_before_fleet);
        self.status.sample(written, self.sink.total());
    }

    /// Cuts or restores the link of the named device, or else of the selected one.
    pub(super) fn toggle_link(&mut self, device: Option<&str>) {
        let message = self.fleet.as_ref().map(|fleet| fleet.toggle_link(device));
        self.log(message.as_deref().unwrap_or("there are no devices with --no-mesh"));
    }

    /// Kills the leader with SIGKILL.
    pub(super) fn kill_leader(&mut self) {
        let leader = self
            .status
            .leader()
            .and_then(|address| self.urls.iter().position(|url| url == address));
        let Some(leader) = leader else {
            self.log("there is currently no leader; try again");
            return;
        };
        let node = &mut self.nodes[leader];
        let name = node.name().to_owned();
        if node.kill() {
            self.log(&format!("killed {name}, the leader, with SIGKILL"));
        } else {
            self.log(&format!("{name} is already dead"));
        }
    }

    /// Restarts all dead processes.
    pub(super) fn restart_dead(&mut self) {
        let mut messages = Vec::new();
        for process in self.nodes.iter_mut().filter(|process| process.pid().is_none()) {
            messages.push(match process.start() {
                Ok(()) => format!("restarted {}", process.name()),
                Err(error) => chain(&error),
            });
        }
        if messages.is_empty() {
            messages.push("all processes are running".into());
        }
        for message in messages {
            self.log(&message);
        }
    }

    /// Stops the fleet and then the nodes, so that the last changes are still delivered.
    pub(super) async fn stop(&mut self) {
        if let Some(fleet) = self.fleet.take() {
            fleet.stop().await;
        }
        for node in &self.nodes {
            node.terminate();
        }
        let mut nodes = std::mem::take(&mut self.nodes);
        for node in &mut nodes {
            if let Some(wrong) = node.wait().await {
                self.log(&format!("{} {wrong}", node.name()));
            }
        }
    }

    /// Prints the same status that the screen shows, as plain lines.
    ///
    /// # Errors
    /// Stdout can't be written.
    pub(super) fn print_status(&mut self) -> io::Result<()> {
        let rates = self.status.rates();
        let Totals { mesh, journal, sink } = self.status.totals();
        let nodes: Vec<String> = self
            .nodes
            .iter()
            .zip(&self.urls)
            .map(|(process, url)| {
                let node = self.status.node(url).cloned().unwrap_or_default();
                let name = process.name();
                let term = node.term;
                let applied = node.applied_index;
                match process.pid() {
                    Some(pid) => {
                        format!("{name} {} term={term} applied={applied} pid={pid}", node.role)
                    }
                    None => format!("{name} dead"),
                }
            })
            .collect();
        let mut text = format!(
            "{} | changes/s mesh={:.0} journal={:.0} sink={:.0} | total mesh={mesh} journal={journal} sink={sink}{}\n",
            nodes.join(", "),
            rates.mesh,
            rates.journal,
            rates.sink,
            self.status.difference().map(|text| format!(" | {text}")).unwrap_or_default(),
        );
        text.extend(self.status.server_sinks.iter().map(|sink| format!("{}\n", sink.line)));
        text.push_str(&self.fleet_lines());
        let new = usize::try_from(sink - self.sink_shown.min(sink)).unwrap_or(usize::MAX);
        self.sink_shown = sink;
        for line in self.sink.newest(new.min(SINK_LINES_PRINTED)) {
            text.push_str("sink: ");
            text.push_str(line);
            text.push('\n');
        }
        tool::write(&text)
    }

    /// Returns a line for each device whose link or state has changed since the last call, and the fleet's totals.
    fn fleet_lines(&mut self) -> String {
        let Some(rows) = self.fleet.as_ref().map(Fleet::rows) else { return String::new() };
        let mut text = String::new();
        for DeviceRow { name, link, state, battery, tally, .. } in &rows {
            let shown = (link.clone(), state.clone());
            if self.devices_shown.insert(name, shown.clone()) != Some(shown) {
                let waiting = tally.waiting;
                text += &format!(
                    "device {name} link={link} state={state} battery={battery} waiting={waiting}\n"
                );
            }
        }
        text + &format!("fleet: {}\n", rows.iter().map(|row| row.tally).sum::<Tally>())
    }

    /// Creates a client for a single node, for readiness checks.
    pub(super) fn client_of(&self, node: usize) -> Result<Client, DevError> {
        client(std::slice::from_ref(&self.urls[node]))
    }
}

/// Builds the process definitions of the gateway nodes, which are numbered from 1.
fn gateway_nodes(
    directory: &Directory,
    plan: &Plan,
    http_ports: &[u16],
    sink: &Path,
) -> Result<Vec<Child>, DevError> {
    let secrets = Secrets::load_or_generate(directory)?;
    let mut members = Vec::new();
    for (number, (http_port, peer_port)) in (1..).zip(http_ports.iter().zip(&plan.peer_ports)) {
        let name = format!("node-{number}");
        let data = directory.subdirectory(&name)?.join("data");
        members.push(Member::new(&name, "127.0.0.1", *http_port, *peer_port, data));
    }
    let cluster = harness::Plan::new(members, sink)
        .with("PEAT_CLUSTER_TOKEN_FILE", secrets.cluster_token)
        .with("PEAT_KEK_FILE", secrets.kek)
        .with("PEAT_BACKUP_DIR", directory.path().join("backups"))
        .with_peer_tls(&secrets.tls)
        .without_load_balancer();
    let define = |(member, environment): (&Member, Environment)| {
        let home = directory.path().join(&member.name);
        Child::new(member.name.clone(), vec!["serve".into()], environment, &home)
    };
    Ok(cluster.nodes().map(define).collect())
}

/// Returns a client without retries, because the demo checks between attempts that its processes are alive.
fn client(urls: &[String]) -> Result<Client, DevError> {
    let http = peat_gateway_net::builder(None).map_err(|error| Error::Usage(error.to_string()));
    let client = http.and_then(|http| Client::builder(urls).http(http).retries(0).build());
    client.map_err(|source| DevError::Step { step: "create a client", source })
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

/// Returns the number of writes by the single device that an earlier release ran in this directory.
fn written_by_mesh_node(directory: &Path) -> Option<u64> {
    let progress = std::fs::read(directory.join("mesh-node/state/workload.json")).ok()?;
    serde_json::from_slice::<Value>(&progress).ok()?["written"].as_u64()
}
