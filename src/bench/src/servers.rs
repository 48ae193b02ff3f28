//! The benchmark's server processes, which are started on free loopback ports and stopped by PID.

use std::ffi::OsStr;
use std::future::Future;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::machine;

/// Timeout for servers to respond, and to exit.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval between polls while waiting for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Processes that are killed when this value is dropped.
#[derive(Default)]
pub(super) struct Servers {
    processes: Vec<Process>,
}

struct Process {
    command: Command,
    child: Option<Child>,
    log: PathBuf,
    /// CPU seconds used by earlier runs of the process.
    exited_cpu_seconds: f64,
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
    ///
    /// # Errors
    /// The log can't be written.
    pub(super) fn add(&mut self, mut command: Command, log: PathBuf) -> anyhow::Result<()> {
        let file = std::fs::File::options().create(true).append(true).open(&log);
        let file = file.with_context(|| format!("could not open the log {}", log.display()))?;
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        self.processes.push(Process { command, child: None, log, exited_cpu_seconds: 0.0 });
        Ok(())
    }

    /// Sets an environment variable for the next start of every server.
    pub(super) fn set_variable(&mut self, name: &str, value: &str) {
        for process in &mut self.processes {
            process.command.env(name, value);
        }
    }

    /// Starts a server unless it is already running.
    ///
    /// # Errors
    /// The program can't be started.
    pub(super) fn start(&mut self, number: usize) -> anyhow::Result<()> {
        let process = &mut self.processes[number];
        if process.child.is_none() {
            let child = process.command.spawn();
            let program = process.command.get_program().to_owned();
            process.child = Some(child.with_context(|| format!("could not start {program:?}"))?);
        }
        Ok(())
    }

    /// Starts every server, without waiting for any to be ready.
    ///
    /// # Errors
    /// As [`Servers::start`].
    pub(super) fn start_all(&mut self) -> anyhow::Result<()> {
        (0..self.processes.len()).try_for_each(|number| self.start(number))
    }

    /// Sends a server SIGKILL, and waits for it to exit.
    ///
    /// # Errors
    /// The process could not be killed.
    pub(super) fn kill(&mut self, number: usize) -> anyhow::Result<()> {
        let process = &mut self.processes[number];
        if let Some(mut child) = process.child.take() {
            process.exited_cpu_seconds += machine::cpu_seconds(child.id());
            child.kill().context("could not kill a server")?;
            child.wait().context("could not wait for a server to exit")?;
        }
        Ok(())
    }

    /// Sends a server SIGTERM, without waiting for it to exit.
    ///
    /// # Errors
    /// The process could not be signaled.
    pub(super) fn terminate(&mut self, number: usize) -> anyhow::Result<()> {
        if let Some(pid) = self.pid(number).and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            kill_process(pid, Signal::TERM).context("could not signal a server")?;
        }
        Ok(())
    }

    /// Waits for a server to exit after [`Servers::terminate`].
    ///
    /// # Errors
    /// The process is still running at the time limit.
    pub(super) async fn wait_for_exit(&mut self, number: usize) -> anyhow::Result<()> {
        let start = Instant::now();
        let process = &mut self.processes[number];
        while let Some(child) = &mut process.child {
            let seconds = machine::cpu_seconds(child.id());
            if child.try_wait()?.is_some() {
                process.child = None;
                process.exited_cpu_seconds += seconds;
            } else if start.elapsed() > START_TIMEOUT {
                bail!("a server is still running after SIGTERM; see {}", process.log.display());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Shuts a server down gracefully.
    ///
    /// # Errors
    /// As [`Servers::terminate`] and [`Servers::wait_for_exit`].
    pub(super) async fn stop(&mut self, number: usize) -> anyhow::Result<()> {
        self.terminate(number)?;
        self.wait_for_exit(number).await
    }

    /// Returns a server's PID if it is running.
    pub(super) fn pid(&self, number: usize) -> Option<u32> {
        self.processes[number].child.as_ref().map(Child::id)
    }

    /// Returns the CPU seconds used by all servers, including earlier runs.
    pub(super) fn cpu_seconds(&self) -> f64 {
        self.cpu_seconds_of_each().iter().sum()
    }

    /// Returns the CPU seconds used by each server, including earlier runs.
    pub(super) fn cpu_seconds_of_each(&self) -> Vec<f64> {
        let running = |process: &Process| {
            process.child.as_ref().map_or(0.0, |child| machine::cpu_seconds(child.id()))
        };
        self.processes.iter().map(|process| process.exited_cpu_seconds + running(process)).collect()
    }

    /// Fails if a server has exited unexpectedly.
    ///
    /// # Errors
    /// A server has exited. The error includes its exit status and the end of its log.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        for process in &mut self.processes {
            let exited = process.child.as_mut().map(Child::try_wait).transpose()?.flatten();
            if let Some(status) = exited {
                process.child = None;
                let log = std::fs::read_to_string(&process.log).unwrap_or_default();
                let lines: Vec<_> = log.lines().rev().take(8).collect();
                let tail: Vec<_> = lines.into_iter().rev().collect();
                bail!(
                    "a server exited unexpectedly ({status}); last log lines:\n{}",
                    tail.join("\n")
                );
            }
        }
        Ok(())
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // Kill all before waiting for any, so that the survivors don't start an election.
        let processes = self.processes.iter_mut();
        let mut children: Vec<_> = processes.filter_map(|process| process.child.as_mut()).collect();
        children.iter_mut().for_each(|child| drop(child.kill()));
        children.iter_mut().for_each(|child| drop(child.wait()));
    }
}

/// The start and size of the servers' port range. It is below the ephemeral port range, so that no outgoing
/// connection takes a port before its server listens on it.
const PORT_MIN: u16 = 30_000;
const PORTS: u16 = 2_700;

/// Returns `count` free loopback ports.
///
/// # Errors
/// There aren't enough free ports.
pub(super) fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    static ALLOCATED: AtomicU16 = AtomicU16::new(0);
    let first = std::process::id() as u16 % PORTS;
    let ports: Vec<_> = (0..PORTS)
        .map(|_| PORT_MIN + (first + ALLOCATED.fetch_add(1, Ordering::Relaxed) % PORTS) % PORTS)
        .filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .take(count)
        .collect();
    ensure!(
        ports.len() == count,
        "fewer than {count} free ports from {PORT_MIN} to {}",
        PORT_MIN + PORTS
    );
    Ok(ports)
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
