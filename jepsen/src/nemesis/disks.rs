//! Disk faults.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;

use super::{Attempt, NotInstalled, World, installed, processes};
use crate::harness::cluster::Cluster;
use crate::harness::network::HostIndex;
use crate::harness::retry::until;
use crate::harness::{cgroup, command, disk};
use crate::history::{Payload, ProcessSeen};
use crate::random::Random;

/// Timeout for a node to rejoin as a new member.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a node to detect that its disk was rolled back or has lost records.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a fault waits for its node to sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a node runs with hanging syncs before it loses power.
const HANG_TIME: Duration = Duration::from_millis(600);
/// Number of entries after which a node has certainly synced its log again.
const PROGRESS_ENTRIES: u64 = 30;
/// The size of a log segment's header.
const SEGMENT_HEADER_BYTES: usize = 4096;

pub(super) fn power_cut(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let (mut hosts, detail) = world.some(random)?;
    hosts.sort_unstable();
    let mut nodes: Vec<_> = hosts.iter().map(|host| world.cluster.node(*host)).collect();
    for host in &hosts {
        world.cluster.expect_exits(*host, duration);
    }
    // All nodes are frozen before any disk is cut, so that the power fails for all at once.
    nodes.iter().for_each(|node| node.signal(Signal::STOP));
    nodes.iter().try_for_each(|node| node.disk.cut())?;
    for node in &mut nodes {
        node.wanted = false;
        node.kill();
    }
    drop(nodes);
    installed(detail, move |world| {
        for host in &hosts {
            let mut node = world.cluster.node(*host);
            node.disk.unmount()?;
            node.disk.mount()?;
        }
        hosts.iter().try_for_each(|host| world.cluster.node(*host).start())
    })
}

/// A tracer that injects faults into a running process's sync calls until it is dropped.
struct Tracer(Child);

impl Tracer {
    fn attach(pid: u32, inject: &str) -> Result<Self, NotInstalled> {
        if !command::exists("strace") {
            return Err(NotInstalled::Skipped("strace is not installed".to_owned()));
        }
        let child = Command::new("strace")
            .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e"])
            .arg(format!("inject=fdatasync,fsync:{inject}"))
            .args(["-p", &pid.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let tracer = Self(child.context("start strace")?);
        // On a busy machine, attaching takes longer than some faults last.
        until(SYNC_TIMEOUT, Duration::from_millis(5), || {
            ensure!(!has_untraced_thread(pid), "strace has not attached to every thread");
            Ok(())
        })?;
        Ok(tracer)
    }
}

/// Whether a process has a live thread without a tracer. The injected fault may already have ended the process.
fn has_untraced_thread(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok())
        .any(|status| status.contains("TracerPid:\t0\n") && !status.contains("State:\tZ"))
}

impl Drop for Tracer {
    fn drop(&mut self) {
        // SIGTERM lets the tracer detach; a killed tracer would take the traced process with it.
        if let Some(pid) = i32::try_from(self.0.id()).ok().and_then(rustix::process::Pid::from_raw)
        {
            rustix::process::kill_process(pid, Signal::TERM).ok();
        }
        self.0.wait().ok();
    }
}

pub(super) fn power_cut_at_sync(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration);
    let number = random.between(1, 60);
    // The process is killed before it sees the result. If the call itself is skipped, nothing is synced.
    let kill = format!("signal=SIGKILL:when={number}");
    let (inject, timeout, moment) = match random.below(4) {
        0 => (format!("retval=0:{kill}"), SYNC_TIMEOUT, format!("right before sync {number}")),
        1 => (kill, SYNC_TIMEOUT, format!("right after sync {number}")),
        // A sync usually ends before a premature acknowledgment has left the node, which would hide that bug.
        _ => {
            let delay = format!("delay_enter={}", (2 * SYNC_TIMEOUT).as_micros());
            (delay, HANG_TIME, "during a sync that hangs".to_owned())
        }
    };
    let mut node = world.cluster.node(host);
    let pid = node.pid().context("the node is not running")?;
    let tracer = Tracer::attach(pid, &inject)?;
    // The power is cut at this time even if the node hasn't reached the chosen sync.
    let until = Instant::now() + timeout;
    while node.take_exit_status().is_none() && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(1));
    }
    node.disk.cut()?;
    node.wanted = false;
    node.kill();
    drop(tracer);
    let detail = format!("{}, {moment}", node.name);
    installed(detail, move |world| {
        let mut node = world.cluster.node(host);
        node.disk.unmount()?;
        node.disk.mount()?;
        node.start()
    })
}

pub(super) fn full(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let (hosts, detail) = world.some(random)?;
    let free_mib = *random.one(&[0, 0, 8, 24]);
    for host in &hosts {
        world.cluster.expect_exits(*host, duration);
        world.cluster.node(*host).disk.fill_up_to(free_mib)?;
    }
    installed(format!("{detail}, {free_mib} MiB left"), move |world| {
        hosts.iter().for_each(|host| world.cluster.node(*host).disk.free());
        Ok(())
    })
}

pub(super) fn sync_fault(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    let (inject, what) = match random.below(4) {
        0 => ("error=EIO:when=1".to_owned(), "one sync fails with EIO".to_owned()),
        1 => ("error=ENOSPC:when=1".to_owned(), "one sync fails with ENOSPC".to_owned()),
        _ => {
            let ms = random.between(20, 500);
            (format!("delay_enter={}", ms * 1_000), format!("every sync is delayed by {ms} ms"))
        }
    };
    world.cluster.expect_exits(host, duration);
    let pid = world.cluster.node(host).pid().context("the node is not running")?;
    let tracer = Tracer::attach(pid, &inject)?;
    installed(format!("{}: {what}", world.names(&[host])), move |_| {
        drop(tracer);
        Ok(())
    })
}

pub(super) fn slow(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    if !cgroup::has("blkio") {
        return Err(NotInstalled::Skipped("no cgroup v1 controller for blkio".to_owned()));
    }
    let host = world.one(random)?;
    let writes = random.between(20, 200);
    let group = world.cluster.group(host);
    let (pid, device) = {
        let node = world.cluster.node(host);
        (node.pid().context("the node is not running")?, node.disk.device_number()?)
    };
    world.cluster.expect_exits(host, duration);
    let file = "blkio.throttle.write_iops_device";
    group.limit(pid, "blkio", file, &format!("{device} {writes}"))?;
    let detail = format!("{}: {writes} writes per second", world.names(&[host]));
    installed(detail, move |_| group.set("blkio", file, &format!("{device} 0")))
}

pub(super) fn read_only(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration);
    let node = world.cluster.node(host);
    node.disk.fail().map_err(|error| NotInstalled::Skipped(format!("{error:#}")))?;
    let detail = node.name.clone();
    drop(node);
    installed(detail, move |world| {
        let mut node = world.cluster.node(host);
        node.kill();
        node.disk.unmount()?;
        node.disk.repair()?;
        node.disk.mount()?;
        node.start()
    })
}

pub(super) fn bit_flip(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration + DETECTION_TIMEOUT + REPLACE_TIMEOUT);
    let skipped = |error| NotInstalled::Skipped(format!("{error:#}"));
    let flipped = if random.percent(50) {
        let mut node = world.cluster.node(host);
        node.kill();
        let flipped = node.disk.flip_bits("sst", random);
        node.start()?;
        flipped.map_err(skipped)?
    } else {
        let (segment, offset) = synced_log_byte(world, host).map_err(skipped)?;
        corrupt_log(world, host, &segment, offset)?;
        format!("a synced record at byte {offset} of the log")
    };
    let detail = format!("{}: {flipped}", world.names(&[host]));
    installed(detail, move |world| replace(world, host))
}

/// Finds a byte of a log record that the node has synced. Most of a segment is preallocated or stale, so the byte
/// is one that changed while the node applied entries. Further entries follow it in the same file.
fn synced_log_byte(world: &World, host: HostIndex) -> Result<(PathBuf, u64)> {
    let applied = || world.cluster.applied(host);
    let read_after_progress = || {
        let wanted = applied()? + PROGRESS_ENTRIES;
        until(SYNC_TIMEOUT, Duration::from_millis(20), || {
            ensure!(applied()? >= wanted, "the node applies no entries");
            Ok(())
        })?;
        world.cluster.node(host).disk.read_all("segment")
    };
    let first = read_after_progress()?;
    let second = read_after_progress()?;
    let third = read_after_progress()?;
    let change = |before: &Vec<u8>, after: &Vec<u8>| {
        let common = before.iter().zip(after).take_while(|(old, new)| old == new).count();
        // A change in the header means that the file was reused.
        (SEGMENT_HEADER_BYTES..after.len()).contains(&common).then_some(common as u64)
    };
    let found = second.iter().find_map(|(path, bytes)| {
        let offset = change(first.get(path)?, bytes)?;
        let later = change(bytes, third.get(path)?)?;
        (offset < later).then(|| (path.clone(), offset))
    });
    found.context("no log segment kept growing")
}

/// Flips a bit in a synced log record. The node must then refuse to start, since it may have acknowledged the record.
fn corrupt_log(world: &World, host: HostIndex, segment: &Path, offset: u64) -> Result<()> {
    let mut node = world.cluster.node(host);
    node.kill();
    disk::flip_bit(segment, offset, 0)?;
    node.start()?;
    let exit = until(DETECTION_TIMEOUT, Duration::from_millis(50), || {
        node.take_exit_status().context("still running")
    });
    if !exit.is_ok_and(|status| !status.success()) {
        let seen = ProcessSeen {
            node: node.name.clone(),
            event: "started".to_owned(),
            detail: "although its log has lost synced records".to_owned(),
            excused: false,
        };
        world.recorder.record_observation("supervisor", Payload::Process(seen));
    }
    Ok(())
}

pub(super) fn wipe(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration + REPLACE_TIMEOUT);
    let mut node = world.cluster.node(host);
    node.wanted = false;
    node.kill();
    node.disk.wipe()?;
    let detail = node.name.clone();
    drop(node);
    installed(detail, move |world| replace(world, host))
}

pub(super) fn roll_back(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration + DETECTION_TIMEOUT + REPLACE_TIMEOUT);
    let mut node = world.cluster.node(host);
    node.kill();
    node.disk.keep_copy()?;
    node.start()?;
    let detail = node.name.clone();
    drop(node);
    processes::ready(world, host)?;
    installed(detail, move |world| {
        {
            let mut node = world.cluster.node(host);
            node.kill();
            node.disk.roll_back()?;
            node.start()?;
        }
        until(DETECTION_TIMEOUT, Duration::from_millis(50), || {
            match Cluster::client(host).get("/orgs") {
                Ok(response) if response.summary().contains("out_of_service") => Ok(()),
                Ok(response) => bail!("{}", response.summary()),
                Err(silence) => bail!("{silence}"),
            }
        })
        .context("wait for the node to detect that its disk was rolled back")?;
        replace(world, host)
    })
}

fn replace(world: &World, host: HostIndex) -> Result<()> {
    world.cluster.expect_exits(host, REPLACE_TIMEOUT);
    world.cluster.replace(host, REPLACE_TIMEOUT)
}
