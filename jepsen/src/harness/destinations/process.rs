//! A destination's server process, its directory, and the clients that run next to it.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use rustix::process::Signal;

use crate::harness::network::{self, Network};
use crate::harness::{command, isolation};

/// Timeout for a client, in seconds. Some retry indefinitely.
const CLIENT_TIMEOUT_S: &str = "60";

/// Runs programs in the sinks' network namespace and in the server's directory. Kills the server when dropped.
pub(super) struct Process {
    /// The address on which the server listens.
    pub(super) address: IpAddr,
    /// The working directory of the server and its clients. The server's files are in `data`.
    pub(super) directory: PathBuf,
    /// The command prefix that enters the namespace and the directory.
    through: Vec<String>,
    server: peat_gateway_harness::Process,
}

impl Process {
    pub(super) fn prepare(name: &str, network: &Network, logs: &Path) -> Result<Self> {
        let directory = Path::new(isolation::MOUNT_ROOT).join(name);
        std::fs::create_dir_all(&directory).context("create the server's directory")?;
        let mut through = network.enter(network.sinks());
        through.extend(["env".to_owned(), format!("--chdir={}", directory.display())]);
        let address = network::address(network.sinks());
        let log = logs.join(format!("{name}.log"));
        Ok(Self { address, directory, through, server: peat_gateway_harness::Process::new(log) })
    }

    /// Runs a program to completion, and returns its stdout.
    pub(super) fn run(&self, program: &[&str]) -> Result<String> {
        let mut all: Vec<&str> = vec![CLIENT_TIMEOUT_S];
        all.extend(self.through.iter().map(String::as_str));
        all.extend(program);
        command::run("timeout", &all)
    }

    pub(super) fn spawn(&mut self, program: &[&str]) -> Result<()> {
        let mut command = Command::new(&self.through[0]);
        self.server
            .start(command.args(&self.through[1..]).args(program))
            .context("start the server")
    }

    pub(super) fn is_started(&self) -> bool {
        self.server.is_started()
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.server.signal(signal);
    }

    /// Sends a signal that ends the server, and waits for the exit.
    pub(super) fn stop(&mut self, signal: Signal) {
        self.server.stop(signal);
    }

    /// Replaces one subdirectory with a copy of another.
    pub(super) fn copy(&self, from: &str, to: &str) -> Result<()> {
        self.run(&["rm", "-rf", to])?;
        self.run(&["cp", "--archive", "--sparse=always", from, to]).map(drop)
    }
}
