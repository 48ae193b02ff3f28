//! Checks registers for linearizability by searching for an order that explains the history,
//! without using log indexes.
//!
//! The algorithm is Wing and Gong's, with Lowe's cache of visited states ("Testing for
//! linearizability", 2017). The search is exponential when many operations overlap, so the workloads keep
//! each register's history short and its clients few. A search that takes too long reports `unknown`.
//!
//! Operations with an unknown outcome stay open indefinitely and may be omitted from the order. Such a
//! write can't explain any other operation if its value was never read, so it is dropped up front.
//! Otherwise, a handful of them would make the search intractable.

use std::collections::{BTreeMap, HashSet};

use super::registers::{Action, RegisterHistories, Step};
use super::versions::Versions;
use super::{Finding, Verdict};
use crate::history::Outcome;

/// Maximum number of steps in one search.
const STEPS_MAX: u64 = 3_000_000;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// An order of the operations explains the history.
    Linearizable,
    /// No order of the operations explains the history.
    Not {
        /// The number of operations in the longest order that was found.
        explained: usize,
        /// The operation that no order explains after that.
        stuck: u64,
    },
    /// The search ran out of steps without a result.
    GaveUp,
}

/// The verdict of a search, and the search's cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchResult {
    /// Whether an order was found that explains the history.
    pub decision: Decision,
    /// How many steps the search took.
    pub steps: u64,
}

pub(super) fn check(registers: &RegisterHistories, versions: &Versions) -> Finding {
    let mut finding = Finding::new("linear", "operations");
    let mut given_up = 0;
    for (key, steps) in registers {
        finding.checked += steps.len() as u64;
        let in_order = versions.explains(key);
        match search(steps).decision {
            Decision::Linearizable => {
                if !in_order {
                    // The two checkers don't contradict each other here: indexes can be wrong while
                    // values are right.
                    finding
                        .notes
                        .push(format!("{key}: only the indexes are wrong, not the values"));
                }
            }
            Decision::Not { explained, stuck } => {
                let description = steps.iter().find(|step| step.event == stuck).map(Step::describe);
                let mut message = format!(
                    "{key}: no order explains the {} after {explained} other operations",
                    description.unwrap_or_default()
                );
                // If the log index went backward across registers, each register may still look correct by itself.
                if in_order && versions.finding.verdict == Verdict::True {
                    message.push_str(
                        "; the `versions` checker disagrees, so one of the two has a bug",
                    );
                }
                finding.violation(message, &[stuck]);
            }
            Decision::GaveUp => given_up += 1,
        }
    }
    if given_up > 0 {
        finding.unknown(format!("{given_up} registers took more than {STEPS_MAX} steps"));
    }
    debug_assert!(finding.verdict != Verdict::False || finding.problems_total > 0);
    finding.unknown_if_empty()
}

/// An operation in the form that the search uses: values are numbers, and 0 means absent.
#[derive(Clone, Copy)]
enum Op {
    Create(u32),
    Write(u32),
    Cas(u32, u32),
    Delete,
    Read(u32),
}

/// Searches for a linearization of one register's operations. The register initially doesn't exist.
#[must_use]
pub fn search(steps: &[Step]) -> SearchResult {
    let read: HashSet<&str> = steps
        .iter()
        .filter_map(|step| match &step.action {
            Action::Read(value) => value.as_deref(),
            Action::Cas(from, _) if step.outcome != Outcome::Refused => Some(from),
            _ => None,
        })
        .collect();
    let counts = |step: &&Step| match step.outcome {
        Outcome::Refused => false,
        Outcome::Done => !step.stale,
        Outcome::Unknown => match &step.action {
            Action::Write(value) | Action::Cas(_, value) => read.contains(value.as_str()),
            Action::Create(_) | Action::Delete => true,
            Action::Read(_) => false,
        },
    };
    let steps: Vec<_> = steps.iter().filter(counts).collect();
    let mut numbers: BTreeMap<&str, u32> = BTreeMap::new();
    let ops: Vec<Op> = steps
        .iter()
        .map(|step| {
            let mut number = |value| {
                let next = u32::try_from(numbers.len() + 1).unwrap_or(u32::MAX);
                *numbers.entry(value).or_insert(next)
            };
            match &step.action {
                Action::Create(value) => Op::Create(number(value)),
                Action::Write(value) => Op::Write(number(value)),
                Action::Cas(from, to) => Op::Cas(number(from), number(to)),
                Action::Delete => Op::Delete,
                Action::Read(None) => Op::Read(0),
                Action::Read(Some(value)) => Op::Read(number(value)),
            }
        })
        .collect();
    Search::new(&steps, ops).run()
}

fn apply(op: Op, state: u32) -> Option<u32> {
    match op {
        Op::Create(value) => (state == 0).then_some(value),
        Op::Write(value) => (state != 0).then_some(value),
        Op::Cas(from, to) => (state == from).then_some(to),
        Op::Delete => (state != 0).then_some(0),
        Op::Read(value) => (state == value).then_some(state),
    }
}

/// Marks the end of the list of entries.
const END: usize = usize::MAX;

struct Search {
    ops: Vec<Op>,
    /// For each entry: its operation, and whether it is a call.
    entries: Vec<(usize, bool)>,
    /// For each operation: the indexes of its call and return entries.
    positions: Vec<(usize, Option<usize>)>,
    events: Vec<u64>,
    next: Vec<usize>,
    previous: Vec<usize>,
    head: usize,
    /// Number of completed operations that are not yet linearized.
    left: usize,
}

impl Search {
    fn new(steps: &[&Step], ops: Vec<Op>) -> Self {
        let mut times = Vec::new();
        for (op, step) in steps.iter().enumerate() {
            times.push((step.began, 0, op));
            if step.outcome == Outcome::Done {
                times.push((step.ended, 1, op));
            }
        }
        // At equal timestamps, calls sort before returns. The operations then overlap, which is the weaker
        // constraint.
        times.sort_unstable();
        let entries: Vec<_> = times.iter().map(|(_, side, op)| (*op, *side == 0)).collect();
        let mut positions = vec![(0, None); ops.len()];
        for (at, (op, is_call)) in entries.iter().enumerate() {
            if *is_call {
                positions[*op].0 = at;
            } else {
                positions[*op].1 = Some(at);
            }
        }
        let count = entries.len();
        Self {
            left: steps.iter().filter(|step| step.outcome == Outcome::Done).count(),
            events: steps.iter().map(|step| step.event).collect(),
            next: (1..=count).map(|at| if at == count { END } else { at }).collect(),
            previous: (0..count).map(|at| at.checked_sub(1).unwrap_or(END)).collect(),
            head: if count == 0 { END } else { 0 },
            ops,
            entries,
            positions,
        }
    }

    fn unlink(&mut self, at: usize) {
        let before = self.previous[at];
        let after = self.next[at];
        if before == END {
            self.head = after;
        } else {
            self.next[before] = after;
        }
        if after != END {
            self.previous[after] = before;
        }
    }

    /// Undoes the most recent [`Self::unlink`] that is still in effect.
    fn relink(&mut self, at: usize) {
        let before = self.previous[at];
        let after = self.next[at];
        if before == END {
            self.head = at;
        } else {
            self.next[before] = at;
        }
        if after != END {
            self.previous[after] = at;
        }
    }

    fn lift(&mut self, op: usize) {
        let (call, ended) = self.positions[op];
        self.unlink(call);
        if let Some(ended) = ended {
            self.unlink(ended);
            self.left -= 1;
        }
    }

    fn unlift(&mut self, op: usize) {
        let (call, ended) = self.positions[op];
        if let Some(ended) = ended {
            self.relink(ended);
            self.left += 1;
        }
        self.relink(call);
    }

    fn run(mut self) -> SearchResult {
        let mut state = 0;
        let mut done = vec![0_u64; self.ops.len().div_ceil(64)];
        let mut tried: HashSet<(Vec<u64>, u32)> = HashSet::new();
        let mut taken: Vec<(usize, u32)> = Vec::new();
        let mut at = self.head;
        let mut steps = 0;
        let mut best = (0, 0);
        while self.left > 0 {
            steps += 1;
            if steps > STEPS_MAX {
                return SearchResult { decision: Decision::GaveUp, steps };
            }
            let (op, is_call) = self.entries[at];
            if is_call {
                if let Some(after) = apply(self.ops[op], state) {
                    done[op / 64] |= 1 << (op % 64);
                    if tried.insert((done.clone(), after)) {
                        taken.push((op, state));
                        state = after;
                        self.lift(op);
                        at = self.head;
                        continue;
                    }
                    done[op / 64] &= !(1 << (op % 64));
                }
                at = self.next[at];
                continue;
            }
            // The order so far can't explain a completed operation, so an earlier choice was wrong.
            if taken.len() >= best.0 {
                best = (taken.len(), self.events[op]);
            }
            let Some((last, before)) = taken.pop() else {
                let (explained, stuck) = best;
                return SearchResult { decision: Decision::Not { explained, stuck }, steps };
            };
            state = before;
            done[last / 64] &= !(1 << (last % 64));
            self.unlift(last);
            at = self.next[self.positions[last].0];
        }
        SearchResult { decision: Decision::Linearizable, steps }
    }
}
