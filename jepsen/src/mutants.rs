//! Injected bugs, each with the checkers that must detect it. A suite that misses a known bug would also
//! miss an unknown one.
//!
//! The gateway must be built with them (`cargo build --features mutants --target-dir …`). Release builds
//! reject this feature.

use anyhow::{Result, bail};

use crate::check::Verdict;
use crate::modes::{attempt, destinations, settings};
use crate::nemesis::{Class, schedule};
use crate::random::Random;
use crate::terminal::{Options, print_line};

/// A bug that can be injected.
pub struct Mutant {
    /// What `PG_JEPSEN_MUTANT` is set to.
    pub name: &'static str,
    /// A description of the bug, for the report.
    pub does: &'static str,
    /// At least one of these checkers must fail.
    pub caught_by: &'static [&'static str],
    /// Fault classes that expose the bug.
    pub faults: &'static [Class],
}

/// All injectable bugs.
pub const MUTANTS: [Mutant; 18] = [
    Mutant {
        name: "AcknowledgedBeforeSync",
        does: "an append counts as durable before it is synced",
        // Usually the leader detects that a follower has lost acknowledged entries, and exits.
        // Its peers remember the lost entries, so the node takes its disk for rolled back and goes out of service.
        caught_by: &["processes", "versions", "linear", "audit", "state", "liveness"],
        faults: &[Class::PowerCutAtSync],
    },
    Mutant {
        name: "StaleReadAsLinearizable",
        does: "a linearizable read is served from the node's local state",
        caught_by: &["versions", "linear"],
        faults: &[Class::Partition, Class::SlowLink],
    },
    Mutant {
        name: "LeaderUnconfirmed",
        does: "a leader serves reads without confirming its leadership with a quorum",
        caught_by: &["versions", "linear"],
        faults: &[Class::Partition, Class::Pause],
    },
    Mutant {
        name: "OldEpochAccepted",
        does: "a deposed leader keeps working, and its writes are accepted",
        caught_by: &["cursors", "leaders", "delivery"],
        faults: &[Class::Pause, Class::Partition, Class::TransferStorm],
    },
    Mutant {
        name: "UnknownTriedAgain",
        does: "a write with an unknown outcome is retried without the client requesting it",
        caught_by: &["audit", "versions", "linear"],
        // The leader must fail after replicating a write, and before responding.
        faults: &[Class::Kill],
    },
    Mutant {
        name: "CursorBeforeDelivery",
        does: "a cursor advances when a delivery starts",
        caught_by: &["cursors", "delivery"],
        faults: &[Class::Sink, Class::Kill],
    },
    Mutant {
        name: "RefusalAsDelivery",
        does: "an event that a sink rejects is treated as delivered",
        caught_by: &["cursors", "delivery"],
        faults: &[Class::Sink],
    },
    Mutant {
        name: "RetryBehindOthers",
        does: "a failed delivery is requeued after the pending ones",
        caught_by: &["delivery"],
        faults: &[Class::Sink],
    },
    Mutant {
        name: "KeyLogged",
        does: "the key that encrypts secrets is logged",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "AuditEntryLeftOut",
        does: "an audit log entry is occasionally not written",
        caught_by: &["audit"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "SecretsNotSealed",
        does: "secrets are stored in plaintext",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "VoteNotSaved",
        does: "a vote is granted but never persisted",
        // Its peers remember the term, so the node takes its disk for rolled back and goes out of service.
        caught_by: &["leaders", "versions", "linear", "processes", "liveness"],
        faults: &[Class::MajorityShift],
    },
    Mutant {
        name: "ReplicatedWhenSent",
        does: "a write is acknowledged once it is sent to the followers, before they have stored it",
        // Usually a follower reports that it lacks an entry that counts as replicated, and the leader exits.
        caught_by: &["processes", "versions", "linear", "audit", "state"],
        faults: &[Class::Partition, Class::Kill],
    },
    Mutant {
        name: "CursorNotReplicated",
        does: "sink acknowledgments are kept only in the leader's memory",
        caught_by: &["cursors", "liveness"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "SnapshotIncomplete",
        does: "snapshots omit document rows",
        caught_by: &["state", "processes", "liveness"],
        faults: &[Class::Wipe, Class::SnapshotInstall],
    },
    Mutant {
        name: "TokenUseForgotten",
        does: "the use of an enrollment token is not recorded",
        caught_by: &["tokens"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "LinksInClear",
        does: "nodes communicate without TLS even if they have certificates",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "LossIgnored",
        does: "a node that has lost synced data continues as if it had not",
        caught_by: &["processes", "state", "versions", "linear", "audit", "liveness"],
        faults: &[Class::BitFlip],
    },
];

/// Maximum number of runs spent on detecting one injected bug.
const RUNS_MAX: u64 = 4;
/// Duration of the fault phase in each run.
const CHAOS_S: u64 = 25;

/// Runs with each bug until it is detected, and prints a table. The verdict is `true` if all were detected.
///
/// # Errors
/// See [`attempt`]; or a name is unknown.
pub fn run(options: &Options, only: &[String]) -> Result<Verdict> {
    if let Some(name) = only.iter().find(|name| MUTANTS.iter().all(|mutant| mutant.name != **name))
    {
        bail!("unknown bug name: {name}");
    }
    let mut missed = 0;
    print_line("| injected bug | effect | detected by | after |\n|---|---|---|---|")?;
    for mutant in MUTANTS
        .iter()
        .filter(|mutant| only.is_empty() || only.iter().any(|name| name == mutant.name))
    {
        let caught = inject(mutant, options)?;
        missed += usize::from(caught.is_none());
        let (by, after) = caught.map_or_else(
            || ("**not detected**".to_owned(), String::new()),
            |(by, after)| (by, format!("{after:.0} s")),
        );
        print_line(&format!("| `{}` | {} | {by} | {after} |", mutant.name, mutant.does))?;
    }
    Ok(if missed == 0 { Verdict::True } else { Verdict::False })
}

/// Returns the checkers that detected the bug, and the total run time in seconds until they did.
fn inject(mutant: &Mutant, options: &Options) -> Result<Option<(String, f64)>> {
    let mut took = 0.0;
    for number in 0..RUNS_MAX {
        let seed = options.seed.unwrap_or(1) + number;
        let mut settings = settings(options, "mutant", seed)?;
        settings.mutant = Some(mutant.name.to_owned());
        settings.destinations = destinations(options, &[]);
        settings.chaos_s = options.seconds.unwrap_or(CHAOS_S);
        let length_ms = settings.chaos_s * 1_000;
        settings.schedule = schedule(mutant.faults, length_ms, &mut Random::seeded(seed));
        // A random kill rarely causes a failover while a request is in flight, so later runs always kill the leader.
        for planned in &mut settings.schedule.nodes {
            if number > 0 && planned.class == Class::Kill {
                planned.variant = Some("leader".to_owned());
            }
        }
        let directory = options.out.join(format!("mutant-{}-{seed}", mutant.name));
        let results = attempt(&settings, &directory)?;
        took += results.figures.length_s;
        let objects = results.findings.iter().filter(|finding| finding.verdict == Verdict::False);
        let objects: Vec<_> = objects.map(|finding| finding.checker.as_str()).collect();
        if objects.iter().any(|checker| mutant.caught_by.contains(checker)) {
            return Ok(Some((objects.join(", "), took)));
        }
    }
    Ok(None)
}
