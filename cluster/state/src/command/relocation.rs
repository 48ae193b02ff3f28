//! The commands that move an organization to another cluster. Since cluster version 9.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::OrgId;

/// Takes one step of a [`crate::record::Relocation`]. Repeating a step has no further effect.
///
/// Rejected with: `not_found`, `move_conflict`, `invalid_move_code`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct MoveOrganization {
    /// The organization.
    #[n(0)]
    pub org_id: OrgId,
    /// The step.
    #[n(1)]
    pub step: MoveStep,
}

impl MoveOrganization {
    /// Creates the command.
    pub fn new(org_id: OrgId, step: MoveStep) -> Self {
        Self { org_id, step }
    }
}

/// A step of a move.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum MoveStep {
    /// On the source: stops the organization.
    #[n(0)]
    Begin,
    /// On the source: resumes an organization that hasn't been handed over.
    #[n(1)]
    Cancel,
    /// On the source: permanently gives the organization to the cluster that issued the receipt.
    #[n(2)]
    HandOver {
        /// See [`crate::record::Relocation::receipt`].
        #[n(0)]
        receipt: String,
        /// Whether the operator has confirmed that the target of an earlier handover is gone.
        #[n(1)]
        replaces: bool,
    },
    /// On the target: starts the organization, given the [`crate::record::Relocation::release_code`].
    #[n(3)]
    Accept(#[n(0)] String),
}

/// Records that the leader no longer delivers a stopping organization's events. Ignored for any other move.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ConfirmStop {
    /// The proposer's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization.
    #[n(1)]
    pub org_id: OrgId,
    /// The move's [`crate::record::Relocation::index`].
    #[n(2)]
    pub index: u64,
}

impl ConfirmStop {
    /// Creates the command.
    pub fn new(fence: Fence, org_id: OrgId, index: u64) -> Self {
        Self { fence, org_id, index }
    }
}
