//! Faults: their classes, and how each is installed and removed.
//!
//! ```text
//!   seed ─► schedule ─┬─ lane "nodes": sequential, each bounded so that the cluster can recover
//!                     ├─ lane "around": links, clocks and sinks; overlaps with the first
//!                     └─ lane "destinations": rollbacks; overlaps with both
//! ```
//!
//! A fault is *installed*, *skipped* with a reason, or *indeterminate*. A skipped fault is never silently
//! ignored: the run's verdict is `unknown` if the fault was required.

mod disks;
mod environment;
pub(crate) mod lasting;
mod links;
mod members;
mod processes;
mod schedule;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use self::lasting::{Gateway, LastingFault};
use crate::harness::cluster::Cluster;
use crate::harness::destinations::Destination;
use crate::harness::network::HostIndex;
use crate::harness::recorder::Recorder;
use crate::harness::webhook::Receiver;
use crate::history::{FaultSeen, Kind, Payload};
use crate::random::Random;

pub(crate) use schedule::RADIO;
pub use schedule::{PlannedFault, Schedule, schedule};

/// Fault classes, in catalog order.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// SIGKILL to the leader, a follower, a minority or all.
    Kill,
    /// One node, a minority or all nodes lose power, and with it all unsynced data.
    PowerCut,
    /// A power cut right before, during or right after a sync.
    PowerCutAtSync,
    /// A node is paused for longer than the leader lease, then resumes unaware of the pause.
    Pause,
    /// A network partition: one isolated node, two halves, two halves bridged by one node, or a ring.
    Partition,
    /// The leader loses either all incoming or all outgoing traffic.
    OneWay,
    /// A node's links repeatedly go down and come back up.
    Flapping,
    /// The leader is isolated, then its successor, and the first leader reconnects to freshly restarted voters.
    MajorityShift,
    /// Delay, jitter, or limited bandwidth: between nodes, or as a radio link to the devices that comes and goes.
    SlowLink,
    /// Frames are dropped, duplicated, reordered or corrupted.
    BadLink,
    /// Wall clocks jump, strobe, or run at a different rate.
    Clock,
    /// The disk runs out of space.
    DiskFull,
    /// Syncs fail or are slow.
    SyncFault,
    /// Write IOPS are throttled.
    SlowDisk,
    /// The file system suddenly becomes read-only.
    ReadOnly,
    /// Bits flip in files of a stopped node. If they are in a synced log record, the node must refuse to start.
    BitFlip,
    /// A disk is lost, and its node rejoins as a new member.
    Wipe,
    /// A disk is rolled back, as on a restored machine. The node must detect the rollback, and is
    /// replaced.
    SetBack,
    /// A member, possibly the leader, is removed and rejoins. The leader may be killed during the change.
    Membership,
    /// Leadership is transferred repeatedly.
    TransferStorm,
    /// All nodes are restarted in turn, by way of the previous build if one is given.
    RollingRestart,
    /// A node is isolated until it needs a snapshot to catch up.
    SnapshotInstall,
    /// A sink is down, is slow, rejects events, or fails to acknowledge events that it stored.
    Sink,
    /// The leader can't reach the sinks, but the followers can.
    SinkFromFollower,
    /// A node is starved of CPU, memory or file descriptors.
    Starve,
    /// Kafka, Redis or Postgres is restored from a backup or emptied, and loses events that it acknowledged.
    DestinationRollback,
}

impl Class {
    /// Returns the class's name, as on the command line and in histories.
    #[must_use]
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Whether faults of this class may overlap with node faults.
    #[must_use]
    pub fn may_overlap(self) -> bool {
        matches!(
            self,
            Self::SlowLink | Self::BadLink | Self::Clock | Self::Sink | Self::DestinationRollback
        )
    }
}

/// The system that faults are injected into.
#[derive(Clone)]
pub struct World {
    /// The gateway nodes, with their disks and network.
    pub cluster: Arc<Cluster>,
    /// The webhook receiver.
    pub receiver: Receiver,
    /// The servers that can be rolled back.
    pub destinations: Arc<Vec<Destination>>,
    /// Records the history.
    pub recorder: Recorder,
    /// The previous gateway build.
    pub previous: Option<PathBuf>,
    /// The variant of the fault to install; `None` lets the seed choose.
    pub variant: Option<String>,
}

type Work = Box<dyn FnMut(&World) -> Result<()> + Send>;
type Undo = Box<dyn FnOnce(&World) -> Result<()> + Send>;

/// An installed fault, with the action that removes it.
struct Installed {
    detail: String,
    /// An action that is repeated while the fault is active, and its interval.
    during: Option<(Duration, Work)>,
    undo: Undo,
}

/// Why a fault wasn't installed.
enum NotInstalled {
    /// The fault isn't available, and nothing was done.
    Skipped(String),
    /// Installation failed partway through.
    Indeterminate(anyhow::Error),
}

impl From<anyhow::Error> for NotInstalled {
    fn from(error: anyhow::Error) -> Self {
        Self::Indeterminate(error)
    }
}

type Attempt = Result<Installed, NotInstalled>;

fn installed(
    detail: impl Into<String>,
    undo: impl FnOnce(&World) -> Result<()> + Send + 'static,
) -> Attempt {
    Ok(Installed { detail: detail.into(), during: None, undo: Box::new(undo) })
}

fn repeated(
    detail: impl Into<String>,
    every: Duration,
    during: impl FnMut(&World) -> Result<()> + Send + 'static,
    undo: impl FnOnce(&World) -> Result<()> + Send + 'static,
) -> Attempt {
    let during: Option<(Duration, Work)> = Some((every, Box::new(during)));
    Ok(Installed { detail: detail.into(), during, undo: Box::new(undo) })
}

/// How long a fault waits for a leader to target.
const TARGET_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs one lane of a schedule. Each fault begins when due, or when the previous fault is over.
/// Faults that would begin after the end are skipped.
pub fn run(world: &World, lane: &[PlannedFault], began: Instant, length: Duration) {
    for planned in lane {
        if began.elapsed() > length {
            let reason = "earlier faults took too long".to_owned();
            note(world, planned, Kind::Fail, "begin", reason);
            continue;
        }
        let due = began + Duration::from_millis(planned.at_ms);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        one(world, planned);
    }
}

fn note(world: &World, planned: &PlannedFault, kind: Kind, step: &str, detail: String) {
    let class = planned.class.name();
    let step = step.to_owned();
    let seen = FaultSeen { number: planned.number, class, detail, step };
    world.recorder.record(&format!("fault-{}", planned.number), kind, Payload::Fault(seen));
}

fn one(world: &World, planned: &PlannedFault) {
    let note = |kind, step: &str, detail| note(world, planned, kind, step, detail);
    note(Kind::Invoke, "begin", planned.describe());
    let mut random = Random::seeded(planned.seed);
    let duration = Duration::from_millis(planned.lasts_ms);
    if let Some(fault) = LastingFault::of(planned) {
        let installed = || note(Kind::Ok, "begin", fault.name());
        let measured = Gateway::prepare(&world.cluster)
            .and_then(|gateway| gateway.measure(fault, duration, &world.recorder, installed));
        world.heal();
        return match measured {
            Ok(()) => note(Kind::Ok, "end", fault.name()),
            Err(error) => note(Kind::Info, "end", format!("{error:#}")),
        };
    }
    let world = &World { variant: planned.variant.clone(), ..world.clone() };
    let Installed { detail, mut during, undo } =
        match install(world, planned, duration, &mut random) {
            Ok(installed) => installed,
            Err(NotInstalled::Skipped(reason)) => return note(Kind::Fail, "begin", reason),
            Err(NotInstalled::Indeterminate(error)) => {
                return note(Kind::Info, "begin", format!("{error:#}"));
            }
        };
    note(Kind::Ok, "begin", detail.clone());
    let until = Instant::now() + duration;
    while let Some((every, work)) = during.as_mut().filter(|_| Instant::now() < until) {
        // One failed iteration doesn't end the fault.
        work(world).ok();
        std::thread::sleep((*every).min(until.saturating_duration_since(Instant::now())));
    }
    std::thread::sleep(until.saturating_duration_since(Instant::now()));
    match undo(world) {
        Ok(()) => note(Kind::Ok, "end", detail),
        Err(error) => note(Kind::Info, "end", format!("{error:#}")),
    }
}

fn install(
    world: &World,
    planned: &PlannedFault,
    duration: Duration,
    random: &mut Random,
) -> Attempt {
    match planned.class {
        Class::Kill => processes::kill(world, duration, random),
        Class::Pause => processes::pause(world, duration, random),
        Class::RollingRestart => processes::rolling_restart(world, duration),
        Class::Starve => processes::starve(world, duration, random),
        Class::PowerCut => disks::power_cut(world, duration, random),
        Class::PowerCutAtSync => disks::power_cut_at_sync(world, duration, random),
        Class::DiskFull => disks::full(world, duration, random),
        Class::SyncFault => disks::sync_fault(world, duration, random),
        Class::SlowDisk => disks::slow(world, duration, random),
        Class::ReadOnly => disks::read_only(world, duration, random),
        Class::BitFlip => disks::bit_flip(world, duration, random),
        Class::Wipe => disks::wipe(world, duration, random),
        Class::SetBack => disks::roll_back(world, duration, random),
        Class::Partition => links::partition(world, random),
        Class::OneWay => links::one_way(world, random),
        Class::Flapping => links::flapping(world, random),
        Class::MajorityShift => links::majority_shift(world, duration),
        Class::SnapshotInstall => links::snapshot_install(world, random),
        Class::SinkFromFollower => links::sink_from_follower(world),
        Class::SlowLink => links::slow(world, random),
        Class::BadLink => links::bad(world, random),
        Class::Membership => members::membership(world, duration, random),
        Class::TransferStorm => members::transfer_storm(),
        Class::Clock => environment::clock(world, random),
        Class::Sink => environment::sink(world, random),
        Class::DestinationRollback => environment::rollback(world, planned.number, random),
    }
}

impl World {
    fn leader(&self) -> Result<HostIndex> {
        self.cluster.leader(TARGET_TIMEOUT)
    }

    /// Returns the nodes that should be running, in random order.
    fn nodes(&self, random: &mut Random) -> Vec<HostIndex> {
        let mut hosts: Vec<_> =
            (0..self.cluster.node_count()).filter(|host| self.cluster.node(*host).wanted).collect();
        random.shuffle(&mut hosts);
        hosts
    }

    /// Picks the leader or, half of the time, another node.
    fn one(&self, random: &mut Random) -> Result<HostIndex> {
        let leader = self.leader()?;
        let others: Vec<_> =
            self.nodes(random).into_iter().filter(|host| *host != leader).collect();
        let leads = match self.variant.as_deref() {
            Some(variant) => variant == "leader",
            None => random.percent(50),
        };
        Ok(if others.is_empty() || leads { leader } else { *random.one(&others) })
    }

    /// Picks one node, a minority or all nodes, and describes the choice.
    fn some(&self, random: &mut Random) -> Result<(Vec<HostIndex>, String)> {
        let mut nodes = self.nodes(random);
        let any = *random.one(&["leader", "follower", "minority", "all"]);
        let what = self.variant.as_deref().unwrap_or(any);
        let leader = self.leader()?;
        match what {
            "leader" => nodes = vec![leader],
            "follower" => {
                nodes.retain(|host| *host != leader);
                nodes.truncate(1);
            }
            "minority" => nodes.truncate(nodes.len().saturating_sub(1) / 2),
            _ => {}
        }
        let names = self.names(&nodes);
        Ok((nodes, format!("{what}: {names}")))
    }

    fn names(&self, hosts: &[HostIndex]) -> String {
        let mut names: Vec<_> = hosts.iter().map(|host| self.cluster.network.name(*host)).collect();
        names.sort_unstable();
        names.join(" ")
    }

    /// Removes all remaining network, clock and sink faults, and resumes or restarts the nodes.
    pub fn heal(&self) {
        self.cluster.network.heal();
        self.receiver.set_behavior(crate::harness::webhook::Behavior::Well);
        for host in 0..self.cluster.node_count() {
            // Thawing fails for a node that was never frozen, which is harmless.
            self.cluster.group(host).thaw().ok();
            let mut node = self.cluster.node(host);
            node.signal(rustix::process::Signal::CONT);
            node.disk.free();
            node.set_clock("+0 x1").ok();
            if node.wanted {
                // If this fails, the supervisor retries.
                node.start().ok();
            }
        }
    }
}
