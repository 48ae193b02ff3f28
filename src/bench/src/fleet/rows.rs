//! The rows of the `fleet` suite, and their targets.

use crate::suite::{Baseline, Check, Spec};

/// The row for the rate and latency of the steady load.
pub(super) const STEADY: &str = "fleet/steady";
/// The row for the leader's CPU time under the steady load.
pub(super) const LEADER_CPU: &str = "fleet/steady/leader-cpu";
/// The row for the leader's memory under the steady load.
pub(super) const LEADER_MEMORY: &str = "fleet/steady/leader-memory";
/// The row for a failover under the steady load.
pub(super) const FAILOVER: &str = "fleet/failover";
/// The row that compares CPU time with automerge-repo.
pub(super) const AUTOMERGE_REPO: &str = "fleet/automerge-repo";
/// The row that compares CPU time with the floor.
pub(super) const FLOOR: &str = "fleet/floor";
/// The row for memory with many documents.
pub(super) const DOCUMENTS: &str = "fleet/memory/documents";
/// The row for the memory of an idle formation.
pub(super) const IDLE_FORMATION: &str = "fleet/memory/idle-formation";
/// The row for the CPU usage of an idle cluster.
pub(super) const IDLE_CLUSTER: &str = "fleet/idle-cluster";
/// The row for disk space.
pub(super) const DISK: &str = "fleet/disk";
/// The row for the cost of an old document.
pub(super) const AGE: &str = "fleet/age";
/// The row for the cost of a device that resends an old document's history.
pub(super) const RESEND: &str = "fleet/age/resend";

/// The rows that have no rounds.
pub(super) const MEASURED_ONCE: [&str; 6] =
    [IDLE_CLUSTER, IDLE_FORMATION, DOCUMENTS, DISK, AGE, RESEND];

/// The target for the leader's memory with many documents.
pub(super) const MEMORY_MIB_MAX: f64 = 1024.0;

const fn cost(
    name: &'static str,
    about: &'static str,
    unit: &'static str,
    checks: &'static [Check],
) -> Spec {
    Spec { name, about, unit, higher_is_better: false, baseline: Baseline::None, checks }
}

/// All rows, in the order of the table.
pub(super) const ROWS: [Spec; 12] = [
    Spec {
        name: STEADY,
        about: "devices that write at a fixed rate → line in a file sink",
        unit: "changes/s",
        higher_is_better: true,
        baseline: Baseline::None,
        checks: &[Check::LatencyAtMost(250.0), Check::NothingLost],
    },
    cost(LEADER_CPU, "the leader's CPU time per change at that load", "µs", &[]),
    cost(LEADER_MEMORY, "the leader's resident memory at that load", "MiB", &[]),
    cost(
        FAILOVER,
        "kill -9 of the leader at that load → every device delivers again",
        "s",
        &[Check::MaxAtMost(10.0, "s"), Check::NothingLost],
    ),
    Spec {
        baseline: Baseline::AutomergeRepo,
        ..cost(
            AUTOMERGE_REPO,
            "CPU time per change: three nodes compared with one unreplicated sync server",
            "µs",
            &[Check::RatioAtMost(1.0 / 3.0), Check::NothingLost],
        )
    },
    cost(
        FLOOR,
        "CPU time per change: three nodes compared with only receiving over QUIC and applying to Automerge",
        "µs",
        &[],
    ),
    cost(
        DOCUMENTS,
        "the leader's peak resident memory while every formation is filled with documents",
        "MiB",
        &[Check::MaxAtMost(MEMORY_MIB_MAX, "MiB"), Check::NothingLost],
    ),
    cost(
        IDLE_FORMATION,
        "the leader's resident memory per formation without devices",
        "MiB",
        &[Check::MaxAtMost(0.5, "MiB")],
    ),
    cost(
        IDLE_CLUSTER,
        "CPU usage of three idle nodes",
        "% of a core",
        &[Check::MaxAtMost(2.0, "%")],
    ),
    cost(DISK, "SST files per change on each node, for its history and the journal", "bytes", &[]),
    Spec {
        baseline: Baseline::Smaller,
        ..cost(
            AGE,
            "CPU time per change to an old document, with a new actor for each update",
            "µs",
            &[Check::RatioAtMost(2.0)],
        )
    },
    cost(
        RESEND,
        "the leader's CPU usage while one device sends that whole history with each update, at up to 10 Hz",
        "% of a core",
        &[Check::MaxAtMost(50.0, "%")],
    ),
];
