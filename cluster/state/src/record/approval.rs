//! Two-person approval of dangerous actions.

use minicbor::{Decode, Encode};

use super::{HistoryRetention, Party};
use crate::ids::{AppId, MeshNodeId, ScopedId, SinkId};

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
    /// Deleting this formation with its documents and keys. Since cluster version 8.
    #[n(5)]
    DeleteFormation(#[n(0)] AppId),
    /// Deleting this sink with its cursor and dead letters. Since cluster version 8.
    #[n(6)]
    DeleteSink(#[n(0)] SinkId),
    /// Discarding dead letters of this sink. Since cluster version 8.
    #[n(7)]
    DiscardDeadLetters(#[n(0)] SinkId),
    /// Moving this sink's cursor past undelivered events. Since cluster version 8.
    #[n(8)]
    SkipEvents(#[n(0)] SinkId),
    /// The change to access or auditing that has exactly this description. The proposer derives the description
    /// from the change, so an approval can't be used for a different one. Since cluster version 8.
    #[n(9)]
    Change(#[n(0)] String),
}

impl GuardedAction {
    /// Returns the formation that the action is scoped to.
    pub fn formation(&self) -> Option<&AppId> {
        match self {
            Self::ExportCredentials(app_id)
            | Self::DeleteFormation(app_id)
            | Self::EjectNode { app_id, .. } => Some(app_id),
            Self::DeleteOrganization
            | Self::LiftRule
            | Self::LimitHistory(_)
            | Self::DeleteSink(_)
            | Self::DiscardDeadLetters(_)
            | Self::SkipEvents(_)
            | Self::Change(_) => None,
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
            Self::DeleteFormation(app) => write!(f, "deleting the formation {app}"),
            Self::DeleteSink(sink) => write!(f, "deleting the sink {sink}"),
            Self::DiscardDeadLetters(sink) => {
                write!(f, "discarding dead letters of the sink {sink}")
            }
            Self::SkipEvents(sink) => write!(f, "skipping undelivered events of the sink {sink}"),
            Self::Change(description) => write!(f, "the change `{description}`"),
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
    /// The requester's stable identity. `None` before cluster version 8.
    #[n(6)]
    pub requester: Option<Party>,
    /// The principal that denied the request, which then remains only so that its requester learns of that. Since version 12.
    #[n(7)]
    pub denied_by: Option<String>,
}

impl Approval {
    /// Returns when the approval expires if unused, in Unix ms.
    pub fn expires_at(&self) -> u64 {
        self.requested_at.saturating_add(APPROVAL_LIFE_MS)
    }

    /// Whether the request is pending or approved at a Unix time in ms.
    pub fn is_open_at(&self, now: u64) -> bool {
        self.denied_by.is_none() && now < self.expires_at()
    }
}
