//! The harness runs in namespaces of its own, and the kernel ends everything with it.
//!
//! ```text
//!   pg-jepsen ci          waits, and removes the control groups
//!     └ unshare           a mount and a process namespace
//!         └ pg-jepsen ci  process 1: when it ends, by a panic or SIGKILL too, so does every other process,
//!                         and with the last one go mounts, images, network namespaces and devices
//! ```

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::{cgroup, command};

/// Where everything of a run is mounted; empty outside of the namespaces.
pub const ROOM: &str = "/run/pg-jepsen";
/// Exit code after a signal.
pub const INTERRUPTED: i32 = 130;

/// Whether we are process 1 of our own namespaces.
#[must_use]
pub fn inside() -> bool {
    std::env::var_os(cgroup::OWNER_VARIABLE).is_some()
}

/// Runs this program again, inside, with these arguments; returns its exit code, or [`INTERRUPTED`].
///
/// # Errors
/// The namespaces can't be made.
pub fn run_inside(arguments: &[&str]) -> Result<i32> {
    if !rustix::process::geteuid().is_root() {
        bail!("namespaces, mounts and faults need root");
    }
    for program in ["unshare", "setpriv", "ip", "mount", "losetup", "mkfs.ext4"] {
        if !command::exists(program) {
            bail!("there is no {program} (Debian: util-linux, iproute2, mount, e2fsprogs)");
        }
    }
    cgroup::sweep();
    let program = std::env::current_exe().context("find this program")?;
    let mut child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--mount", "--pid", "--fork"])
        .args(["--kill-child=KILL", "--mount-proc", "--propagation", "private", "--"])
        .arg(program)
        .args(arguments)
        .env(cgroup::OWNER_VARIABLE, std::process::id().to_string())
        // Ctrl-C is ours alone: nodes must not drain while we clean up.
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

/// Mounts an in-memory file system that only this run sees, and creates [`ROOM`] there.
///
/// # Errors
/// The harness's private `/run` can't be mounted.
pub fn furnish() -> Result<()> {
    command::run("mount", &["-t", "tmpfs", "-o", "size=75%", "pg-jepsen", "/run"])?;
    std::fs::create_dir_all(ROOM).context("make the room")?;
    std::fs::create_dir_all("/run/netns").context("make the place of network namespaces")
}
