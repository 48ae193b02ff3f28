//! All kinds of alarms, including those that the released [`AlarmCode`] lacks.

use crate::health::AlarmCode;

macro_rules! added_alarms {
    ($($(#[$doc:meta])* $alarm:ident = $name:literal,)*) => {
        /// The alarms that were added after [`AlarmCode`] was released, which is exhaustive and so can't grow.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum AddedAlarm { $($(#[$doc])* $alarm,)* }

        /// Their stable names, in order.
        const ADDED_NAMES: &[&str] = &[$($name,)*];
    };
}

added_alarms! {
    /// RocksDB has stopped accepting writes. This node neither leads nor campaigns.
    StorageStalled = "storage_stalled",
    /// A flush or a compaction has failed, or a scrub could not read the disk.
    StorageError = "storage_error",
    /// This node hears from the leader, but can't connect to it. It isn't ready.
    LeaderUnreachable = "leader_unreachable",
    /// The round trip to a quorum is too long for the election timeouts.
    SlowNetwork = "slow_network",
    /// This node is catching up from a snapshot. It isn't ready.
    ReceivingSnapshot = "receiving_snapshot",
    /// The snapshot that this node needs doesn't fit on its disk. It isn't ready.
    SnapshotNoSpace = "snapshot_no_space",
    /// The cluster's clock has jumped ahead, and deletions by age are on hold.
    ClockJumped = "clock_jumped",
    /// The cluster's clock is ahead of the nodes' clocks.
    ClockAhead = "clock_ahead",
}

/// Any alarm, by its position in [`alarm_names`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AlarmKind(usize);

impl From<AlarmCode> for AlarmKind {
    fn from(code: AlarmCode) -> Self {
        Self(code as usize)
    }
}

impl From<AddedAlarm> for AlarmKind {
    fn from(alarm: AddedAlarm) -> Self {
        Self(AlarmCode::ALL.len() + alarm as usize)
    }
}

impl AlarmKind {
    pub(crate) fn name(self) -> &'static str {
        alarm_names().nth(self.0).expect("every kind has a name")
    }

    pub(crate) const fn bit(self) -> u32 {
        1 << self.0
    }

    /// The alarms that keep a node from leading and from serving, the most serious first.
    pub(crate) fn disabling() -> [Self; 3] {
        [
            AlarmCode::Damaged.into(),
            AlarmCode::DiskStalled.into(),
            AddedAlarm::StorageStalled.into(),
        ]
    }
}

/// Returns the codes of all alarms that this build can raise.
pub fn alarm_names() -> impl Iterator<Item = &'static str> {
    AlarmCode::ALL.into_iter().map(AlarmCode::name).chain(ADDED_NAMES.iter().copied())
}

/// Whether the alarm with this code keeps a node from leading and from serving.
pub fn is_disabling(code: &str) -> bool {
    AlarmKind::disabling().iter().any(|kind| kind.name() == code)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_alarm_has_a_unique_name_and_a_bit() {
        let names: BTreeSet<_> = alarm_names().collect();
        assert_eq!(names.len(), alarm_names().count());
        assert!(names.len() <= u32::BITS as usize);
        assert!(AlarmCode::ALL.iter().all(|code| AlarmKind::from(*code).name() == code.name()));
    }

    #[test]
    fn every_alarm_is_in_the_runbook() {
        let page = include_str!("../../docs/operations/alarms.md");
        for name in alarm_names() {
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}
