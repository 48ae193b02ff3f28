//! Starts, monitors and stops a child process.
//!
//! Each child runs in its own process group, so that Ctrl-C in the terminal reaches only `dev`, which then
//! stops the children in order. If `dev` itself is killed, the kernel kills the children
//! ([`gateway_command`]).

use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use peat_gateway_cli::tool::gateway_command;
use peat_gateway_harness::{Environment, Process, log_tail};
use rustix::process::Signal;

use super::DevError;
use super::directory::write_private;

/// Grace period between SIGTERM and SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of log lines shown for a child that has exited.
const LOG_LINES_SHOWN: usize = 12;

/// A child process and the information needed to restart it.
#[derive(Debug)]
pub(super) struct Child {
    name: String,
    arguments: Vec<OsString>,
    environment: Environment,
    pid_file: PathBuf,
    process: Process,
    /// Whether [`Child::kill`] has signaled the child.
    killed: bool,
}

impl Child {
    /// Defines a process that runs the gateway binary. Its `pid` and `log` files are written to `directory`.
    pub(super) fn new(
        name: String,
        arguments: Vec<OsString>,
        environment: Environment,
        directory: &Path,
    ) -> Self {
        let pid_file = directory.join("pid");
        let process = Process::new(directory.join("log"));
        Self { name, arguments, environment, pid_file, process, killed: false }
    }

    /// Returns the child's name, for use in messages.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the process ID if the child is running.
    pub(super) fn pid(&self) -> Option<u32> {
        self.process.pid()
    }

    /// Returns the file with the child's output.
    pub(super) fn log(&self) -> &Path {
        self.process.log()
    }

    /// Starts the child. Must be called on the main thread, because the kernel treats the exit of the
    /// spawning *thread* as the exit of the parent.
    ///
    /// # Errors
    /// The executable or its log can't be opened.
    pub(super) fn start(&mut self) -> Result<(), DevError> {
        self.spawn().map_err(|source| DevError::Spawn { name: self.name.clone(), source })?;
        self.killed = false;
        let pid = self.pid().map(|id| format!("{id}\n")).unwrap_or_default();
        write_private(&self.pid_file, pid.as_bytes())
    }

    fn spawn(&mut self) -> io::Result<()> {
        let inherits = |name: &str| name.starts_with("PEAT_LOG") || name == "PEAT_UI_DIR";
        let mut command = gateway_command(inherits)?;
        self.process.start(command.args(&self.arguments).envs(&self.environment).process_group(0))
    }

    /// Returns a description of how the child exited, if it has exited since the last call.
    pub(super) fn died(&mut self) -> Option<String> {
        let status = self.process.take_exit_status()?;
        // The PID may soon be reused by another process.
        drop(std::fs::remove_file(&self.pid_file));
        Some(describe(status))
    }

    /// Returns the last lines of the child's log.
    pub(super) fn log_tail(&self) -> String {
        log_tail(self.log(), LOG_LINES_SHOWN)
    }

    /// Kills the child with SIGKILL. [`Child::died`] reports the exit.
    ///
    /// Returns whether the child was running.
    pub(super) fn kill(&mut self) -> bool {
        self.killed = self.process.signal(Signal::KILL);
        self.killed
    }

    /// Whether the child was killed by [`Child::kill`], in which case its exit needs no explanation.
    pub(super) fn was_killed(&self) -> bool {
        self.killed
    }

    /// Sends the child SIGTERM.
    pub(super) fn terminate(&self) {
        self.process.signal(Signal::TERM);
    }

    /// Waits for the child to exit after [`Child::terminate`], and kills it after [`STOP_TIMEOUT`].
    ///
    /// Returns a description of the exit, unless it was clean.
    pub(super) async fn wait(&mut self) -> Option<String> {
        let wrong = match self.process.wait(STOP_TIMEOUT).await {
            Some(status) => (!status.success()).then(|| describe(status)),
            None => self.process.stop(Signal::KILL).map(|_| {
                format!("did not exit within {} s and was killed", STOP_TIMEOUT.as_secs())
            }),
        };
        drop(std::fs::remove_file(&self.pid_file));
        wrong
    }
}

fn describe(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(9), _) => "was killed (SIGKILL)".to_owned(),
        (Some(signal), _) => format!("was terminated by signal {signal}"),
        (None, Some(code)) => format!("exited with status {code}"),
        (None, None) => "exited".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_status_is_described() {
        assert_eq!(describe(ExitStatus::from_raw(9)), "was killed (SIGKILL)");
        assert_eq!(describe(ExitStatus::from_raw(78 << 8)), "exited with status 78");
    }
}
