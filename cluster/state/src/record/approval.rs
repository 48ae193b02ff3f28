//! Two-person approval of dangerous actions.

use minicbor::{Decode, Encode};

use super::HistoryRetention;
use crate::ids::{AppId, MeshNodeId, ScopedId};

/// How long an approval can be granted and used after it is requested, in ms.
pub const APPROVAL_LIFE_MS: u64 = 24 * 3_600_000;
/// Maximum number of open approvals per organization. Further requests are rejected.
pub const APPROVALS_MAX: usize = 100;

/// An action that requires two people if the organization has enabled the two-person rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum GuardedAction {
    /// Deleting the organization.
    #[n(0)]
    DeleteOrganization,
    /// Exporting the credentials that admit a node to this formation's mesh.
    #[n(1)]
    ExportCredentials(#[n(0)] AppId),
    /// Revoking a mesh node's certificate with all certificates that the node has signed.
    #[n(2)]
    EjectNode {
        /// The formation of the mesh node.
        #[n(0)]
        app_id: AppId,
        /// The mesh node to eject.
        #[n(1)]
        node_id: MeshNodeId,
    },
    /// Disabling the two-person rule.
    #[n(3)]
    LiftRule,
    /// Setting a history retention that is stricter than the current one. Since cluster version 8.
    #[n(4)]
    LimitHistory(#[n(0)] HistoryRetention),
}

impl GuardedAction {
    /// Returns the formation that the action is scoped to.
    pub fn formation(&self) -> Option<&AppId> {
        match self {
            Self::ExportCredentials(app_id) | Self::EjectNode { app_id, .. } => Some(app_id),
            Self::DeleteOrganization | Self::LiftRule | Self::LimitHistory(_) => None,
        }
    }
}

// This text is stored in audit entries, so changing it requires a new cluster version.
impl std::fmt::Display for GuardedAction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::DeleteOrganization => f.write_str("deleting the organization"),
            Self::ExportCredentials(app) => write!(f, "showing the mesh credentials of {app}"),
            Self::EjectNode { app_id, node_id } => write!(f, "ejecting {node_id} from {app_id}"),
            Self::LiftRule => f.write_str("switching the two-person rule off"),
            Self::LimitHistory(retention) => write!(f, "limiting document history to {retention}"),
        }
    }
}

/// An approval request. Once it is approved, the requester may perform the action once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// The approval's ID, with its organization.
    #[n(0)]
    pub id: ScopedId,
    /// The action to approve.
    #[n(1)]
    pub act: GuardedAction,
    /// The requester's justification.
    #[n(2)]
    pub reason: String,
    /// The principal that may perform the action.
    #[n(3)]
    pub requested_by: String,
    /// Unix time of the request, in ms.
    #[n(4)]
    pub requested_at: u64,
    /// The principal that approved; `None` while the request is pending.
    #[n(5)]
    pub approved_by: Option<String>,
}

impl Approval {
    /// Returns when the approval expires if unused, in Unix ms.
    pub fn expires_at(&self) -> u64 {
        self.requested_at.saturating_add(APPROVAL_LIFE_MS)
    }
}
