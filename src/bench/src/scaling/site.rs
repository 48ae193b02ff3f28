//! Times commands and requests against a filled cluster.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use anyhow::ensure;
use peat_gateway_cli::tool::gateway_command;

use crate::BenchArguments;
use crate::cluster::Cluster;
use crate::http::{self, Request};
use crate::sides::wait_until_idle;

/// What an operation has cost.
#[derive(Clone, Copy)]
pub(super) struct Cost {
    pub(super) ms: f64,
    /// The CPU time of the three nodes.
    pub(super) cpu_ms: f64,
}

/// A cluster, and the costs that have been measured on it.
pub(super) struct Site<'a> {
    pub(super) arguments: &'a BenchArguments,
    pub(super) costs: Vec<(&'static str, Cost)>,
    /// Why the other selected rows have no cost.
    pub(super) failures: Vec<String>,
    /// The working directory of commands.
    pub(super) directory: PathBuf,
    pub(super) cluster: Cluster,
    /// The node that gets all requests. It is a follower, as two in three are.
    host: String,
}

impl<'a> Site<'a> {
    pub(super) async fn new(
        arguments: &'a BenchArguments,
        mut cluster: Cluster,
        directory: &Path,
    ) -> anyhow::Result<Self> {
        let follower = (cluster.leader().await? + 1) % cluster.hosts.len();
        let host = cluster.hosts[follower].clone();
        Ok(Self {
            arguments,
            costs: Vec::new(),
            failures: Vec::new(),
            directory: directory.to_owned(),
            cluster,
            host,
        })
    }

    /// Records the median cost of `times` runs, which start once the nodes are idle. Does nothing if the row isn't selected.
    /// A failure is recorded too, so that it doesn't discard the other rows.
    pub(super) async fn measure(
        &mut self,
        name: &'static str,
        times: usize,
        operation: impl AsyncFn(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if !self.arguments.wants(name) {
            return Ok(());
        }
        if !self.arguments.quick {
            wait_until_idle(&[&self.cluster.servers]).await;
        }
        let mut costs = Vec::new();
        for _ in 0..times {
            let cpu_before = self.cluster.servers.cpu_seconds();
            let started = Instant::now();
            if let Err(error) = operation(self).await {
                eprintln!("  {name} failed: {error:#}");
                self.failures.push(format!("{name}: {error:#}"));
                return self.cluster.servers.check();
            }
            let ms = started.elapsed().as_secs_f64() * 1e3;
            let cpu_ms = (self.cluster.servers.cpu_seconds() - cpu_before) * 1e3;
            costs.push(Cost { ms, cpu_ms });
        }
        costs.sort_by(|one, other| one.ms.total_cmp(&other.ms));
        let cost = costs[times / 2];
        eprintln!("  {name}: {:.0} ms", cost.ms);
        self.costs.push((name, cost));
        Ok(())
    }

    /// Runs a command of the CLI, whose arguments are separated by spaces, and returns its output.
    pub(super) async fn run(&self, arguments: &str) -> anyhow::Result<String> {
        let mut command = gateway_command(|_| false)?;
        command.args(arguments.split(' ')).current_dir(&self.directory).stdin(Stdio::null());
        // The user's own contexts must not redirect the command.
        command.env("XDG_CONFIG_HOME", &self.directory).env("XDG_STATE_HOME", &self.directory);
        command.env("PEAT_URL", format!("http://{}", self.host));
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`{arguments}` failed: {error}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the body of a successful response.
    pub(super) async fn get(&self, path: &str) -> anyhow::Result<String> {
        let response = http::send(&self.host, Request::get(path)).await?;
        ensure!(response.is_ok(), "GET {path} returned {}", response.text());
        Ok(response.text())
    }
}
