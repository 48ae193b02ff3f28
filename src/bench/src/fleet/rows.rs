//! The rows of the `fleet` suite, and their targets.

use crate::suite::{Baseline, Check, Spec};

/// The row for the rate and latency of the steady load.
pub(super) const STEADY: &str = "fleet/steady";
/// The row for the leader's CPU time under the steady load.
pub(super) const LEADER_CPU: &str = "fleet/steady/leader-cpu";
/// The row for the leader's memory under the steady load.
pub(super) const LEADER_MEMORY: &str = "fleet/steady/leader-memory";
/// The row for the packets of the steady load.
pub(super) const DATAGRAMS: &str = "fleet/steady/datagrams";
/// The row for the leader's CPU time if devices write less often.
pub(super) const INFREQUENT: &str = "fleet/infrequent";
/// The rows for latency by the size of the fleet, each with its number of devices.
pub(crate) const SIZES: [(&str, usize); 7] = [
    ("fleet/size/100-devices", 100),
    ("fleet/size/250-devices", 250),
    ("fleet/size/500-devices", 500),
    ("fleet/size/1000-devices", 1_000),
    ("fleet/size/1500-devices", 1_500),
    ("fleet/size/2000-devices", 2_000),
    ("fleet/size/2500-devices", 2_500),
];
/// The row for a failover under the steady load.
pub(super) const FAILOVER: &str = "fleet/failover";
/// The row that compares CPU time with automerge-repo.
pub(super) const AUTOMERGE_REPO: &str = "fleet/automerge-repo";
/// The row that compares CPU time with samod.
pub(super) const SAMOD: &str = "fleet/samod";
/// The row for the worst minute of a long run.
pub(super) const SUSTAINED: &str = "fleet/sustained";
/// The same under a site's load.
pub(super) const SITE_SUSTAINED: &str = "fleet/site/sustained";
/// The row for the largest fleet that meets the latency target under that load, in a short run.
pub(super) const CAPACITY: &str = "fleet/site/capacity";
/// The row for the latency of one large formation.
pub(super) const LARGE_FORMATION: &str = "fleet/large-formation";
/// The row for the latency of the formations beside it.
pub(super) const OTHER_FORMATIONS: &str = "fleet/large-formation/others";
/// The row for the cost of devices that relay every 5 s.
pub(super) const RELAYS: &str = "fleet/relays/polling";
/// The row for their events.
pub(super) const RELAYS_EVENTS: &str = "fleet/relays/polling/events";
/// The row for the cost of devices that relay each change at once.
pub(super) const FLOODING: &str = "fleet/relays/flooding";
/// The row for their events.
pub(super) const FLOODING_EVENTS: &str = "fleet/relays/flooding/events";
/// The row for memory with frequently updated documents.
pub(super) const HOT_DOCUMENTS: &str = "fleet/memory/hot-documents";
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
pub(super) const MEASURED_ONCE: [&str; 14] = [
    INFREQUENT,
    IDLE_CLUSTER,
    IDLE_FORMATION,
    DOCUMENTS,
    HOT_DOCUMENTS,
    DISK,
    AGE,
    RESEND,
    RELAYS,
    FLOODING,
    LARGE_FORMATION,
    SUSTAINED,
    CAPACITY,
    SITE_SUSTAINED,
];

/// The target for the p99 latency.
pub(super) const P99_MS_MAX: f64 = 250.0;
const LATENCY: &[Check] = &[Check::MaxAtMost(P99_MS_MAX, "ms"), Check::NothingLost];
const RELAYING: &[Check] = &[Check::RatioAtMost(1.25), Check::NothingLost];
const EVENTS: &[Check] = &[Check::MaxAtMost(1.05, "events")];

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

const fn size(index: usize) -> Spec {
    let about = "the rate and latency of a fleet of this size";
    Spec { higher_is_better: true, ..cost(SIZES[index].0, about, "changes/s", &[]) }
}

/// All rows, in the order of the table.
pub(super) const ROWS: [Spec; 32] = [
    Spec {
        name: STEADY,
        about: "devices that write at a fixed rate → line in a file sink",
        unit: "changes/s",
        higher_is_better: true,
        baseline: Baseline::None,
        checks: &[Check::LatencyAtMost(P99_MS_MAX), Check::NothingLost],
    },
    cost(LEADER_CPU, "the leader's CPU time per change at that load", "µs", &[]),
    cost(LEADER_MEMORY, "the leader's resident memory at that load", "MiB", &[]),
    cost(DATAGRAMS, "UDP datagrams per change at that load, in both directions", "datagrams", &[]),
    cost(INFREQUENT, "the leader's CPU time per change at a fifth of that load", "µs", &[]),
    size(0),
    size(1),
    size(2),
    size(3),
    size(4),
    size(5),
    size(6),
    cost(
        FAILOVER,
        "kill -9 of the leader at that load → every device delivers again",
        "s",
        &[Check::MaxAtMost(10.0, "s"), Check::NothingLost],
    ),
    cost(SUSTAINED, "the p99 of the worst minute of a long run at that load", "ms", LATENCY),
    cost(SITE_SUSTAINED, "the same under a site's load", "ms", LATENCY),
    Spec {
        higher_is_better: true,
        ..cost(
            CAPACITY,
            "the most devices with a p99 of at most 250 ms under a site's load: Postgres compared with files",
            "devices",
            &[Check::RatioAtLeast(0.666)],
        )
    },
    cost(LARGE_FORMATION, "the p99 of one formation that has half of the devices", "ms", LATENCY),
    cost(OTHER_FORMATIONS, "the p99 of the other formations meanwhile", "ms", LATENCY),
    cost(
        RELAYS,
        "the leader's CPU time per write, if devices relay for each other every 5 s, as peat-mesh does",
        "µs",
        RELAYING,
    ),
    cost(RELAYS_EVENTS, "events per write of those devices", "events", EVENTS),
    cost(
        FLOODING,
        "the leader's CPU time per write, if devices relay each change at once, as peat-node does",
        "µs",
        RELAYING,
    ),
    cost(FLOODING_EVENTS, "events per write of those devices", "events", EVENTS),
    Spec {
        baseline: Baseline::Samod,
        ..cost(
            SAMOD,
            "CPU time per change: three nodes compared with one unreplicated sync server in Rust",
            "µs",
            &[Check::RatioAtMost(1.0), Check::NothingLost],
        )
    },
    Spec {
        baseline: Baseline::AutomergeRepo,
        ..cost(
            AUTOMERGE_REPO,
            "CPU time per change: three nodes compared with one unreplicated sync server on Node.js",
            "µs",
            &[Check::RatioAtMost(1.0 / 3.0), Check::NothingLost],
        )
    },
    cost(
        FLOOR,
        "CPU time per change: three nodes compared with only receiving over QUIC and applying to Automerge",
        "µs",
        &[Check::RatioAtMost(1.25)],
    ),
    cost(
        DOCUMENTS,
        "the leader's peak resident memory while every formation is filled with documents",
        "MiB",
        &[Check::MaxAtMost(MEMORY_MIB_MAX, "MiB"), Check::NothingLost],
    ),
    Spec {
        higher_is_better: true,
        ..cost(
            HOT_DOCUMENTS,
            "frequently updated small documents per GiB of the memory budget",
            "documents",
            &[Check::MedianAtLeast(50_000.0)],
        )
    },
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
    cost(
        DISK,
        "compacted SST files per change on each node, for its history and the journal",
        "bytes",
        &[Check::MaxAtMost(250.0, "bytes")],
    ),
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
