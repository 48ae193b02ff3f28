//! Process faults: kill, pause, restart and resource starvation.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::Signal;

use super::{Attempt, NotInstalled, World, installed};
use crate::harness::cgroup;
use crate::harness::cluster::Cluster;
use crate::harness::network::Place;
use crate::harness::patience::until;
use crate::random::Random;

/// Timeout for a restarted node to become ready.
const READY_LIMIT: Duration = Duration::from_secs(20);
/// Timeout for a node to drain.
const STOP_LIMIT: Duration = Duration::from_secs(15);

pub(super) fn kill(world: &World, lasts: Duration, random: &mut Random) -> Attempt {
    let (places, detail) = world.some(random)?;
    for place in &places {
        world.cluster.excuse(*place, lasts);
        let mut node = world.cluster.node(*place);
        node.wanted = false;
        node.kill();
    }
    installed(detail, move |world| {
        places.iter().try_for_each(|place| world.cluster.node(*place).start())
    })
}

pub(super) fn pause(world: &World, lasts: Duration, random: &mut Random) -> Attempt {
    let place = world.one(random)?;
    world.cluster.excuse(place, lasts);
    let name = world.names(&[place]);
    if !cgroup::has("freezer") {
        world.cluster.node(place).signal(Signal::STOP);
        return installed(name, move |world| {
            world.cluster.node(place).signal(Signal::CONT);
            Ok(())
        });
    }
    let group = world.cluster.group(place);
    let pid = world.cluster.node(place).pid().context("the node is not running")?;
    group.freeze(pid)?;
    installed(name, move |_| group.thaw())
}

pub(super) fn rolling_restart(world: &World, lasts: Duration) -> Attempt {
    let places: Vec<_> =
        (0..world.cluster.places()).filter(|place| world.cluster.node(*place).wanted).collect();
    let through = world.previous.as_ref().map_or("", |_| ", each by way of the previous build");
    let detail = format!("{}{through}", world.names(&places));
    installed(detail, move |world| {
        for place in places {
            world.cluster.excuse(place, lasts + STOP_LIMIT);
            let own = world.cluster.node(place).binary.clone();
            let builds = world.previous.iter().chain([&own]);
            for build in builds {
                restart(world, place, build)?;
            }
        }
        Ok(())
    })
}

/// Restarts a node gracefully, as an operator would, and waits until it is ready again.
fn restart(world: &World, place: Place, build: &Path) -> anyhow::Result<()> {
    let until = Instant::now() + STOP_LIMIT;
    {
        let mut node = world.cluster.node(place);
        node.signal(Signal::TERM);
        while node.pid().is_some() && node.ended().is_none() {
            if Instant::now() > until {
                bail!("{} didn't drain in {STOP_LIMIT:?}", node.name);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        node.binary = build.to_path_buf();
        node.start()?;
    }
    ready(world, place)
}

/// Waits until a node reports that it is ready.
pub(super) fn ready(world: &World, place: Place) -> anyhow::Result<()> {
    let ready = until(READY_LIMIT, Duration::from_millis(50), || {
        match Cluster::client(place).get("/readyz") {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => bail!("{}", answer.summary()),
            Err(silence) => bail!("{silence}"),
        }
    });
    ready.with_context(|| format!("wait until {} is ready", world.names(&[place])))
}

pub(super) fn starve(world: &World, lasts: Duration, random: &mut Random) -> Attempt {
    let place = world.one(random)?;
    let name = world.names(&[place]);
    let what = *random.one(&["cpu", "memory", "files"]);
    if what != "files" && !cgroup::has(what) {
        return Err(NotInstalled::Skipped(format!("no cgroup v1 controller for {what}")));
    }
    world.cluster.excuse(place, lasts);
    if what == "files" {
        // Too few file descriptors to open the database. The node must log the error and exit, and must
        // start once the limit is lifted.
        let files = random.between(16, 80);
        restart_with_files(world, place, Some(files))?;
        return installed(format!("{name}: {files} files"), move |world| {
            restart_with_files(world, place, None)
        });
    }
    let group = world.cluster.group(place);
    let pid = world.cluster.node(place).pid().context("the node is not running")?;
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

fn restart_with_files(world: &World, place: Place, files: Option<u64>) -> anyhow::Result<()> {
    let mut node = world.cluster.node(place);
    node.kill();
    node.files_max = files;
    node.start()
}
