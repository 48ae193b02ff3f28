//! A cluster that an operator manages from a shell, with devices that are separate processes.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cli::{CommandOutput, finish};
use crate::support::cluster::Cluster;
use crate::support::runbook::OperatorShell;
use crate::support::{self, ports, wait_for};

pub const TIMEOUT: Duration = Duration::from_secs(90);

/// A cluster with the formation `acme/field`, whose mesh address is the same on every node, and an operator's shell.
pub struct Site {
    pub cluster: Cluster,
    pub operator: OperatorShell,
    pub mesh: String,
    _home: tempfile::TempDir,
}

pub fn run(scenario: impl AsyncFnOnce()) {
    let _exclusive = support::exclusive();
    support::runtime().block_on(Box::pin(scenario()));
}

impl Site {
    /// The nodes and the operator's shell both get `variables`.
    pub async fn start(nodes: usize, variables: Vec<(&'static str, String)>) -> Self {
        Self::start_prepared(Cluster::prepare(nodes), variables).await
    }

    /// Like [`Self::start`], for nodes that differ from each other.
    pub async fn start_prepared(
        mut cluster: Cluster,
        mut variables: Vec<(&'static str, String)>,
    ) -> Self {
        let home = tempfile::tempdir().expect("a directory");
        let mesh = cluster.nodes[0].mesh_address().to_owned();
        variables.push(("PEAT_MESH_BIND", mesh.clone()));
        cluster.relax_timeouts();
        variables.iter().for_each(|(name, value)| cluster.set(name, value));
        cluster.start_all();
        cluster.wait_ready().await;
        let url = cluster.nodes.iter().map(|node| node.url()).collect::<Vec<_>>().join(",");
        let bind = format!("127.0.0.1:{}", ports::free());
        let operator = OperatorShell { folder: home.path().to_owned(), url, bind, variables };
        operator
            .run("peat-gateway org create acme; peat-gateway formation create field --org acme");
        Self { cluster, operator, mesh, _home: home }
    }

    pub fn cli(&self, line: &str) -> CommandOutput {
        finish(self.operator.shell(&format!("peat-gateway {line}")))
    }

    /// Runs a command in `acme`.
    pub fn json(&self, line: &str) -> Value {
        self.cli(&format!("{line} --org acme -o json")).json()
    }

    /// Waits until the output of a command in `acme` meets a condition, and returns it.
    pub async fn until(&self, line: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait_for(line, TIMEOUT, || {
            let output = self.cli(&format!("{line} --org acme -o json"));
            let found = serde_json::from_str(&output.stdout).ok().filter(&condition);
            std::future::ready(found.ok_or(output))
        })
        .await
    }

    pub fn has(&self, key: &str) -> bool {
        self.json("document list field").to_string().contains(key)
    }

    /// Has a device write a document, and waits for it.
    pub async fn receives(&self, device: &mut Device, key: &str) {
        device.write(key, "today");
        self.until("document list field", |all| all.to_string().contains(key)).await;
    }

    /// Starts a device with a single-use join string of its own, or with the one from its last run.
    pub fn join(&self, name: &str, options: &str) -> Device {
        self.operator.run(&format!(
            "test -e {name}.join || peat-gateway token create field --org acme --label {name} --uses 1 --join > {name}.join"
        ));
        self.device(name, &format!("--join-file {name}.join --state {name} {options}"))
    }

    pub fn export_credentials(&self, file: &str) {
        self.operator.run(&format!("peat-gateway formation credentials field --org acme > {file}"));
    }

    /// Starts a device whose key is derived from the secret in a file of credentials, as peat-node's is.
    pub fn with_credentials(&self, name: &str, file: &str) -> Device {
        self.device(name, &format!("--credentials {file} --peer peat-gateway@{}", self.mesh))
    }

    pub fn device(&self, name: &str, options: &str) -> Device {
        self.device_in("", name, options)
    }

    /// Starts a device behind a command such as `nsenter`.
    pub fn device_in(&self, prefix: &str, name: &str, options: &str) -> Device {
        Device::start(&self.operator, prefix, name, options)
    }

    pub async fn fail_over(&mut self) {
        let leader = self.cluster.leader().await;
        self.cluster.nodes[leader].kill();
        self.cluster.leader().await;
        self.cluster.nodes[leader].start();
        self.cluster.wait_ready().await;
    }
}

/// A running `mesh-node`. Killed on drop.
pub struct Device {
    process: Child,
    log: PathBuf,
}

impl Device {
    /// Starts a device in an operator's shell, behind the command in `prefix`.
    pub fn start(operator: &OperatorShell, prefix: &str, name: &str, options: &str) -> Self {
        let log = operator.folder.join(format!("{name}.log"));
        let file = File::create(&log).expect("a log file");
        let mut node = operator.shell(&format!(
            "exec {prefix} peat-gateway mesh-node --name {name} --stdin {options}"
        ));
        node.stdin(Stdio::piped())
            .stdout(file.try_clone().expect("the log file twice"))
            .stderr(file);
        Self { process: node.spawn().expect("the device starts"), log }
    }

    pub fn write(&mut self, key: &str, day: &str) {
        self.send(&json!({"key": key, "fields": {"day": day}}));
    }

    /// Sends a line to `mesh-node --stdin`.
    pub fn send(&mut self, line: &Value) {
        let input = self.process.stdin.as_mut().expect("a pipe");
        writeln!(input, "{line}").expect("the device reads");
    }

    /// Stops the device so that it closes its connections, which the gateway notices at once.
    pub fn switch_off(mut self) {
        let pid = rustix::process::Pid::from_child(&self.process);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("the device runs");
        self.process.wait().expect("the device exits");
    }

    pub async fn wait_logged(&self, text: &str) {
        wait_for(text, TIMEOUT, || {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            std::future::ready(if log.contains(text) { Ok(()) } else { Err(log) })
        })
        .await;
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
        if std::thread::panicking() {
            println!("{}:\n{}", self.log.display(), support::log_tail(&self.log));
        }
    }
}
