//! The rows of the `core` suite, and their targets.

use super::protocol::Workload;

/// The baseline that a row is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Baseline {
    /// No baseline: the target is an absolute number.
    None,
    /// Three etcd nodes, of whichever version performs better.
    Etcd,
    /// Three NATS servers with JetStream.
    JetStream,
    /// One automerge-repo sync server.
    AutomergeRepo,
    /// One samod sync server.
    Samod,
    /// The same gateway with a smaller state.
    Smaller,
}

/// A target that a row must meet.
#[derive(Clone, Copy, Debug)]
pub(super) enum Check {
    /// Minimum median ratio of the gateway to the baseline.
    RatioAtLeast(f64),
    /// Maximum median ratio of the gateway to the baseline.
    RatioAtMost(f64),
    /// Upper limit for the gateway's p99 latency in ms, as a median over the rounds.
    LatencyAtMost(f64),
    /// Maximum ratio of the gateway's p99 latency to the baseline's, as a median over the rounds.
    LatencyRatioAtMost(f64),
    /// The gateway's median is lower than the baseline's.
    MedianBelowTheirs,
    /// The gateway's 99th percentile of the row's values is lower than the baseline's.
    P99BelowTheirs,
    /// Lower limit for the gateway's median, in the row's unit.
    MedianAtLeast(f64),
    /// Upper limit for the gateway's median, in the row's unit.
    MedianAtMost(f64, &'static str),
    /// Upper limit for the gateway's 99th percentile of the row's values.
    P99AtMost(f64, &'static str),
    /// Upper limit for the gateway's worst value.
    MaxAtMost(f64, &'static str),
    /// No request fails.
    NothingFails,
    /// Every change arrives, on both sides.
    NothingLost,
}

impl Check {
    /// Returns the target as the table's column shows it.
    pub(super) fn describe(&self) -> String {
        match self {
            Check::RatioAtLeast(limit) => format!("≥ {limit}×"),
            Check::RatioAtMost(limit) => format!("≤ {}×", (limit * 1e3).round() / 1e3),
            Check::LatencyAtMost(limit) => format!("p99 ≤ {limit} ms"),
            Check::NothingLost => "0 lost changes".to_owned(),
            Check::LatencyRatioAtMost(limit) => format!("p99 ≤ {limit}×"),
            Check::MedianBelowTheirs => "p50 below baseline".to_owned(),
            Check::P99BelowTheirs => "p99 below baseline".to_owned(),
            Check::MedianAtLeast(limit) => format!("≥ {limit}"),
            Check::MedianAtMost(limit, unit) => format!("p50 ≤ {limit} {unit}"),
            Check::P99AtMost(limit, unit) => format!("p99 ≤ {limit} {unit}"),
            Check::MaxAtMost(limit, unit) => format!("max ≤ {limit} {unit}"),
            Check::NothingFails => "0 failed requests".to_owned(),
        }
    }

    /// Returns the threshold that the value is compared with.
    pub(super) fn limit(&self) -> f64 {
        match self {
            Check::RatioAtLeast(limit)
            | Check::RatioAtMost(limit)
            | Check::MedianAtLeast(limit)
            | Check::LatencyAtMost(limit)
            | Check::LatencyRatioAtMost(limit) => *limit,
            Check::MedianAtMost(limit, _)
            | Check::P99AtMost(limit, _)
            | Check::MaxAtMost(limit, _) => *limit,
            Check::MedianBelowTheirs | Check::P99BelowTheirs => 1.0,
            Check::NothingFails | Check::NothingLost => 0.0,
        }
    }
}

/// The definition of a row: what is measured, against which baseline, with which targets.
#[derive(Debug)]
pub(super) struct Spec {
    pub(super) name: &'static str,
    /// The row's description in the table.
    pub(super) about: &'static str,
    pub(super) unit: &'static str,
    pub(super) higher_is_better: bool,
    pub(super) baseline: Baseline,
    pub(super) checks: &'static [Check],
}

/// A row of closed-loop clients.
pub(super) struct Throughput {
    pub(super) name: &'static str,
    pub(super) clients: usize,
    pub(super) workload: Workload,
    /// One HTTP/1.1 connection for each client.
    pub(super) http1: bool,
}

const fn throughput(name: &'static str, clients: usize, workload: Workload) -> Throughput {
    Throughput { name, clients, workload, http1: false }
}

const fn http1(name: &'static str, clients: usize, workload: Workload) -> Throughput {
    Throughput { name, clients, workload, http1: true }
}

/// The rows of closed-loop clients, in measurement order. The single-client row follows the many-client rows,
/// so that each side's log files have reached their full, steady-state size.
pub(super) const THROUGHPUT: [Throughput; 11] = [
    throughput("write/256-clients", 256, Workload::Write),
    throughput("write/64-clients", 64, Workload::Write),
    throughput("write/1-client", 1, Workload::Write),
    throughput("read/linearizable/64-clients", 64, Workload::Read),
    throughput("read/linearizable/256-clients", 256, Workload::Read),
    throughput("read/stale/64-clients", 64, Workload::StaleRead),
    throughput("read/stale/256-clients", 256, Workload::StaleRead),
    http1("http1/write/1-client", 1, Workload::Write),
    http1("http1/write/256-clients", 256, Workload::Write),
    http1("http1/read/linearizable/256-clients", 256, Workload::Read),
    http1("http1/read/stale/256-clients", 256, Workload::StaleRead),
];

/// The prefix of the rows that use HTTP/1.1.
pub(super) const HTTP1: &str = "http1/";
/// The row for failover after the leader is killed.
pub(super) const FAILOVER: &str = "failover";
/// The row for a graceful shutdown of the leader.
pub(super) const HANDOVER: &str = "planned-leader-change";
/// The rows for journal appends, each with the number of in-flight changes per producer.
pub(super) const JOURNAL: [(&str, usize); 2] =
    [("journal/4x50-in-flight", 50), ("journal/4x500-in-flight", 500)];
/// The row of live changes from a mesh node to a file sink.
pub(super) const MESH: &str = "mesh-to-file-sink";
/// The row for a reconnecting mesh node's backlog. Measured together with [`MESH`].
pub(super) const MESH_BACKLOG: &str = "mesh-to-file-sink/backlog";
/// The row of a large node's start after a clean stop.
pub(super) const RESTART: &str = "large-state/restart";
/// The row of a large node's start after SIGKILL.
pub(super) const RESTART_KILLED: &str = "large-state/restart-after-kill";
/// The row of a large node's resident memory.
pub(super) const MEMORY: &str = "large-state/memory";
/// The row that compares writes on a large and a small state.
pub(super) const GROWTH: &str = "large-state/writes";

const RATE: &str = "op/s";

const fn against_etcd(name: &'static str, about: &'static str, checks: &'static [Check]) -> Spec {
    Spec { name, about, unit: RATE, higher_is_better: true, baseline: Baseline::Etcd, checks }
}

const READS: &[Check] = &[Check::RatioAtLeast(3.0)];
const APPENDS: &[Check] = &[Check::RatioAtLeast(2.0), Check::LatencyRatioAtMost(0.5)];

const fn journal(name: &'static str, about: &'static str) -> Spec {
    let baseline = Baseline::JetStream;
    Spec { name, about, unit: "changes/s", higher_is_better: true, baseline, checks: APPENDS }
}

const fn number(
    name: &'static str,
    about: &'static str,
    unit: &'static str,
    checks: &'static [Check],
) -> Spec {
    Spec { name, about, unit, higher_is_better: false, baseline: Baseline::None, checks }
}

const fn http1_row(name: &'static str, about: &'static str) -> Spec {
    let baseline = Baseline::None;
    Spec { name, about, unit: RATE, higher_is_better: true, baseline, checks: &[] }
}

/// All rows, in the order of the table.
pub(super) const ROWS: [Spec; 21] = [
    against_etcd(
        "write/256-clients",
        "replicated, audited writes of 256 bytes, 256 clients, any node",
        &[Check::RatioAtLeast(2.0), Check::LatencyRatioAtMost(0.5)],
    ),
    against_etcd("write/64-clients", "the same, 64 clients", &[]),
    against_etcd(
        "write/1-client",
        "the same, one client, on each node for a third of the time",
        &[Check::RatioAtLeast(1.2)],
    ),
    against_etcd("read/linearizable/256-clients", "linearizable reads, 256 clients", READS),
    against_etcd("read/linearizable/64-clients", "linearizable reads, 64 clients", READS),
    against_etcd("read/stale/256-clients", "stale reads, 256 clients", READS),
    against_etcd("read/stale/64-clients", "stale reads, 64 clients", READS),
    Spec {
        name: FAILOVER,
        about: "kill -9 of the leader → next acknowledged write",
        unit: "ms",
        higher_is_better: false,
        baseline: Baseline::Etcd,
        checks: &[
            Check::MedianAtMost(600.0, "ms"),
            Check::P99AtMost(1200.0, "ms"),
            Check::MedianBelowTheirs,
            Check::P99BelowTheirs,
        ],
    },
    number(
        HANDOVER,
        "SIGTERM of the leader, 32 writing clients behind a proxy that follows /readyz: longest time without \
         an acknowledged write while another node takes over",
        "ms",
        &[Check::MaxAtMost(50.0, "ms"), Check::NothingFails],
    ),
    journal(
        "journal/4x50-in-flight",
        "journal appends of 512 B, 4 producers with 50 in flight each",
    ),
    journal(
        "journal/4x500-in-flight",
        "journal appends of 512 B, 4 producers with 500 in flight each",
    ),
    number(
        RESTART,
        "a node with 1 M records, stopped and started → ready",
        "s",
        &[Check::MedianAtMost(2.0, "s")],
    ),
    number(RESTART_KILLED, "the same after kill -9", "s", &[Check::MedianAtMost(2.0, "s")]),
    number(
        MEMORY,
        "resident memory of an idle node with 1 M records of 256 B, after writes: the largest of three",
        "MiB",
        &[Check::MaxAtMost(300.0, "MiB")],
    ),
    Spec {
        name: GROWTH,
        about: "writes on 1 M records compared with 10 k records",
        unit: RATE,
        higher_is_better: true,
        baseline: Baseline::Smaller,
        checks: &[Check::RatioAtLeast(0.9)],
    },
    Spec {
        name: MESH,
        about: "one mesh node's changes of 512 B → journal on a quorum → synced line in a file sink",
        unit: "changes/s",
        higher_is_better: true,
        baseline: Baseline::None,
        checks: &[],
    },
    Spec {
        name: MESH_BACKLOG,
        about: "the same for a reconnecting node's backlog of 25,000 changes, 50 per sync message",
        unit: "changes/s",
        higher_is_better: true,
        baseline: Baseline::None,
        checks: &[],
    },
    http1_row("http1/write/256-clients", "writes, 256 HTTP/1.1 connections"),
    http1_row("http1/write/1-client", "writes, one client, HTTP/1.1"),
    http1_row(
        "http1/read/linearizable/256-clients",
        "linearizable reads, 256 HTTP/1.1 connections",
    ),
    http1_row("http1/read/stale/256-clients", "stale reads, 256 HTTP/1.1 connections"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_measured_row_is_in_the_table_once() {
        let mut measured: Vec<&str> = THROUGHPUT.iter().map(|row| row.name).collect();
        measured.extend(JOURNAL.map(|(name, _)| name));
        measured.extend([FAILOVER, HANDOVER, MESH, MESH_BACKLOG]);
        measured.extend([RESTART, RESTART_KILLED, MEMORY, GROWTH]);
        let mut table: Vec<&str> = ROWS.iter().map(|row| row.name).collect();
        measured.sort_unstable();
        table.sort_unstable();
        assert_eq!(measured, table);
    }
}
