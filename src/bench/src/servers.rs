//! The benchmark's server processes, which are started on free loopback ports and stopped by PID.

use std::ffi::OsStr;
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::bail;
use peat_gateway_harness::{Process, log_tail, ports};
use rustix::process::Signal;

use super::machine;

/// Timeout for servers to respond, and to exit.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval between polls while waiting for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Number of log lines shown for a server that has exited.
const LOG_LINES_SHOWN: usize = 8;

/// Processes that are killed when this value is dropped.
#[derive(Default)]
pub(super) struct Servers {
    servers: Vec<Server>,
}

struct Server {
    command: Command,
    process: Process,
    /// CPU seconds used by earlier runs of the process.
    exited_cpu_seconds: f64,
}

impl Server {
    /// Returns the CPU seconds used by the current run.
    fn running_cpu_seconds(&self) -> f64 {
        self.process.pid().map_or(0.0, machine::cpu_seconds)
    }
}

/// Returns the command for a third-party server. If `setpriv` is installed, the kernel kills the server when
/// this process is killed.
pub(super) fn foreign(binary: &Path) -> Command {
    let setpriv = Path::new("/usr/bin/setpriv");
    if !setpriv.is_file() {
        return Command::new(binary);
    }
    let mut command = Command::new(setpriv);
    command.args([OsStr::new("--pdeathsig"), OsStr::new("KILL"), binary.as_os_str()]);
    command
}

impl Servers {
    /// Adds a server without starting it. Its output is appended to `log`.
    pub(super) fn add(&mut self, command: Command, log: PathBuf) {
        self.servers.push(Server { command, process: Process::new(log), exited_cpu_seconds: 0.0 });
    }

    /// Sets an environment variable for the next start of every server.
    pub(super) fn set_variable(&mut self, name: &str, value: &str) {
        for server in &mut self.servers {
            server.command.env(name, value);
        }
    }

    /// Starts a server unless it is already running.
    ///
    /// # Errors
    /// The program can't be started.
    pub(super) fn start(&mut self, number: usize) -> io::Result<()> {
        let server = &mut self.servers[number];
        server.process.start(&mut server.command)
    }

    /// Starts every server, without waiting for any to be ready.
    ///
    /// # Errors
    /// As [`Servers::start`].
    pub(super) fn start_all(&mut self) -> io::Result<()> {
        (0..self.servers.len()).try_for_each(|number| self.start(number))
    }

    /// Sends a server SIGKILL, and waits for it to exit.
    pub(super) fn kill(&mut self, number: usize) {
        let server = &mut self.servers[number];
        server.exited_cpu_seconds += server.running_cpu_seconds();
        server.process.kill();
    }

    /// Sends a server SIGTERM, without waiting for it to exit.
    pub(super) fn terminate(&mut self, number: usize) {
        self.servers[number].process.signal(Signal::TERM);
    }

    /// Waits for a server to exit after [`Servers::terminate`].
    ///
    /// # Errors
    /// The process is still running at the time limit.
    pub(super) async fn wait_for_exit(&mut self, number: usize) -> anyhow::Result<()> {
        let start = Instant::now();
        let server = &mut self.servers[number];
        while server.process.is_started() {
            // The CPU time can't be read once the exit status has been taken.
            let seconds = server.running_cpu_seconds();
            if server.process.take_exit_status().is_some() {
                server.exited_cpu_seconds += seconds;
            } else if start.elapsed() > START_TIMEOUT {
                let log = server.process.log().display();
                bail!("a server is still running after SIGTERM; see {log}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Shuts a server down gracefully.
    ///
    /// # Errors
    /// As [`Servers::wait_for_exit`].
    pub(super) async fn stop(&mut self, number: usize) -> anyhow::Result<()> {
        self.terminate(number);
        self.wait_for_exit(number).await
    }

    /// Returns a server's PID if it is running.
    pub(super) fn pid(&self, number: usize) -> Option<u32> {
        self.servers[number].process.pid()
    }

    /// Returns the CPU seconds used by all servers, including earlier runs.
    pub(super) fn cpu_seconds(&self) -> f64 {
        self.cpu_seconds_of_each().iter().sum()
    }

    /// Returns the CPU seconds used by each server, including earlier runs.
    pub(super) fn cpu_seconds_of_each(&self) -> Vec<f64> {
        let total = |server: &Server| server.exited_cpu_seconds + server.running_cpu_seconds();
        self.servers.iter().map(total).collect()
    }

    /// Fails if a server has exited unexpectedly.
    ///
    /// # Errors
    /// A server has exited. The error includes its exit status and the end of its log.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        for Server { process, .. } in &mut self.servers {
            if let Some(status) = process.take_exit_status() {
                let tail = log_tail(process.log(), LOG_LINES_SHOWN);
                bail!("a server exited unexpectedly ({status}); last log lines:\n{tail}");
            }
        }
        Ok(())
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // Kill all before waiting for any, so that the survivors don't start an election.
        for server in &self.servers {
            server.process.signal(Signal::KILL);
        }
    }
}

/// Returns `count` free loopback ports.
///
/// # Errors
/// There aren't enough free ports.
pub(super) fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    (0..count).map(|_| ports::try_free()).collect()
}

/// Calls `probe` until it returns `Some`.
///
/// # Errors
/// The wait timed out, or a server has exited.
pub(super) async fn wait_until<T, F, Fut>(
    servers: &mut Servers,
    what: &str,
    mut probe: F,
) -> anyhow::Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Option<T>>,
{
    let start = Instant::now();
    loop {
        servers.check()?;
        if let Some(value) = probe().await {
            return Ok(value);
        }
        if start.elapsed() > START_TIMEOUT {
            bail!("timed out after {START_TIMEOUT:?} waiting for {what}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
