//! Judges of a history. They do no IO, know nothing of the product's code, and have a model of their own.
//!
//! | checker | what must hold |
//! |---|---|
//! | `versions` | the log indexes that answers name explain every register's history |
//! | `linear` | a search finds an order that explains it, without looking at any index |
//! | `atomic` | what belongs to a tenant goes with it, at once |
//! | `tokens` | a token admits as many devices as it is made for, and no use is lost |
//! | `delivery` | every change of a mesh node is in every sink, per document in order, repeated only byte for byte |
//! | `content` | a latest-only document ends as its device has it, or is marked diverged; a replay of each sink gives the same |
//! | `cursors` | a cursor never goes back, and never passes what its sink has acknowledged |
//! | `leaders` | one leader a term, one node an epoch, and a deposed leader's late work counts for nothing |
//! | `audit` | each mutation has exactly one entry, in chains whose hashes are computed again, the same on all nodes |
//! | `secrets` | no secret is on a disk, between nodes or in a log |
//! | `state` | equal applied index, equal state |
//! | `processes` | nothing panicked, and nothing ended that no fault had ended |
//! | `liveness` | after healing, the cluster makes progress and everything arrives |
//! | `coverage` | every required fault was installed, and clients were served meanwhile |
//!
//! A checker that can't decide says `unknown`, never `true`. The verdict on a run is the worst of all.

mod atomic;
mod audit;
mod cbor;
mod content;
mod coverage;
mod cursors;
mod delivery;
mod leaders;
mod linear;
mod liveness;
mod observed;
mod registers;
mod tokens;
mod versions;

use serde::{Deserialize, Serialize};

use crate::history::{Event, operations};

pub use linear::{Decision, Searched, search};
pub use registers::{Action, Registered, Step};

/// What a checker says. The greater, the worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The promise held.
    True,
    /// The checker can't decide, or saw too little.
    Unknown,
    /// The promise was broken.
    False,
}

/// What one checker found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The checker's name in reports.
    pub checker: String,
    /// Whether the checker's promise held.
    pub verdict: Verdict,
    /// How many things the checker looked at.
    pub checked: u64,
    /// What `checked` counts, as a word for reports.
    pub unit: String,
    /// The violations found, up to `PROBLEMS_MAX`.
    pub problems: Vec<Problem>,
    /// The number of all violations, including any left out of `problems`.
    pub problems_total: usize,
    /// Why the verdict is unknown, or what else is worth knowing.
    pub notes: Vec<String>,
}

/// A violation of a checker's promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The violation, in a sentence.
    pub says: String,
    /// The events that show the violation, by index.
    pub events: Vec<u64>,
}

/// How many problems of one checker are kept: the first ones tell the most.
const PROBLEMS_MAX: usize = 20;

/// Which faults a run must have had for `true`.
#[derive(Clone, Debug, Default)]
pub struct Demands {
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

    fn wrong(&mut self, says: impl Into<String>, events: &[u64]) {
        self.verdict = Verdict::False;
        self.problems_total += 1;
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(Problem { says: says.into(), events: events.to_vec() });
        }
    }

    fn unknown(&mut self, why: impl Into<String>) {
        self.verdict = self.verdict.max(Verdict::Unknown);
        self.notes.push(why.into());
    }

    /// A checker that saw nothing proves nothing.
    fn needs_something(mut self) -> Self {
        if self.checked == 0 && self.verdict == Verdict::True {
            let nothing = format!("there were no {} to look at", self.unit);
            self.unknown(nothing);
        }
        self
    }
}

/// Asks every checker.
#[must_use]
pub fn all(events: &[Event], demands: &Demands) -> Vec<Finding> {
    let operations = operations(events);
    let registers = registers::of(&operations);
    let versions = versions::check(&registers);
    let linear = linear::check(&registers, &versions);
    vec![
        versions.finding,
        linear,
        atomic::check(&operations),
        tokens::check(&operations),
        delivery::check(events),
        content::check(events),
        cursors::check(events),
        leaders::check(events),
        audit::check(events, &operations),
        observed::secrets(events),
        observed::state(events),
        observed::processes(events),
        liveness::check(events),
        coverage::check(events, &operations, demands),
    ]
}

/// The worst verdict.
#[must_use]
pub fn verdict(findings: &[Finding]) -> Verdict {
    findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Unknown)
}
