//! Starts, monitors and stops a child process.
//!
//! Each child runs in its own process group, so that Ctrl-C in the terminal reaches only `dev`, which then
//! stops the children in order. If `dev` itself is killed, the kernel kills the children
//! ([`gateway_command`]).

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use peat_gateway_cli::tool::gateway_command;
use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

use super::DevError;
use super::directory::write_private;

/// Grace period between SIGTERM and SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of log lines shown for a child that has exited.
const LOG_LINES_SHOWN: usize = 12;
/// Number of bytes read from the end of a log to find its last lines.
const LOG_TAIL_BYTES: u64 = 16 * 1024;

/// A child process and the information needed to restart it.
#[derive(Debug)]
pub(super) struct Process {
    name: String,
    arguments: Vec<OsString>,
    environment: Vec<(&'static str, OsString)>,
    directory: PathBuf,
    state: State,
    /// Whether [`Process::kill`] has signaled the child.
    killed: bool,
}

#[derive(Debug)]
enum State {
    /// Not started yet, or exited and already reported.
    Down,
    Running(Child),
}

impl Process {
    /// Defines a process that runs the gateway binary. Its `pid` and `log` files are written to `directory`.
    pub(super) fn new(
        name: String,
        arguments: Vec<OsString>,
        environment: Vec<(&'static str, OsString)>,
        directory: PathBuf,
    ) -> Self {
        Self { name, arguments, environment, directory, state: State::Down, killed: false }
    }

    /// Returns the child's name, for use in messages.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the process ID if the child is running.
    pub(super) fn pid(&self) -> Option<u32> {
        match &self.state {
            State::Running(child) => child.id(),
            State::Down => None,
        }
    }

    /// Returns the file with the child's output.
    pub(super) fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Starts the child. Must be called on the main thread, because the kernel treats the exit of the
    /// spawning *thread* as the exit of the parent.
    ///
    /// # Errors
    /// The executable or its log can't be opened.
    pub(super) fn start(&mut self) -> Result<(), DevError> {
        let child =
            self.spawn().map_err(|source| DevError::Spawn { name: self.name.clone(), source })?;
        let pid = child.id().map(|id| format!("{id}\n")).unwrap_or_default();
        self.state = State::Running(child);
        self.killed = false;
        write_private(&self.directory.join("pid"), pid.as_bytes())
    }

    fn spawn(&self) -> io::Result<Child> {
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        let inherits = |name: &str| name.starts_with("PEAT_LOG") || name == "PEAT_UI_DIR";
        let mut command = Command::from(gateway_command(inherits)?);
        command
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .kill_on_drop(true);
        for (name, value) in &self.environment {
            command.env(name, value);
        }
        command.spawn()
    }

    /// Returns a description of how the child exited, if it has exited since the last call.
    pub(super) fn died(&mut self) -> Option<String> {
        let State::Running(child) = &mut self.state else { return None };
        let status = match child.try_wait() {
            Ok(None) => return None,
            Ok(Some(status)) => describe(status),
            Err(error) => format!("could not be monitored: {error}"),
        };
        self.state = State::Down;
        // The PID may soon be reused by another process.
        drop(std::fs::remove_file(self.directory.join("pid")));
        Some(status)
    }

    /// Returns the last lines of the child's log.
    pub(super) fn log_tail(&self) -> String {
        tail_of(&self.log()).unwrap_or_default()
    }

    /// Kills the child with SIGKILL. [`Process::died`] reports the exit.
    ///
    /// Returns whether the child was running.
    pub(super) fn kill(&mut self) -> bool {
        self.killed = self.signal(Signal::KILL);
        self.killed
    }

    /// Whether the child was killed by [`Process::kill`], in which case its exit needs no explanation.
    pub(super) fn was_killed(&self) -> bool {
        self.killed
    }

    /// Sends the child SIGTERM.
    pub(super) fn terminate(&mut self) -> bool {
        self.signal(Signal::TERM)
    }

    fn signal(&mut self, signal: Signal) -> bool {
        let pid = self.pid().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        pid.is_some_and(|pid| rustix::process::kill_process(pid, signal).is_ok())
    }

    /// Waits for the child to exit after [`Process::terminate`], and kills it after [`STOP_TIMEOUT`].
    ///
    /// Returns a description of the exit, unless it was clean.
    pub(super) async fn wait(&mut self) -> Option<String> {
        let State::Running(child) = &mut self.state else { return None };
        let ended = tokio::time::timeout(STOP_TIMEOUT, child.wait()).await;
        let wrong = match ended {
            Ok(Ok(status)) if status.success() => None,
            Ok(Ok(status)) => Some(describe(status)),
            Ok(Err(error)) => Some(format!("could not be waited for: {error}")),
            Err(_) => {
                let killed = child.kill().await;
                let reason = killed.err().map(|error| format!(" ({error})")).unwrap_or_default();
                Some(format!(
                    "did not exit within {} s and was killed{reason}",
                    STOP_TIMEOUT.as_secs()
                ))
            }
        };
        self.state = State::Down;
        drop(std::fs::remove_file(self.directory.join("pid")));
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

/// Returns the last lines of a file, reading only its last few kilobytes.
pub(super) fn tail_of(path: &Path) -> io::Result<String> {
    use std::io::{Read, Seek, SeekFrom};
    let mut file = std::fs::File::open(path)?;
    let bytes = file.metadata()?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(LOG_TAIL_BYTES)))?;
    let mut content = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut content)?;
    let text = String::from_utf8_lossy(&content);
    let lines: Vec<&str> = text.lines().collect();
    let first = lines.len().saturating_sub(LOG_LINES_SHOWN);
    Ok(lines[first..].join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_tail_returns_the_last_lines() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("log");
        let lines: Vec<String> = (0..5000).map(|i| format!("line {i}")).collect();
        std::fs::write(&path, lines.join("\n")).unwrap();
        let tail = tail_of(&path).unwrap();
        assert_eq!(tail.lines().count(), LOG_LINES_SHOWN);
        assert!(tail.ends_with("line 4999"));
    }

    #[test]
    fn exit_status_is_described() {
        assert_eq!(describe(ExitStatus::from_raw(9)), "was killed (SIGKILL)");
        assert_eq!(describe(ExitStatus::from_raw(78 << 8)), "exited with status 78");
    }
}
