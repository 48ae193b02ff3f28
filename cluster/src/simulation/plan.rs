//! The plan of a run, and the kinds of faults.

use super::random::Random;

/// The parameters that are derived from the seed before the run begins.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) hosts: usize,
    pub(super) snapshot_entries: u64,
    pub(super) entries_kept: u64,
    pub(super) latency_ms_max: u64,
    pub(super) faults: Vec<Fault>,
    pub(super) fault_interval_ms_max: u64,
    pub(super) client_interval_ms_max: u64,
    pub(super) fault_phase_ms: u64,
    /// Whether faults begin at the first start, before the cluster is set up.
    pub(super) faults_from_start: bool,
    /// Whether a member's disk is rolled back after the fault phase.
    pub(super) rolls_disk_back: bool,
    /// The fault that is made permanent after the recovery, in half of the runs.
    pub(super) lasting: Option<Lasting>,
}

impl Plan {
    pub(super) fn new(random: &mut Random, seed: u64) -> Self {
        Self {
            hosts: if random.chance(70) { 3 } else { 5 },
            snapshot_entries: random.of(20..150),
            entries_kept: random.of(0..60),
            latency_ms_max: random.of(2..40),
            faults: Fault::some(random),
            fault_interval_ms_max: random.of(100..1_500),
            client_interval_ms_max: random.of(5..40),
            fault_phase_ms: random.of(4_000..12_000),
            faults_from_start: random.chance(20),
            rolls_disk_back: random.chance(20),
            lasting: Lasting::ALL.get(seed as usize % (2 * Lasting::ALL.len())).copied(),
        }
    }
}

/// A fault that lasts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lasting {
    /// The leader keeps its link to one voter, and loses the others.
    LeaderKeepsOneFollower,
    /// Each link outside the majority is cut at random, in one direction or both.
    RandomLinks,
    /// All links have the longest supported round trip.
    Distance,
    /// They do, and the leader loses power.
    DistanceAndCrash,
    /// All links have twice that round trip. The cluster may stop, but must name the setting that helps.
    ExcessiveDistance,
}

impl Lasting {
    pub(super) const ALL: [Self; 5] = [
        Self::LeaderKeepsOneFollower,
        Self::RandomLinks,
        Self::Distance,
        Self::DistanceAndCrash,
        Self::ExcessiveDistance,
    ];
}

/// A kind of fault or operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// One node's power is cut.
    Crash,
    /// Several or all nodes lose power simultaneously.
    CrashMany,
    /// A node stops gracefully and starts again.
    Restart,
    /// A node is partitioned from all others.
    Isolate,
    /// Messages between two nodes are lost in one direction.
    OneWay,
    /// Two nodes can't reach each other, but all other links work.
    CutLink,
    /// A link holds all messages for a while, then delivers them.
    Hold,
    /// A link is slow.
    SlowLink,
    /// A link loses messages.
    Loss,
    /// A disk syncs slowly.
    SlowDisk,
    /// The wall clocks jump.
    ClockJump,
    /// An operator transfers leadership to another node.
    Transfer,
    /// A node starts an unnecessary election.
    Elect,
    /// A node takes a snapshot immediately.
    Snapshot,
    /// An operator adds or removes voters.
    Membership,
}

impl Fault {
    pub(super) const ALL: [Self; 15] = [
        Self::Crash,
        Self::CrashMany,
        Self::Restart,
        Self::Isolate,
        Self::OneWay,
        Self::CutLink,
        Self::Hold,
        Self::SlowLink,
        Self::Loss,
        Self::SlowDisk,
        Self::ClockJump,
        Self::Transfer,
        Self::Elect,
        Self::Snapshot,
        Self::Membership,
    ];

    /// Picks a random subset of the faults, so that runs mix different kinds.
    pub(super) fn some(random: &mut Random) -> Vec<Self> {
        let some: Vec<Self> = Self::ALL.into_iter().filter(|_| random.chance(55)).collect();
        if some.is_empty() { vec![Self::Crash] } else { some }
    }
}
