//! Process faults: kill, pause, restart and resource starvation.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::Signal;

use super::{Attempt, NotInstalled, World, installed};
use crate::harness::cgroup;
use crate::harness::cluster::Cluster;
use crate::harness::network::HostIndex;
use crate::harness::retry::until;
use crate::random::Random;

/// Timeout for a restarted node to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for a node to drain.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn kill(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let (hosts, detail) = world.some(random)?;
    for host in &hosts {
        world.cluster.expect_exits(*host, duration);
        let mut node = world.cluster.node(*host);
        node.wanted = false;
        node.kill();
    }
    installed(detail, move |world| {
        hosts.iter().try_for_each(|host| world.cluster.node(*host).start())
    })
}

pub(super) fn pause(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    world.cluster.expect_exits(host, duration);
    let name = world.names(&[host]);
    if !cgroup::has("freezer") {
        world.cluster.node(host).signal(Signal::STOP);
        return installed(name, move |world| {
            world.cluster.node(host).signal(Signal::CONT);
            Ok(())
        });
    }
    let group = world.cluster.group(host);
    let pid = world.cluster.node(host).pid().context("the node is not running")?;
    group.freeze(pid)?;
    installed(name, move |_| group.thaw())
}

pub(super) fn rolling_restart(world: &World, duration: Duration) -> Attempt {
    let hosts: Vec<_> =
        (0..world.cluster.node_count()).filter(|host| world.cluster.node(*host).wanted).collect();
    let through = world.previous.as_ref().map_or("", |_| ", each by way of the previous build");
    let detail = format!("{}{through}", world.names(&hosts));
    installed(detail, move |world| {
        for host in hosts {
            world.cluster.expect_exits(host, duration + STOP_TIMEOUT);
            let own = world.cluster.node(host).binary.clone();
            let builds = world.previous.iter().chain([&own]);
            for build in builds {
                restart(world, host, build)?;
            }
        }
        Ok(())
    })
}

/// Restarts a node gracefully, as an operator would, and waits until it is ready again.
fn restart(world: &World, host: HostIndex, build: &Path) -> anyhow::Result<()> {
    let until = Instant::now() + STOP_TIMEOUT;
    {
        let mut node = world.cluster.node(host);
        node.signal(Signal::TERM);
        while node.pid().is_some() && node.take_exit_status().is_none() {
            if Instant::now() > until {
                bail!("{} didn't drain in {STOP_TIMEOUT:?}", node.name);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        node.binary = build.to_path_buf();
        node.start()?;
    }
    ready(world, host)
}

/// Waits until a node reports that it is ready.
pub(super) fn ready(world: &World, host: HostIndex) -> anyhow::Result<()> {
    let ready = until(READY_TIMEOUT, Duration::from_millis(50), || {
        match Cluster::client(host).get("/readyz") {
            Ok(response) if response.status == 200 => Ok(()),
            Ok(response) => bail!("{}", response.summary()),
            Err(silence) => bail!("{silence}"),
        }
    });
    ready.with_context(|| format!("wait until {} is ready", world.names(&[host])))
}

pub(super) fn starve(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    let name = world.names(&[host]);
    let what = *random.one(&["cpu", "memory", "files"]);
    if what != "files" && !cgroup::has(what) {
        return Err(NotInstalled::Skipped(format!("no cgroup v1 controller for {what}")));
    }
    world.cluster.expect_exits(host, duration);
    if what == "files" {
        // Too few file descriptors to open the database. The node must log the error and exit, and must
        // start once the limit is lifted.
        let files = random.between(16, 80);
        restart_with_files(world, host, Some(files))?;
        return installed(format!("{name}: {files} files"), move |world| {
            restart_with_files(world, host, None)
        });
    }
    let group = world.cluster.group(host);
    let pid = world.cluster.node(host).pid().context("the node is not running")?;
    if what == "cpu" {
        let percent = random.between(5, 20);
        let quota = (percent * 1_000).to_string();
        group.limit(pid, "cpu", "cpu.cfs_quota_us", &quota)?;
        return installed(format!("{name}: {percent} % of a CPU"), move |_| {
            group.set("cpu", "cpu.cfs_quota_us", "-1")
        });
    }
    // Less memory than the node uses: the kernel kills the node unless enough can be reclaimed.
    let mib = random.between(20, 60);
    group.limit(pid, "memory", "memory.limit_in_bytes", &(mib << 20).to_string())?;
    installed(format!("{name}: {mib} MiB"), move |_| {
        group.set("memory", "memory.limit_in_bytes", "-1")
    })
}

fn restart_with_files(world: &World, host: HostIndex, files: Option<u64>) -> anyhow::Result<()> {
    let mut node = world.cluster.node(host);
    node.kill();
    node.files_max = files;
    node.start()
}
