//! History checkers. They do no I/O, share no code with the product, and have their own model.
//!
//! | checker | what must hold |
//! |---|---|
//! | `versions` | the log indexes in responses are consistent with every register's history |
//! | `linear` | a search finds a linearization of every register's history, without using indexes |
//! | `porcupine` | Porcupine finds one too; not in [`all`], because it is a separate program |
//! | `watch` | `/watch` reports every change or a reset: ordered, unique, reliable, resumable, atomic and bookmarkable |
//! | `journal` | the journal stream has every event that isn't trimmed, once and in order, across reconnections |
//! | `atomic` | a tenant and its records are deleted atomically |
//! | `tokens` | a token admits as many devices as it allows, and no use is lost |
//! | `delivery` | every mesh node change reaches every sink, in order per document, and no other does; duplicates are byte-identical |
//! | `content` | a latest-only document matches its device or is marked diverged; replaying each sink gives the same |
//! | `relays` | with couriers, relay chains, late tombstones and expiry, a document never goes back, diverges or expires early |
//! | `lifecycle` | what was erased, revoked or rotated stays so, also in a restored backup |
//! | `completeness` | a formation is `complete` only with every document of the bursts that have begun to arrive |
//! | `destinations` | Kafka, Redis and Postgres have every event or a repair's snapshot; `before` is the previous `after`; the last value per key equals the API |
//! | `cursors` | a cursor moves backward only in a recorded repair, and never advances past what its sink has acknowledged |
//! | `leaders` | one leader per term, one node per epoch, and a deposed leader's late deliveries don't count |
//! | `audit` | each mutation has exactly one entry; the hash chains verify and are identical on all nodes |
//! | `secrets` | no secret appears on a disk, in traffic between nodes or in a log |
//! | `state` | nodes at the same applied index have the same state |
//! | `processes` | no process panicked, and none exited except because of a fault |
//! | `liveness` | after healing, the cluster makes progress and all events are delivered |
//! | `coverage` | every required fault was installed, and clients were served while faults were active |
//!
//! A checker that can't decide reports `unknown`, never `true`. A run's verdict is the worst of all checkers.

mod atomic;
mod audit;
mod cbor;
mod completeness;
mod content;
mod coverage;
mod cursors;
mod delivery;
pub(crate) mod destinations;
mod journal;
mod leaders;
mod lifecycle;
mod linear;
mod liveness;
mod observed;
pub(crate) mod porcupine;
mod registers;
mod relays;
mod repairs;
mod tokens;
mod versions;
mod watch;

use serde::{Deserialize, Serialize};

use crate::history::{Event, operations};

pub use linear::{Decision, SearchResult, search};
pub use registers::{Action, RegisterHistories, Step};

/// A checker's result, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The guarantee held.
    True,
    /// The checker can't decide, or had too little data.
    Unknown,
    /// The guarantee was violated.
    False,
}

/// What one checker found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The checker's name in reports.
    pub checker: String,
    /// Whether the checker's guarantee held.
    pub verdict: Verdict,
    /// Number of items checked.
    pub checked: u64,
    /// The unit of `checked`, for reports.
    pub unit: String,
    /// The violations found, up to `PROBLEMS_MAX`.
    pub problems: Vec<Problem>,
    /// Total number of violations, including any omitted from `problems`.
    pub problems_total: usize,
    /// Why the verdict is unknown, and any other remarks.
    pub notes: Vec<String>,
}

/// A violation of a checker's guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// A one-sentence description of the violation.
    pub says: String,
    /// The events that show the violation, by index.
    pub events: Vec<u64>,
}

/// Maximum number of problems kept per checker. The first ones are the most informative.
const PROBLEMS_MAX: usize = 20;

/// The faults that a run must include to get the verdict `true`.
#[derive(Clone, Debug, Default)]
pub struct Requirements {
    /// The classes of faults that must have been installed.
    pub faults: Vec<String>,
}

impl Finding {
    fn new(checker: &str, unit: &str) -> Self {
        Self {
            checker: checker.to_owned(),
            verdict: Verdict::True,
            checked: 0,
            unit: unit.to_owned(),
            problems: Vec::new(),
            problems_total: 0,
            notes: Vec::new(),
        }
    }

    fn violation(&mut self, message: impl Into<String>, events: &[u64]) {
        self.verdict = Verdict::False;
        self.problems_total += 1;
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(Problem { says: message.into(), events: events.to_vec() });
        }
    }

    fn unknown(&mut self, reason: impl Into<String>) {
        self.verdict = self.verdict.max(Verdict::Unknown);
        self.notes.push(reason.into());
    }

    /// Downgrades the verdict to `unknown` if nothing was checked.
    fn unknown_if_empty(mut self) -> Self {
        if self.checked == 0 && self.verdict == Verdict::True {
            let nothing = format!("there were no {} to check", self.unit);
            self.unknown(nothing);
        }
        self
    }
}

/// Runs every checker.
#[must_use]
pub fn all(events: &[Event], demands: &Requirements) -> Vec<Finding> {
    let operations = operations(events);
    let registers = registers::of(&operations);
    let versions = versions::check(&registers);
    let linear = linear::check(&registers, &versions);
    let mut findings = vec![
        versions.finding,
        linear,
        atomic::check(&operations),
        tokens::check(&operations),
        delivery::check(events),
        content::check(events),
        destinations::check(events),
        cursors::check(events),
        leaders::check(events),
        audit::check(events, &operations),
        observed::secrets(events),
        observed::state(events),
        observed::processes(events),
        liveness::check(events),
        coverage::check(events, &operations, demands),
    ];
    findings.extend(watch::check(events, &operations, &registers));
    findings.extend(journal::check(events));
    findings.extend(completeness::check(events));
    findings.extend(relays::check(events));
    findings.extend(lifecycle::check(events));
    findings
}

/// Returns the worst verdict.
#[must_use]
pub fn verdict(findings: &[Finding]) -> Verdict {
    findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Unknown)
}
