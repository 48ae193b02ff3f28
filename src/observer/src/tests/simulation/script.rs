//! What happens in a run: its devices, and what their applications, their links and the cluster do.

use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::device::{FAILURES_MAX, Kind, Streams};
use super::network::Path;
use crate::tests::random::Below as _;

/// A device's number in its script.
pub(super) type Unit = usize;

pub(super) struct Member {
    pub kind: Kind,
    pub streams: Streams,
    /// How much larger than the smallest its documents are.
    pub padding_bytes: usize,
    /// Its `CIRCUIT_FAILURE_THRESHOLD`.
    pub failures_max: u32,
    /// `None` if it reaches the gateway only through other devices.
    pub uplink: Option<Path>,
    pub neighbors: Vec<Unit>,
    /// The documents that it has written before the run.
    pub documents: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    Write(Unit, String),
    /// The device writes a document of its next list, within that document's cooldown.
    WriteDuringNextList(Unit),
    /// These steps follow the device's next list, each with its delay.
    AfterNextList(Unit, Vec<(Duration, Step)>),
    Delete(Unit, String),
    /// The uplink stops carrying packets, without any notice.
    Cut(Unit),
    Restore(Unit),
    /// The device stops pushing to the gateway, and keeps its connection.
    OpenBreaker(Unit),
    RequestCheck,
    /// An operator has the documents expire that no device holds.
    ExpireUnheld,
    /// An operator sets the quota of documents.
    SetQuota(u32),
    KillLeader,
    /// The leader processes no frames for this long.
    Stall(Duration),
}

pub(super) struct Script {
    pub members: Vec<Member>,
    /// Whether the steps begin with the first contact. Otherwise they begin once the fleet has settled.
    pub is_cold: bool,
    /// Whether a device's own traffic fills its link, so that the formation is never `complete`.
    pub is_saturated: bool,
    /// Whether a device may stop pushing, whatever the gateway does.
    pub may_open_breaker: bool,
    /// Each with its time since that beginning.
    pub steps: Vec<(Duration, Step)>,
    /// How long traffic and status are measured. The run continues until every write has arrived.
    pub duration: Duration,
    /// How long the leader takes to process a byte of a frame.
    pub byte_time: Duration,
    pub random: SplitMix64,
}

impl Script {
    pub(super) fn new(seed: u64, minutes: u64) -> Self {
        Self {
            members: Vec::new(),
            is_cold: false,
            is_saturated: false,
            may_open_breaker: false,
            steps: Vec::new(),
            duration: Duration::from_secs(60 * minutes),
            byte_time: Duration::ZERO,
            random: SplitMix64::seed_from_u64(seed),
        }
    }

    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random.below(end)
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    pub(super) fn add(&mut self, kind: Kind, uplink: Option<Path>) -> Unit {
        self.members.push(Member {
            kind,
            streams: Streams::PerFrame,
            padding_bytes: 0,
            failures_max: FAILURES_MAX,
            uplink,
            neighbors: Vec::new(),
            documents: Vec::new(),
        });
        self.members.len() - 1
    }

    /// Connects two devices to each other.
    pub(super) fn join(&mut self, one: Unit, other: Unit) {
        self.members[one].neighbors.push(other);
        self.members[other].neighbors.push(one);
    }

    /// Gives a device documents that it has written before the run, and returns their keys.
    pub(super) fn documents(&mut self, unit: Unit, collection: &str, count: u64) -> Vec<String> {
        let documents = &mut self.members[unit].documents;
        let first = documents.len();
        let keys =
            (first..first + count as usize).map(|number| format!("{collection}:{unit}-{number}"));
        let keys = Vec::from_iter(keys);
        documents.extend(keys.iter().cloned());
        keys
    }

    pub(super) fn at(&mut self, ms: u64, step: Step) {
        self.steps.push((Duration::from_millis(ms), step));
    }

    /// Writes the documents in turn, one every `interval_ms` with a tenth of that as jitter, until `end_ms`.
    pub(super) fn write_in_turn(
        &mut self,
        unit: Unit,
        keys: &[String],
        interval_ms: u64,
        end_ms: u64,
    ) {
        let start = self.below(interval_ms);
        for (at, key) in (start..end_ms).step_by(interval_ms as usize).zip(keys.iter().cycle()) {
            let jitter = self.below(interval_ms / 10 + 1);
            self.at(at + jitter, Step::Write(unit, key.clone()));
        }
    }

    /// Writes each document once, `gap_ms` apart.
    pub(super) fn burst(&mut self, at_ms: u64, unit: Unit, keys: &[String], gap_ms: u64) {
        for (turn, key) in (0..).zip(keys) {
            self.at(at_ms + turn * gap_ms, Step::Write(unit, key.clone()));
        }
    }

    pub(super) fn outage(&mut self, at_ms: u64, unit: Unit, duration_ms: u64) {
        self.at(at_ms, Step::Cut(unit));
        self.at(at_ms + duration_ms, Step::Restore(unit));
    }
}
