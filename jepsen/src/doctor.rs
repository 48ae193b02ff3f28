//! Determines which faults this machine supports by exercising each mechanism.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::harness::destinations::Product;
use crate::harness::disk::Disk;
use crate::harness::{cgroup, command, isolation, system};
use crate::terminal::print_line;

type Probe = fn() -> Result<()>;

/// Each mechanism, the faults that need it, and its probe.
const PROBES: [(&str, &str, Probe); 14] = [
    ("network namespaces and TAP devices", "everything", network),
    (
        "loop-mounted ext4 with forced shutdown",
        "power-cut, disk-full, wipe, set-back, bit-flip",
        tap_device,
    ),
    ("strace", "sync-fault, power-cut-at-sync", strace),
    ("libfaketime", "clock", clock),
    ("control group cpu", "starve", || group("cpu")),
    ("control group memory", "starve", || group("memory")),
    ("control group blkio", "slow-disk", || group("blkio")),
    ("control group freezer", "pause", || group("freezer")),
    ("ext4 error injection", "read-only", filesystem_errors),
    ("nats-server", "delivery to JetStream", || program("nats-server")),
    ("Kafka and kcat", "destination-rollback", || Product::Kafka.check_installed()),
    ("redis-server and redis-cli", "destination-rollback", || Product::Redis.check_installed()),
    ("Postgres and psql", "destination-rollback", || Product::Postgres.check_installed()),
    ("prlimit", "starve", || program("prlimit")),
];

/// Prints which faults are available. Returns the exit code: 0 if all are, otherwise 2.
///
/// # Errors
/// The namespaces can't be created.
pub fn run() -> Result<u8> {
    Ok(u8::try_from(isolation::run_inside(&["probe"])?).unwrap_or(2))
}

/// Runs the probes inside the harness's namespaces.
///
/// # Errors
/// The run's private file system can't be mounted.
pub fn probe() -> Result<u8> {
    isolation::mount_private_run()?;
    let mut all = true;
    for (name, (result, needed_by)) in try_all() {
        all &= result == "yes";
        print_line(&format!("{name:40}{result}   (for {needed_by})"))?;
    }
    Ok(if all { 0 } else { 2 })
}

/// Runs every probe. For each mechanism, returns `yes` or the error, and the faults that need the
/// mechanism.
#[must_use]
pub fn try_all() -> BTreeMap<&'static str, (String, &'static str)> {
    let result =
        |probe: Probe| probe().map_or_else(|e| format!("NO: {e:#}"), |()| "yes".to_owned());
    PROBES.iter().map(|(name, faults, probe)| (*name, (result(*probe), *faults))).collect()
}

fn program(name: &str) -> Result<()> {
    if command::exists(name) { Ok(()) } else { bail!("{name} is not installed") }
}

fn network() -> Result<()> {
    // If a run is already in progress, creating a second device with this name proves the same thing.
    command::run("ip", &["netns", "add", "probe"])?;
    let made = std::thread::spawn(|| system::tap("probe0")).join();
    command::run("ip", &["netns", "del", "probe"])?;
    made.map_err(|_| anyhow::anyhow!("the probe panicked"))?.context("create a TAP device")?;
    Ok(())
}

fn tap_device() -> Result<()> {
    let mut disk = Disk::create("probe")?;
    std::fs::write(disk.mount.join("unsynced"), b"gone")?;
    disk.cut()?;
    disk.unmount()?;
    disk.mount()?;
    let left = std::fs::read(disk.mount.join("unsynced")).unwrap_or_default();
    disk.unmount()?;
    std::fs::remove_file(&disk.image)?;
    if left.is_empty() { Ok(()) } else { bail!("unsynced data survived the power cut") }
}

fn strace() -> Result<()> {
    program("strace")?;
    let mut child = Command::new("sleep").arg("5").spawn().context("start a process")?;
    let pid = child.id().to_string();
    let traced = Command::new("strace")
        .args([
            "-qq",
            "-o",
            "/dev/null",
            "-e",
            "trace=fsync",
            "-e",
            "inject=fsync:error=EIO",
            "-p",
            &pid,
        ])
        .stderr(Stdio::piped())
        .spawn();
    let mut traced = traced.context("start strace")?;
    let until = Instant::now() + Duration::from_secs(2);
    let attached = loop {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        if status.lines().any(|line| line.starts_with("TracerPid:") && !line.ends_with("\t0")) {
            break true;
        }
        if traced.try_wait()?.is_some() || Instant::now() > until {
            break false;
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    child.kill()?;
    child.wait()?;
    traced.wait()?;
    if attached { Ok(()) } else { bail!("strace can't attach to a running process") }
}

fn clock() -> Result<()> {
    let library = crate::harness::node::FAKE_CLOCK;
    if !Path::new(library).exists() {
        bail!("libfaketime is not installed (Debian: faketime)");
    }
    let output = Command::new("date")
        .arg("+%Y")
        .envs([("LD_PRELOAD", library), ("FAKETIME", "@2050-01-01 00:00:00")])
        .output()?;
    if output.stdout.starts_with(b"2050") { Ok(()) } else { bail!("libfaketime had no effect") }
}

fn group(controller: &str) -> Result<()> {
    if cgroup::has(controller) {
        Ok(())
    } else {
        bail!("the cgroup v1 controller is not available")
    }
}

fn filesystem_errors() -> Result<()> {
    let disks = std::fs::read_dir("/sys/fs/ext4").context("list mounted ext4 file systems")?;
    let can = disks.flatten().any(|disk| disk.path().join("trigger_fs_error").exists());
    if can { Ok(()) } else { bail!("the kernel has no trigger_fs_error") }
}
