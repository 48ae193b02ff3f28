//! A second person's consent to a dangerous act.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, MeshNodeId, ScopedId};

/// How long after its request an approval can be given and used, in ms.
pub const APPROVAL_LIFE_MS: u64 = 24 * 3_600_000;
/// Most open approvals of one organisation; a further request is refused.
pub const APPROVALS_MAX: usize = 100;

/// An act that takes two people where the organisation has chosen so.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum GuardedAct {
    /// Deleting the organisation.
    #[n(0)]
    DeleteOrganization,
    /// Showing what admits a node to this formation's mesh.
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
    /// Switching the two-person rule off.
    #[n(3)]
    LiftRule,
}

impl GuardedAct {
    /// Returns the formation that the act is limited to.
    pub fn formation(&self) -> Option<&AppId> {
        match self {
            Self::ExportCredentials(app_id) | Self::EjectNode { app_id, .. } => Some(app_id),
            Self::DeleteOrganization | Self::LiftRule => None,
        }
    }
}

impl std::fmt::Display for GuardedAct {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::DeleteOrganization => f.write_str("deleting the organization"),
            Self::ExportCredentials(app) => write!(f, "showing the mesh credentials of {app}"),
            Self::EjectNode { app_id, node_id } => write!(f, "ejecting {node_id} from {app_id}"),
            Self::LiftRule => f.write_str("switching the two-person rule off"),
        }
    }
}

/// A request for consent. Once approved, the requester may do the act one time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// The approval's id, with its organisation.
    #[n(0)]
    pub id: ScopedId,
    /// What the requester wants to do.
    #[n(1)]
    pub act: GuardedAct,
    /// Why, in the requester's words.
    #[n(2)]
    pub reason: String,
    /// The principal that may do the act.
    #[n(3)]
    pub requested_by: String,
    /// Unix time of the request, in ms.
    #[n(4)]
    pub requested_at: u64,
    /// The principal that consented; `None` while the request waits.
    #[n(5)]
    pub approved_by: Option<String>,
}

impl Approval {
    /// Returns when the approval ends unused, in Unix ms.
    pub fn expires_at(&self) -> u64 {
        self.requested_at.saturating_add(APPROVAL_LIFE_MS)
    }
}
