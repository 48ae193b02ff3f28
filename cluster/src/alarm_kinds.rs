//! Every kind of alarm that a node can raise.

/// Defines [`AlarmKind`] from one list, so that no kind can lack a name or be missing from [`AlarmKind::ALL`].
macro_rules! alarm_kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// A kind of alarm. A node reports its alarms in this order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum AlarmKind { $($(#[$doc])* $kind,)* }

        impl AlarmKind {
            /// Every kind that this build can raise.
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// Returns the stable name that scripts, metrics and other nodes see.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }
        }
    };
}

alarm_kinds! {
    /// A sync of the data directory is stuck. This node neither leads nor campaigns.
    DiskStalled = "disk_stalled",
    /// This node's disk is nearly full.
    NoSpace = "no_space",
    /// So many voters are low on disk space that a quorum could run out. The leader rejects writes.
    QuorumNoSpace = "quorum_no_space",
    /// The nodes' states have diverged, and there is no majority to determine the correct one.
    StateDiffers = "state_differs",
    /// This node's data is corrupt or has diverged from the majority. It is permanently out of service.
    Damaged = "damaged",
    /// This node's clock is far from the voters' median: it neither leads nor campaigns.
    ClockWrong = "clock_wrong",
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
    /// The cluster's clock is ahead of the nodes' clocks, which are behind or were corrected after a jump.
    ClockAhead = "clock_ahead",
    /// The cluster requires the FIPS build, and this node runs the standard build.
    FipsRequired = "fips_required",
}

impl AlarmKind {
    /// The alarms that keep a node from leading and from serving, the most serious first.
    pub(crate) const DISABLING: [Self; 3] =
        [Self::Damaged, Self::DiskStalled, Self::StorageStalled];

    /// The alarms that only keep a node from serving, the most serious first.
    pub(crate) const UNREADY: [Self; 3] =
        [Self::SnapshotNoSpace, Self::ReceivingSnapshot, Self::LeaderUnreachable];

    /// Returns the kind with this name, or `None` if only another build knows it.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Whether this alarm keeps a node from leading and from serving.
    pub fn is_disabling(self) -> bool {
        Self::DISABLING.contains(&self)
    }

    pub(crate) const fn bit(self) -> u32 {
        1 << self as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_alarm_has_a_unique_name_and_a_bit() {
        for kind in AlarmKind::ALL {
            assert_eq!(AlarmKind::from_name(kind.name()), Some(*kind));
        }
        assert!(AlarmKind::ALL.len() <= u32::BITS as usize);
    }

    #[test]
    fn every_alarm_is_in_the_runbook() {
        let page = include_str!("../../docs/operations/alarms.md");
        for kind in AlarmKind::ALL {
            let name = kind.name();
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}
