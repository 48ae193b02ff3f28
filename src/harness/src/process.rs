//! A child process that can be restarted, and its log.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// Interval between checks for a process's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of bytes read from the end of a log. Lines before that are not part of its tail.
const LOG_TAIL_BYTES_MAX: u64 = 64 * 1024;

/// A node or another server, which is killed when this value is dropped.
///
/// A process counts as started until its exit status has been taken, even if it has crashed.
#[derive(Debug)]
pub struct Process {
    log: PathBuf,
    child: Option<Child>,
    /// Whether the child has been reaped, after which another process may get its ID.
    is_reaped: bool,
}

impl Process {
    /// Returns a process that isn't started. Its output is appended to `log` across restarts.
    pub fn new(log: PathBuf) -> Self {
        Self { log, child: None, is_reaped: false }
    }

    /// Runs a command, unless the process is already started.
    ///
    /// # Errors
    /// The log can't be opened, or the program can't be run. The message names the file.
    pub fn start(&mut self, command: &mut Command) -> io::Result<()> {
        if self.is_started() {
            return Ok(());
        }
        let failed = |action: &str, path: &Path, error: io::Error| {
            io::Error::new(error.kind(), format!("could not {action} {}: {error}", path.display()))
        };
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.map_err(|error| failed("open the log", &self.log, error))?;
        let child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn();
        let child = child.map_err(|error| failed("run", command.get_program().as_ref(), error))?;
        self.child = Some(child);
        self.is_reaped = false;
        Ok(())
    }

    /// Returns whether the process was started, and its exit status hasn't been taken.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the process ID if the process is started.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a signal without waiting for its effect. Returns whether there was a process to receive it.
    pub fn signal(&self, signal: Signal) -> bool {
        let pid = self.child.as_ref().filter(|_| !self.is_reaped).map(Pid::from_child);
        pid.is_some_and(|pid| kill_process(pid, signal).is_ok())
    }

    /// Sends a signal, and blocks until the process has exited. Returns `None` if it wasn't started.
    pub fn stop(&mut self, signal: Signal) -> Option<ExitStatus> {
        self.signal(signal);
        self.child.take()?.wait().ok()
    }

    /// Sends SIGKILL, and blocks until the process has exited.
    pub fn kill(&mut self) {
        self.stop(Signal::KILL);
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()?;
        self.is_reaped = status.is_some();
        status
    }

    /// Like [`Process::exit_status`], but returns each exit only once. The process can then be started again.
    pub fn take_exit_status(&mut self) -> Option<ExitStatus> {
        self.exit_status().inspect(|_| self.child = None)
    }

    /// Waits for the exit status. Returns `None` if the process isn't started, or still runs after `timeout`.
    pub async fn wait(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + timeout;
        loop {
            let status = self.take_exit_status();
            if !self.is_started() || Instant::now() >= deadline {
                return status;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the file with the process's output.
    pub fn log(&self) -> &Path {
        &self.log
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the last lines of a log, or nothing if it can't be read.
pub fn log_tail(log: &Path, lines: usize) -> String {
    let read = || {
        let mut file = File::open(log)?;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES_MAX)))?;
        file.take(LOG_TAIL_BYTES_MAX).read_to_end(&mut bytes)?;
        io::Result::Ok(bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.trim_end().lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use rustix::process::test_kill_process;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn each_exit_is_reported_once_and_the_log_survives_a_restart() {
        let root = tempfile::tempdir().unwrap();
        let mut process = Process::new(root.path().join("log"));
        for script in ["echo first; exit 3", "echo second >&2; exit 3"] {
            process.start(Command::new("sh").args(["-c", script])).unwrap();
            assert_eq!(process.wait(TIMEOUT).await.unwrap().code(), Some(3));
            assert_eq!(process.take_exit_status(), None);
            assert!(!process.signal(Signal::KILL));
        }
        assert_eq!(log_tail(process.log(), 5), "first\nsecond");
    }

    #[tokio::test]
    async fn process_outlives_a_timeout_but_not_its_owner() {
        let root = tempfile::tempdir().unwrap();
        let mut process = Process::new(root.path().join("log"));
        process.start(Command::new("sleep").arg("600")).unwrap();
        assert_eq!(process.wait(Duration::ZERO).await, None);
        assert_eq!(process.stop(Signal::TERM).unwrap().signal(), Some(Signal::TERM.as_raw()));

        process.start(Command::new("sleep").arg("600")).unwrap();
        let pid = Pid::from_raw(process.pid().unwrap().cast_signed()).unwrap();
        drop(process);
        assert!(test_kill_process(pid).is_err());
    }

    #[test]
    fn error_names_the_missing_program() {
        let root = tempfile::tempdir().unwrap();
        let mut process = Process::new(root.path().join("log"));
        let error = process.start(&mut Command::new(root.path().join("absent"))).unwrap_err();
        assert!(error.to_string().contains("absent"), "{error}");
    }

    #[test]
    fn tail_of_a_large_log_has_its_last_lines() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("log");
        let text: String = (0..50_000).map(|number| format!("line {number}\n")).collect();
        std::fs::write(&path, text).unwrap();
        assert_eq!(log_tail(&path, 2), "line 49998\nline 49999");
    }
}
