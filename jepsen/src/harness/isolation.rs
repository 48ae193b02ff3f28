//! Runs the harness in its own namespaces, so that the kernel cleans up everything when it exits.
//!
//! ```text
//!   pg-jepsen ci          waits, and removes the control groups
//!     └ unshare           mount, IPC and PID namespaces
//!         └ pg-jepsen ci  PID 1: when it exits, even by panic or SIGKILL, all other processes are killed,
//!                         which releases the mounts, images, network namespaces and devices
//! ```

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::{cgroup, command};

/// The directory under which a run's file systems are mounted; empty outside the namespaces.
pub const MOUNT_ROOT: &str = "/run/pg-jepsen";
/// Exit code after a signal.
pub const INTERRUPTED: i32 = 130;

/// Whether this process is PID 1 inside the harness's namespaces.
#[must_use]
pub fn inside() -> bool {
    std::env::var_os(cgroup::OWNER_VARIABLE).is_some()
}

/// Re-executes this program inside the namespaces. Returns its exit code, or [`INTERRUPTED`].
///
/// # Errors
/// The namespaces can't be created.
pub fn run_inside(arguments: &[&str]) -> Result<i32> {
    if !rustix::process::geteuid().is_root() {
        bail!("namespaces, mounts and faults require root");
    }
    for program in ["unshare", "setpriv", "ip", "mount", "losetup", "mkfs.ext4"] {
        if !command::exists(program) {
            bail!("{program} is not installed (Debian: util-linux, iproute2, mount, e2fsprogs)");
        }
    }
    cgroup::sweep();
    let program = std::env::current_exe().context("find the current executable")?;
    let mut child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--mount", "--ipc", "--pid", "--fork"])
        .args(["--kill-child=KILL", "--mount-proc", "--propagation", "private", "--"])
        .arg(program)
        .args(arguments)
        .env(cgroup::OWNER_VARIABLE, std::process::id().to_string())
        // Only this process receives Ctrl-C: nodes must not start draining during cleanup.
        .process_group(0)
        .stdin(Stdio::null())
        .spawn()
        .context("start unshare")?;
    let pid = i32::try_from(child.id()).ok().and_then(rustix::process::Pid::from_raw);
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP]).context("wait for signals")?;
    let handle = signals.handle();
    let watcher = std::thread::spawn(move || {
        let interrupted = signals.forever().next().is_some();
        if let Some(pid) = pid.filter(|_| interrupted) {
            rustix::process::kill_process(pid, rustix::process::Signal::KILL).ok();
        }
        interrupted
    });
    let status = child.wait().context("wait for the harness")?;
    handle.close();
    let interrupted = watcher.join().unwrap_or(false);
    cgroup::sweep_own();
    Ok(if interrupted { INTERRUPTED } else { status.code().unwrap_or(INTERRUPTED) })
}

/// Mounts an in-memory file system that only this run sees, and creates [`MOUNT_ROOT`] there.
///
/// # Errors
/// The harness's private `/run` can't be mounted.
pub fn mount_private_run() -> Result<()> {
    command::run("mount", &["-t", "tmpfs", "-o", "size=75%", "pg-jepsen", "/run"])?;
    std::fs::create_dir_all(MOUNT_ROOT).context("create the run directory")?;
    std::fs::create_dir_all("/run/netns").context("create the network namespace directory")
}
