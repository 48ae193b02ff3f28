//! Commands about the links to devices.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::record::LinkReport;

/// Stores the leader's measurements. Those of devices without a [`crate::record::Peer`] are ignored. Rejected with:
/// `formation_not_found`, `too_many_peers`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReportLinks {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(2)]
    pub app_id: AppId,
    /// At most [`super::PEERS_PER_COMMAND_MAX`] devices, each with its report.
    #[n(3)]
    pub reports: Vec<(PublicKey, LinkReport)>,
}

impl ReportLinks {
    /// Creates the command.
    pub fn new(
        fence: Fence,
        formation: (OrgId, AppId),
        reports: Vec<(PublicKey, LinkReport)>,
    ) -> Self {
        let (org_id, app_id) = formation;
        Self { fence, org_id, app_id, reports }
    }
}

/// A client request about the link to one device, or to all of a formation's. Rejected with: `formation_not_found`,
/// `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangeLinks {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// `None` selects all devices.
    #[n(2)]
    pub device: Option<PublicKey>,
    /// What to do.
    #[n(3)]
    pub change: LinkChange,
    /// See [`super::ChangePresence::derived_names`].
    #[n(4)]
    pub derived_names: Option<Vec<MeshNodeId>>,
}

impl ChangeLinks {
    /// Creates the command.
    pub fn new(formation: (OrgId, AppId), device: Option<PublicKey>, change: LinkChange) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, device, change, derived_names: None }
    }
}

/// The action of a [`ChangeLinks`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum LinkChange {
    /// Sets or removes the budget, in bytes per hour.
    #[n(0)]
    SetBudget(#[n(0)] Option<u64>),
    /// Requests a check of all documents.
    #[n(1)]
    Check,
    /// Stops counting the documents that are outstanding on disconnected devices.
    #[n(2)]
    Dismiss,
}
