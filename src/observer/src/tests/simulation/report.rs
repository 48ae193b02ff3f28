//! The figures of a run, or of several.

use std::time::Duration;

use super::device::Load;

/// A write is late if the formation is `complete` without it for longer than this, although a connected device has it.
pub(super) const LATE_TIME: Duration = Duration::from_secs(30);
/// After this long it is missed: nothing but the periodic check is going to find it.
pub(super) const MISSED_TIME: Duration = Duration::from_secs(600);

pub(super) const TABLE_HEADER: &str = "\
| Workload | Runs | Writes | Late | Missed | Longest wait | KB | Complete | Status changes | Redials | Device reads | Device writes |
|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|";

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct Report {
    pub runs: u64,
    pub writes: u64,
    pub late: u64,
    pub missed: u64,
    /// The missed writes that fell into the cooldown that a list had started.
    pub missed_after_list: u64,
    /// The versions that were shown without a mark after a later one, which had overtaken them.
    pub overtaken: u64,
    /// The longest time for which a connected device had a write that the journal lacked.
    pub wait_max: Duration,
    /// The same, counting only the time in which the formation was `complete`.
    pub hidden_max: Duration,
    /// The documents that devices have sent in lists.
    pub listed: u64,
    /// The duration of the workload, to which the following figures refer.
    pub measured: Duration,
    pub complete: Duration,
    pub status_changes: u64,
    /// The traffic on all links, in both directions.
    pub bytes: u64,
    /// The links that the gateway has closed.
    pub redials: u64,
    /// The longest time for which a link stayed open although its device had lost track of it.
    pub forgotten_max: Duration,
    pub load: Load,
    /// The devices that have stopped pushing to the gateway.
    pub open_breakers: u64,
    /// A hash of every frame, with its time.
    pub digest: u64,
}

impl Report {
    pub(super) fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.writes += other.writes;
        self.late += other.late;
        self.missed += other.missed;
        self.missed_after_list += other.missed_after_list;
        self.overtaken += other.overtaken;
        self.wait_max = self.wait_max.max(other.wait_max);
        self.hidden_max = self.hidden_max.max(other.hidden_max);
        self.listed += other.listed;
        self.measured += other.measured;
        self.complete += other.complete;
        self.status_changes += other.status_changes;
        self.bytes += other.bytes;
        self.redials += other.redials;
        self.forgotten_max = self.forgotten_max.max(other.forgotten_max);
        self.load.reads += other.load.reads;
        self.load.writes += other.load.writes;
        self.open_breakers += other.open_breakers;
        self.digest ^= other.digest;
    }

    pub(super) fn complete_percent(&self) -> f64 {
        100.0 * self.complete.div_duration_f64(self.measured)
    }

    /// Returns a row for [`TABLE_HEADER`]. The figures after the longest wait are means per run.
    pub(super) fn row(&self, workload: &str) -> String {
        let mean = |total: u64| total as f64 / self.runs as f64;
        let cells = [
            workload.to_owned(),
            self.runs.to_string(),
            self.writes.to_string(),
            self.late.to_string(),
            self.missed.to_string(),
            format!("{} s", self.wait_max.as_secs()),
            format!("{:.0}", mean(self.bytes) / 1000.0),
            format!("{:.1} %", self.complete_percent()),
            format!("{:.1}", mean(self.status_changes)),
            format!("{:.1}", mean(self.redials)),
            format!("{:.0}", mean(self.load.reads)),
            format!("{:.0}", mean(self.load.writes)),
        ];
        format!("| {} |", cells.join(" | "))
    }
}
