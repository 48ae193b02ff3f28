//! Servers and an operator's machine, each with its own network, processes, users, `/etc` and firewall.
//!
//! The scripts in `stand_ins/` take the place of the system's tools. They exist only inside these namespaces.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::support::cli::{CommandOutput, finish};
use crate::support::net::{CLIENT, Network};
use crate::support::site::TIMEOUT;
use crate::support::{self, root};

/// More than a later time or another version adds to a recovery log.
const RECORD_BYTES_MIN: usize = 24;
const PATH: &str = "/usr/lib/site/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub(super) struct Site {
    pub operator: Machine,
    /// `gw-1.example.com` and so on.
    pub servers: Vec<Machine>,
    directory: TempDir,
}

pub(super) struct Machine {
    pub name: String,
    directory: PathBuf,
    /// The parent of the machine's first process. That exits when its input is closed, and takes all others with it.
    init: Child,
}

impl Site {
    pub(super) fn boot(network: &Network) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let name = |node| format!("gw-{node}.example.com");
        let nodes = 1..=network.nodes();
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for node in nodes.clone() {
            let address = Network::address(node);
            hosts += &format!("{address} {}\n{address} mesh.example.com\n", name(node));
        }
        fs::write(directory.path().join("hosts"), hosts).expect("a file");
        let boot = |node, name| Machine::boot(network, node, name, directory.path());
        let operator = boot(CLIENT, "operator".to_owned());
        operator.run("install /usr/lib/site/launcher /usr/bin/peat-gateway");
        let servers = nodes.map(|node| boot(node, name(node))).collect();
        Self { operator, servers, directory }
    }

    /// Cuts a server's power, and puts a machine with empty disks in its place. Servers are numbered from 1.
    pub(super) fn replace(&mut self, network: &Network, node: usize) {
        let name = self.servers.remove(node - 1).name.clone();
        fs::remove_dir_all(self.directory.path().join(&name)).expect("the machine's directory");
        self.servers.insert(node - 1, Machine::boot(network, node, name, self.directory.path()));
    }

    /// Returns a directory that all machines can reach, as if it were carried between them.
    pub(super) fn courier(&self) -> String {
        let path = self.directory.path().join("courier");
        fs::create_dir_all(&path).expect("a directory");
        path.display().to_string()
    }

    /// Returns the server that `cluster status` shows as the leader.
    pub(super) fn leader(&self) -> &Machine {
        let status = self.operator.run("peat-gateway cluster status -o json").json();
        let mut nodes = status["nodes"].as_array().expect("nodes").iter();
        let leader = nodes.find(|node| node["node_id"] == status["leader"]).expect("a leader");
        self.servers.iter().find(|server| leader["name"] == server.name).expect("a server")
    }
}

impl Machine {
    fn boot(network: &Network, node: usize, name: String, site: &Path) -> Self {
        let directory = site.join(&name);
        fs::create_dir(&directory).expect("a directory");
        let enter = network.enter(node);
        let mut init = Command::new(&enter[0])
            .args(&enter[1..])
            .args(["unshare", "--mount", "--pid", "--kill-child", "--mount-proc", "sh"])
            .arg(root().join("tests/it/prepare/stand_ins/boot"))
            .args([&root(), Path::new(env!("CARGO_BIN_EXE_peat-gateway")), &directory])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs");
        let mut line = String::new();
        BufReader::new(init.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        let machine = Self { name, directory, init };
        assert_eq!(line, "ready\n", "{} didn't boot", machine.name);
        machine
    }

    /// Runs commands in the home directory, until one fails.
    pub(super) fn try_run(&self, commands: &str) -> CommandOutput {
        finish(self.shell(commands))
    }

    pub(super) fn shell(&self, commands: &str) -> Command {
        let namespaces = format!("/proc/{}/ns", self.init.id());
        // `set -e` ignores a failure before `&&`.
        let script = format!("cd\n{}", commands.replace(" && ", "; "));
        let mut shell = Command::new("nsenter");
        shell
            .arg(format!("--net={namespaces}/net"))
            .arg(format!("--mount={namespaces}/mnt"))
            .arg(format!("--pid={namespaces}/pid_for_children"))
            .args(["sh", "-euc", &script])
            .env_clear()
            .env("PATH", PATH)
            .env("HOME", self.directory.join("home"))
            .env("MACHINE", &self.directory);
        shell
    }

    /// Makes a change, and waits until this server has written it to its recovery log, which happens in the background.
    pub(super) async fn wait_for_recovery_log(&self, change: impl FnOnce()) {
        // The file is encrypted, and is also rewritten for other reasons, but only a new record makes it longer.
        let size = || self.run("cat /mnt/backups/.recovery/*.log | wc -c").stdout.trim().parse();
        let before: usize = size().expect("a number");
        change();
        support::wait_for("the recovery log", TIMEOUT, || {
            let has_grown = size().is_ok_and(|now: usize| now > before + RECORD_BYTES_MIN);
            std::future::ready(if has_grown { Ok(()) } else { Err("not written") })
        })
        .await;
    }

    pub(super) fn home(&self) -> PathBuf {
        self.directory.join("home")
    }

    #[track_caller]
    pub(super) fn run(&self, commands: &str) -> CommandOutput {
        let output = self.try_run(commands);
        assert_eq!(output.code, 0, "on {}:\n{commands}\n{output:?}", self.name);
        output
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // This closes the input first.
        self.init.wait().ok();
        if std::thread::panicking() {
            for log in ["service.log", "home/unit-1.log", "home/unit-4.log"] {
                let tail = support::log_tail(&self.directory.join(log));
                println!("--- {}: {log} ---\n{tail}", self.name);
            }
        }
    }
}
