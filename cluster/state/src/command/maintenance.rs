//! The commands that continue a large deletion, and that record and resolve a jump of the clock. Since cluster version 10.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::OrgId;

/// Does the next step of an organization's oldest unfinished deletion, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ContinueDeletion {
    /// The proposer's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that was deleted, or whose formation was.
    #[n(1)]
    pub org_id: OrgId,
}

/// Records or resolves a jump of the cluster's clock. Rejected with: `clock_conflict`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeClock {
    /// Puts deletions by age on hold. The leader proposes this before its first timestamp after the jump.
    #[n(0)]
    RecordJump(#[n(0)] ClockJump),
    /// The new time is right: ends the hold.
    #[n(1)]
    Confirm,
    /// The new time was wrong: sets the clock back to the leader's, and ends the hold.
    #[n(2)]
    Reset,
    /// Sets the clock back even if no jump explains why it is ahead, and revives no credential. Since cluster version 11.
    #[n(3)]
    ForceReset,
}

/// An advance of the clock that no elapsed time explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClockJump {
    /// The last time that is known to be right, in Unix ms.
    #[n(0)]
    pub from: u64,
    /// The first time after the jump, in Unix ms.
    #[n(1)]
    pub to: u64,
}

impl ClockJump {
    /// The largest difference between two clocks that isn't a jump, in ms.
    pub const TOLERANCE_MS: u64 = 10 * 60_000;
}
