//! The commands about the recovery log, and about a formation's uptime. Since cluster version 10.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, OrgId};
use crate::record::AccessDecision;
use crate::record::recovery::{RecoveryFact, RecoveryRecord};
use crate::record::uptime::Uptime;
use crate::version_gates::{LINEAGE_FROM, RECOVERY_LOG_FROM, SAFE_DEFAULTS_FROM};

/// A step of keeping or replaying the recovery log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeRecovery {
    /// A node keeps the log in this directory or bucket, so a restore of any later backup expects it.
    #[n(0)]
    AddDestination(#[n(0)] String),
    /// Applies a record, unless the state already has it. Rejected with: `quota_exceeded`.
    #[n(1)]
    Replay(#[n(0)] Box<RecoveryRecord>),
    /// Every record of the log that was written at this Unix time in ms has been applied.
    #[n(2)]
    FinishReplay(#[n(0)] u64),
    /// An operator allows the release although the log is missing.
    #[n(3)]
    Override,
    /// The cluster continues the one with this ID too, and so replays its log. Since cluster version 11.
    #[n(4)]
    AddPredecessor(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]),
    /// Applies a record about a role or a person, unless the state has a later one. Since cluster version 12.
    #[n(5)]
    ReplayAccess(#[n(0)] AccessDecision),
}

impl ChangeRecovery {
    pub(super) fn minimum_version(&self) -> u16 {
        match self {
            Self::ReplayAccess(_) => SAFE_DEFAULTS_FROM,
            Self::AddPredecessor(_) => LINEAGE_FROM,
            Self::Replay(record) => match &record.fact {
                RecoveryFact::Rotation(rotation, ..) if rotation.order.is_some() => LINEAGE_FROM,
                _ => RECOVERY_LOG_FROM,
            },
            Self::AddDestination(_) | Self::FinishReplay(_) | Self::Override => RECOVERY_LOG_FROM,
        }
    }
}

/// Stores when a formation was observed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordUptime {
    /// The proposer's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(2)]
    pub app_id: AppId,
    /// Replaces the stored record.
    #[n(3)]
    pub uptime: Uptime,
}
