//! Planted bugs, each with the checker that must object: a suite that can't see a known bug won't
//! see an unknown one.
//!
//! The gateway must be built with them (`cargo build --features mutants --target-dir …`); a release build refuses to be.

use anyhow::{Result, bail};

use crate::check::Verdict;
use crate::modes::{attempt, settings};
use crate::nemesis::{Class, schedule};
use crate::random::Random;
use crate::terminal::{Options, say};

/// A bug that can be planted.
pub struct Mutant {
    /// What `PG_JEPSEN_MUTANT` is set to.
    pub name: &'static str,
    /// What the gateway does wrong with this bug, in words for the report.
    pub does: &'static str,
    /// Checkers of which one must object.
    pub caught_by: &'static [&'static str],
    /// Classes of faults that make the bug show.
    pub faults: &'static [Class],
}

/// Every planted bug.
pub const MUTANTS: [Mutant; 18] = [
    Mutant {
        name: "AcknowledgedBeforeSync",
        does: "an append counts as durable before it is synced",
        // Usually a leader meets a follower that has lost acknowledged entries, and ends.
        caught_by: &["processes", "versions", "linear", "audit", "state"],
        faults: &[Class::PowerCut, Class::PowerCutAtSync],
    },
    Mutant {
        name: "StaleReadAsLinearizable",
        does: "a linearizable read is answered from what the node has",
        caught_by: &["versions", "linear"],
        faults: &[Class::Partition, Class::SlowLink],
    },
    Mutant {
        name: "LeaderUnconfirmed",
        does: "a leader takes its own word for a quorum's when it answers reads",
        caught_by: &["versions", "linear"],
        faults: &[Class::Partition, Class::Pause],
    },
    Mutant {
        name: "OldEpochAccepted",
        does: "a deposed leader goes on, and its work is taken",
        caught_by: &["cursors", "leaders", "delivery"],
        faults: &[Class::Pause, Class::Partition, Class::TransferStorm],
    },
    Mutant {
        name: "UnknownTriedAgain",
        does: "a write of unknown outcome is made again without the client's asking",
        caught_by: &["audit", "versions", "linear"],
        faults: &[Class::Kill, Class::Partition, Class::TransferStorm],
    },
    Mutant {
        name: "CursorBeforeDelivery",
        does: "a cursor moves when a delivery begins",
        caught_by: &["cursors", "delivery"],
        faults: &[Class::Sink, Class::Kill],
    },
    Mutant {
        name: "RefusalAsDelivery",
        does: "an event that a sink refuses is taken for delivered",
        caught_by: &["cursors", "delivery"],
        faults: &[Class::Sink],
    },
    Mutant {
        name: "RetryBehindOthers",
        does: "a delivery that failed goes behind those that wait",
        caught_by: &["delivery"],
        faults: &[Class::Sink],
    },
    Mutant {
        name: "KeyLogged",
        does: "the key that seals secrets is logged",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "AuditEntryLeftOut",
        does: "now and then an entry of the audit log isn't written",
        caught_by: &["audit"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "SecretsNotSealed",
        does: "secrets are stored as they are",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "VoteNotSaved",
        does: "a vote is given, and never written down",
        caught_by: &["leaders", "versions", "linear", "processes"],
        faults: &[Class::MajorityShift],
    },
    Mutant {
        name: "ReplicatedWhenSent",
        does: "a write is acknowledged when it is sent to the others, before they have it",
        caught_by: &["versions", "linear", "audit", "state"],
        faults: &[Class::Partition, Class::Kill],
    },
    Mutant {
        name: "CursorNotReplicated",
        does: "what sinks have acknowledged stays in the leader's memory",
        caught_by: &["cursors", "liveness"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "SnapshotIncomplete",
        does: "snapshots leave out the rows of documents",
        caught_by: &["state", "processes", "liveness"],
        faults: &[Class::Wipe, Class::SnapshotInstall],
    },
    Mutant {
        name: "TokenUseForgotten",
        does: "that an enrolment token was used isn't written",
        caught_by: &["tokens"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "LinksInClear",
        does: "nodes talk without TLS, whatever certificates they have",
        caught_by: &["secrets"],
        faults: &[Class::Kill],
    },
    Mutant {
        name: "LossIgnored",
        does: "a node that has lost what it had synced goes on as if it had not",
        caught_by: &["processes", "state", "versions", "linear", "audit", "liveness"],
        faults: &[Class::BitFlip],
    },
];

/// The most runs that are spent on catching one planted bug.
const RUNS_MAX: u64 = 4;
/// Seconds with faults in each run.
const CHAOS_S: u64 = 25;

/// Plants each bug until it is caught, and shows the table; `true` where all were.
///
/// # Errors
/// See [`attempt`]; or a name is unknown.
pub fn run(options: &Options, only: &[String]) -> Result<Verdict> {
    if let Some(name) = only.iter().find(|name| MUTANTS.iter().all(|mutant| mutant.name != **name))
    {
        bail!("there is no planted bug {name}");
    }
    let mut missed = 0;
    say("| planted bug | what it does | caught by | after |\n|---|---|---|---|")?;
    for mutant in MUTANTS
        .iter()
        .filter(|mutant| only.is_empty() || only.iter().any(|name| name == mutant.name))
    {
        let caught = plant(mutant, options)?;
        missed += usize::from(caught.is_none());
        let (by, after) = caught.map_or_else(
            || ("**nobody**".to_owned(), String::new()),
            |(by, after)| (by, format!("{after:.0} s")),
        );
        say(&format!("| `{}` | {} | {by} | {after} |", mutant.name, mutant.does))?;
    }
    Ok(if missed == 0 { Verdict::True } else { Verdict::False })
}

/// The checkers that objected, and after how many seconds of running clusters.
fn plant(mutant: &Mutant, options: &Options) -> Result<Option<(String, f64)>> {
    let mut took = 0.0;
    for number in 0..RUNS_MAX {
        let seed = options.seed.unwrap_or(1) + number;
        let mut settings = settings(options, "mutant", seed)?;
        settings.mutant = Some(mutant.name.to_owned());
        settings.chaos_s = options.seconds.unwrap_or(CHAOS_S);
        let length_ms = settings.chaos_s * 1_000;
        settings.schedule = schedule(mutant.faults, length_ms, &mut Random::seeded(seed));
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
