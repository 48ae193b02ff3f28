//! Which faults a run gets, and when: a pure function of the seed.

use serde::{Deserialize, Serialize};

use super::Class;
use crate::random::Random;

/// A scheduled fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// The fault's number in the schedule.
    pub number: usize,
    /// The kind of fault to install.
    pub class: Class,
    /// The fault's variant; `None` lets `seed` choose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
    /// When the fault starts, in milliseconds after the warm-up. Faults in one lane never overlap: a fault
    /// waits for the previous one to finish.
    pub at_ms: u64,
    /// How long the fault stays installed.
    pub lasts_ms: u64,
    /// The seed that chooses the fault's targets and parameters.
    pub seed: u64,
}

impl PlannedFault {
    /// Describes the fault briefly, before its targets are known.
    #[must_use]
    pub fn describe(&self) -> String {
        let variant = self.variant.as_deref().map(|variant| format!(" ({variant})"));
        format!("{}{} for {} ms", self.class.name(), variant.unwrap_or_default(), self.lasts_ms)
    }
}

/// All faults of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Node faults, which run sequentially.
    pub nodes: Vec<PlannedFault>,
    /// Network, clock and sink faults, which may overlap with node faults.
    pub around: Vec<PlannedFault>,
    /// Rollbacks of destinations, which may overlap with all other faults.
    #[serde(default)]
    pub destinations: Vec<PlannedFault>,
}

impl Schedule {
    /// Returns all faults, ordered by start time.
    #[must_use]
    pub fn all(&self) -> Vec<&PlannedFault> {
        let mut all: Vec<_> =
            self.nodes.iter().chain(&self.around).chain(&self.destinations).collect();
        all.sort_by_key(|planned| (planned.at_ms, planned.number));
        all
    }

    /// Returns the schedule with only the faults for which `keep` returns `true`.
    #[must_use]
    pub fn only(&self, keep: impl Fn(&PlannedFault) -> bool) -> Self {
        let some =
            |lane: &[PlannedFault]| lane.iter().filter(|planned| keep(planned)).cloned().collect();
        Self {
            nodes: some(&self.nodes),
            around: some(&self.around),
            destinations: some(&self.destinations),
        }
    }
}

/// The pause in which a node recovers from a fault. With a shorter pause, faults of a minority
/// would add up to a majority.
const RECOVERY_MS: u64 = 2_500;
/// The time that is set aside for the log to be purged, after which a node needs a snapshot.
const ISOLATION_MS: u64 = 9_000;
/// The time that is set aside for a rollback itself, which may restart a server.
const ROLLBACK_MS: u64 = 5_000;

/// The variant of `slow-link` that affects the devices. It lasts long enough for their connections to time out.
pub(crate) const RADIO: &str = "radio";

/// Generates a schedule of these classes that fills `length_ms`. Each class occurs once before any repeats.
#[must_use]
pub fn schedule(classes: &[Class], length_ms: u64, random: &mut Random) -> Schedule {
    let mut schedule = Schedule::default();
    let mut number = 0;
    let lane_of = |class: Class| match class {
        Class::DestinationRollback => 2,
        _ => usize::from(class.may_overlap()),
    };
    let lanes = [&mut schedule.nodes, &mut schedule.around, &mut schedule.destinations];
    for (index, lane) in lanes.into_iter().enumerate() {
        let classes: Vec<_> =
            classes.iter().copied().filter(|class| lane_of(*class) == index).collect();
        let mut waiting: Vec<Class> = Vec::new();
        let mut at_ms = random.between(0, 1_000);
        while at_ms < length_ms && !classes.is_empty() {
            if waiting.is_empty() {
                waiting.clone_from(&classes);
                random.shuffle(&mut waiting);
            }
            let Some(class) = waiting.pop() else { break };
            let is_radio = class == Class::SlowLink
                && lane.iter().filter(|planned| planned.class == class).count() % 2 == 0;
            let lasts_ms = match class {
                _ if is_radio => random.between(10_000, 30_000),
                Class::SnapshotInstall => ISOLATION_MS,
                Class::RollingRestart | Class::Membership => random.between(3_000, 6_000),
                _ => random.between(800, 5_000),
            };
            let seed = random.number();
            let variant = is_radio.then(|| RADIO.to_owned());
            lane.push(PlannedFault { number, class, variant, at_ms, lasts_ms, seed });
            number += 1;
            at_ms += lasts_ms + random.between(RECOVERY_MS / 2, RECOVERY_MS * 3 / 2);
            at_ms += if class == Class::DestinationRollback { ROLLBACK_MS } else { 0 };
        }
    }
    schedule
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    #[test]
    fn schedule_is_deterministic_and_includes_every_class() {
        let make = |seed| schedule(Class::value_variants(), 300_000, &mut Random::seeded(seed));
        let one = make(7);
        assert_eq!(one, make(7));
        assert_ne!(one, make(8));
        for class in Class::value_variants() {
            assert!(one.all().iter().any(|planned| planned.class == *class), "{class:?}");
        }
        for lane in [&one.nodes, &one.around, &one.destinations] {
            let apart = |pair: &[PlannedFault]| pair[0].at_ms + pair[0].lasts_ms < pair[1].at_ms;
            assert!(lane.windows(2).all(apart), "{lane:#?}");
        }
    }
}
