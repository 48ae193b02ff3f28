//! Statistics of a run: throughput, latency and periods of unavailability.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::history::{Event, Kind, Operation, Outcome, Payload, operations, phase};

const SECOND: u64 = 1_000_000_000;
const MILLISECOND: u64 = 1_000_000;
/// How long a fault may continue to affect writes after it is removed.
const FAULT_TAIL: u64 = 2 * SECOND;

/// Statistics of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Statistics {
    /// The run's length in seconds, without setup and checking.
    pub length_s: f64,
    /// Client operations that succeeded, or were correctly rejected because of the current state.
    pub done: u64,
    /// Operations that were rejected for lack of a leader or of capacity, or were never sent.
    pub refused: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// How many of the operations were acknowledged changes.
    pub changes: u64,
    /// Events that sinks received for the first time.
    pub delivered: u64,
    /// Duplicate deliveries.
    pub repeated: u64,
    /// Statistics for each second of the run.
    pub seconds: Vec<Second>,
    /// Faults, ordered by start time.
    pub faults: Vec<Fault>,
    /// The leaders over time, as the watcher saw them.
    pub leaders: Vec<LeaderPeriod>,
    /// Phases and their start times, in seconds.
    pub phases: Vec<(String, f64)>,
}

/// Client operations and deliveries in one second.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Second {
    /// Operations that succeeded, or were correctly rejected because of the current state.
    pub done: u64,
    /// Operations that were otherwise rejected, or were never sent.
    pub refused: u64,
    /// Operations with an unknown outcome, counted in the second in which they were sent.
    pub unknown: u64,
    /// The median latency of successful operations, in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile latency of successful operations, in milliseconds.
    pub p99_ms: f64,
    /// Events received by live sinks.
    pub delivered: u64,
}

/// A fault with its outcome.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// The fault's number in the schedule.
    pub number: usize,
    /// The name of the fault's class.
    pub class: String,
    /// The fault's targets, or why it was skipped.
    pub detail: String,
    /// `installed`, `skipped` or `indeterminate`.
    pub outcome: String,
    /// When the fault started, in seconds.
    pub began_s: f64,
    /// When the fault was removed, in seconds.
    pub ended_s: f64,
    /// The longest interval without an acknowledged change that started while the fault was active, in
    /// milliseconds.
    pub silence_ms: f64,
}

/// A period during which a node was the leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LeaderPeriod {
    /// The leader's name.
    pub name: String,
    /// The Raft term of this leadership.
    pub term: u64,
    /// When the node was first seen leading, in seconds of the run.
    pub from_s: f64,
    /// When the node was last seen leading, in seconds of the run.
    pub to_s: f64,
}

fn seconds(time: u64) -> f64 {
    (time / MILLISECOND) as f64 / 1_000.0
}

impl Statistics {
    /// Computes the statistics from a history.
    #[must_use]
    pub fn of(events: &[Event]) -> Self {
        let end = |event: &&Event| matches!(&event.what, Payload::Phase(name) if name == phase::DRAINED || name.starts_with(phase::STUCK));
        let end = events.iter().find(end).or_else(|| events.last()).map_or(0, |event| event.time);
        let mut figures = Self { length_s: seconds(end), ..Self::default() };
        figures.seconds = vec![Second::default(); usize::try_from(end / SECOND).unwrap_or(0) + 1];
        figures.clients(events);
        figures.observed(events);
        figures.faults(events);
        figures
    }

    fn clients(&mut self, events: &[Event]) {
        let mut latencies: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
        for operation in operations(events) {
            let is_change = match operation.asked.what {
                Payload::Create(_) | Payload::Write(_) | Payload::Cas(_) | Payload::Delete(_) => {
                    true
                }
                Payload::Read(_) | Payload::StaleRead(_) => false,
                _ => continue,
            };
            let at = usize::try_from(operation.began() / SECOND).unwrap_or(0);
            let Some(second) = self.seconds.get_mut(at) else { continue };
            match operation.outcome() {
                Outcome::Refused if is_expected_rejection(&operation) => {
                    second.done += 1;
                    self.done += 1;
                }
                Outcome::Done => {
                    second.done += 1;
                    self.done += 1;
                    self.changes += u64::from(is_change);
                    let took = operation.ended() - operation.began();
                    latencies.entry(at).or_default().push(took);
                }
                Outcome::Refused => {
                    second.refused += 1;
                    self.refused += 1;
                }
                Outcome::Unknown => {
                    second.unknown += 1;
                    self.unknown += 1;
                }
            }
        }
        for (at, mut latencies) in latencies {
            latencies.sort_unstable();
            let of = |percent: usize| {
                let place = (latencies.len() - 1) * percent / 100;
                (latencies[place] / 1_000) as f64 / 1_000.0
            };
            self.seconds[at].p50_ms = of(50);
            self.seconds[at].p99_ms = of(99);
        }
    }

    fn observed(&mut self, events: &[Event]) {
        let mut seen = HashSet::new();
        for event in events {
            match &event.what {
                Payload::Phase(name) => self.phases.push((name.clone(), seconds(event.time))),
                Payload::Delivery(delivery) => {
                    if seen.insert((&delivery.sink, &delivery.event)) {
                        self.delivered += 1;
                    } else {
                        self.repeated += 1;
                    }
                    let at = usize::try_from(event.time / SECOND).unwrap_or(0);
                    if let Some(second) = self.seconds.get_mut(at).filter(|_| delivery.live) {
                        second.delivered += 1;
                    }
                }
                Payload::Member(member) if member.role == "leader" => {
                    let now = seconds(event.time);
                    match self.leaders.iter_mut().rev().find(|led| led.term == member.term) {
                        Some(led) => led.to_s = now,
                        None => self.leaders.push(LeaderPeriod {
                            name: member.name.clone(),
                            term: member.term,
                            from_s: now,
                            to_s: now,
                        }),
                    }
                }
                _ => {}
            }
        }
    }

    fn faults(&mut self, events: &[Event]) {
        let is_change = |event: &&Event| {
            let what = &event.what;
            event.kind == Kind::Ok
                && matches!(
                    what,
                    Payload::Create(_) | Payload::Write(_) | Payload::Cas(_) | Payload::Delete(_)
                )
        };
        let changes: Vec<u64> = events.iter().filter(is_change).map(|event| event.time).collect();
        let mut open: HashMap<usize, (usize, u64)> = HashMap::new();
        for event in events {
            let Payload::Fault(seen) = &event.what else { continue };
            if event.kind == Kind::Invoke {
                continue;
            }
            if seen.step == "begin" {
                let outcome = match event.kind {
                    Kind::Ok => "installed",
                    Kind::Fail => "skipped",
                    _ => "indeterminate",
                };
                open.insert(seen.number, (self.faults.len(), event.time));
                self.faults.push(Fault {
                    number: seen.number,
                    class: seen.class.clone(),
                    detail: seen.detail.clone(),
                    outcome: outcome.to_owned(),
                    began_s: seconds(event.time),
                    ended_s: seconds(event.time),
                    silence_ms: 0.0,
                });
            } else if let Some((at, began)) = open.remove(&seen.number) {
                let silence = silence(&changes, began, event.time + FAULT_TAIL);
                let fault = &mut self.faults[at];
                fault.ended_s = seconds(event.time);
                fault.silence_ms = (silence / 1_000) as f64 / 1_000.0;
                if event.kind != Kind::Ok {
                    fault.outcome = "indeterminate".to_owned();
                    fault.detail =
                        format!("{}; failed to remove the fault: {}", fault.detail, seen.detail);
                }
            }
        }
    }

    /// Returns the percentage of client operations that were served.
    #[must_use]
    pub fn served_percent(&self) -> f64 {
        let all = self.done + self.refused + self.unknown;
        if all == 0 { 0.0 } else { self.done as f64 * 100.0 / all as f64 }
    }
}

/// Whether a rejection is the correct response: another client won a race, or the record doesn't exist.
fn is_expected_rejection(operation: &Operation<'_>) -> bool {
    let error = match &operation.last().what {
        Payload::Create(change)
        | Payload::Write(change)
        | Payload::Cas(change)
        | Payload::Delete(change) => change.error.as_deref(),
        _ => None,
    };
    ["404", "409", "412"].iter().any(|code| error.is_some_and(|error| error.starts_with(code)))
}

/// Returns the longest gap between acknowledged changes that starts in the span or is open at its start.
fn silence(changes: &[u64], from: u64, to: u64) -> u64 {
    let first = changes.partition_point(|time| *time < from);
    let mut before = from;
    let mut longest = 0;
    for time in &changes[first..] {
        longest = longest.max(time - before);
        before = *time;
        if *time > to {
            break;
        }
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_gap_counts_gaps_that_start_while_the_fault_is_active() {
        assert_eq!(silence(&[10, 20, 90, 95, 300], 15, 100), 205);
        assert_eq!(silence(&[10, 20, 90, 95, 300], 15, 80), 70);
        assert_eq!(silence(&[], 15, 80), 0);
    }
}
