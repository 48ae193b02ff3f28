//! One gateway node: its process, disk, clock and log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context, Result};
use peat_gateway_harness::{Process, gateway_command, log_tail};
use rustix::process::Signal;

use super::disk::Disk;

/// The path of libfaketime on Debian.
pub(crate) const FAKE_CLOCK: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";
/// The setting that allows remote clients to use plain HTTP.
pub(crate) const ALLOW_PLAIN_HTTP: &str = "PEAT_ALLOW_PLAIN_HTTP";

/// A gateway node.
pub struct Node {
    /// The node's name, which is also the name of its network namespace: `n1`.
    pub name: String,
    /// The file system that holds the node's data directory.
    pub disk: Disk,
    /// The node's log file, which is appended to across restarts.
    pub log: PathBuf,
    /// The binary that the node's next start runs.
    pub binary: PathBuf,
    /// The environment of the node's next start.
    pub environment: BTreeMap<String, String>,
    /// Maximum number of open files, applied at the node's next start.
    pub files_max: Option<u64>,
    /// The build under test; [`Node::binary`] may be the previous build.
    tested: PathBuf,
    /// The command prefix that enters the node's network namespace.
    through: Vec<String>,
    /// The file from which libfaketime reads the node's clock; `None` if the clock isn't faked.
    clock: Option<PathBuf>,
    process: Process,
    /// Whether the node should be running, and is therefore restarted when it exits.
    pub wanted: bool,
}

impl Node {
    /// Prepares a node without starting it.
    #[must_use]
    pub fn new(
        name: &str,
        disk: Disk,
        log: PathBuf,
        binary: PathBuf,
        through: Vec<String>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            disk,
            process: Process::new(log.clone()),
            log,
            tested: binary.clone(),
            binary,
            environment: BTreeMap::new(),
            files_max: None,
            through,
            clock: None,
            wanted: true,
        }
    }

    /// Gives the node a clock that can be set.
    ///
    /// # Errors
    /// The library isn't installed, or its file can't be written.
    pub fn fake_clock(&mut self, file: &Path) -> Result<()> {
        if !Path::new(FAKE_CLOCK).exists() {
            anyhow::bail!("libfaketime is not installed (Debian: faketime)");
        }
        self.clock = Some(file.to_path_buf());
        self.set_clock("+0")?;
        let file = file.display().to_string();
        for (name, value) in [
            ("LD_PRELOAD", FAKE_CLOCK),
            ("FAKETIME_TIMESTAMP_FILE", &file),
            ("FAKETIME_NO_CACHE", "1"),
            // Only the wall clock may jump, not the monotonic clock.
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ("FAKETIME_DONT_RESET", "1"),
        ] {
            self.environment.insert(name.to_owned(), value.to_owned());
        }
        Ok(())
    }

    /// Sets the node's clock in libfaketime's syntax: `+1h`, `-3600`, `+0 x2`.
    ///
    /// # Errors
    /// The node's clock isn't faked.
    pub fn set_clock(&self, text: &str) -> Result<()> {
        let file = self.clock.as_ref().context("clocks aren't faked in this run")?;
        // The file is renamed into place, so that the node never reads half a setting.
        let unfinished = file.with_extension("new");
        std::fs::write(&unfinished, text).context("write the clock file")?;
        std::fs::rename(&unfinished, file).context("rename the clock file")
    }

    /// Starts the node's process, unless it is running.
    ///
    /// # Errors
    /// The binary can't be started.
    pub fn start(&mut self) -> Result<()> {
        if self.process.is_started() {
            return Ok(());
        }
        let mut wrapper = self.through.clone();
        if let Some(files) = self.files_max {
            wrapper.extend(["prlimit".to_owned(), format!("--nofile={files}")]);
        }
        let mut command = gateway_command(&wrapper, &self.binary);
        command.arg("serve").envs(&self.environment).env("RUST_BACKTRACE", "1");
        if self.binary != self.tested && !allows_plain_http(&self.binary) {
            command.env_remove(ALLOW_PLAIN_HTTP);
        }
        self.process.start(&mut command).with_context(|| format!("start {}", self.name))?;
        self.wanted = true;
        Ok(())
    }

    /// Returns the PID if the node is running.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.pid()
    }

    /// Sends a signal to the node's process, if there is one.
    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Sends SIGKILL to the node's process, and waits for the exit.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Returns the exit status if the process has exited on its own. Each exit is reported only once.
    pub fn take_exit_status(&mut self) -> Option<ExitStatus> {
        self.process.take_exit_status()
    }

    /// Simulates a power cut on this node only.
    ///
    /// # Errors
    /// The file system can't be shut down or remounted.
    pub fn lose_power(&mut self) -> Result<()> {
        self.signal(Signal::STOP);
        self.disk.cut()?;
        self.kill();
        self.disk.unmount()?;
        self.disk.mount()
    }

    /// Returns the last nonempty line of the node's log, to explain an exit.
    #[must_use]
    pub fn last_log_line(&self) -> String {
        log_tail(&self.log, 1)
    }
}

/// Whether a build has the setting that allows plain HTTP. Older builds always allow plain HTTP,
/// and reject unknown settings.
fn allows_plain_http(build: &Path) -> bool {
    let mut check = Command::new(build);
    check.args(["config", "check"]).env_clear().env(ALLOW_PLAIN_HTTP, "true");
    check.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    check.status().is_ok_and(|status| status.success())
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process must be gone before its disk is unmounted.
        self.kill();
    }
}
