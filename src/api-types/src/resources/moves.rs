//! The move of an organization to a new cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How far the move of an organization has come in this cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MoveState {
    /// The organization runs in this cluster.
    #[default]
    Running,
    /// It accepts no changes, and its sinks are stopping.
    Stopping,
    /// Its snapshot can be saved. The move can still be canceled.
    Stopped,
    /// It belongs to the target. The copy in this cluster can be deleted.
    HandedOver,
    /// This cluster is the target, and waits for the release code.
    Arrived,
    /// A state that a later release added.
    #[serde(other)]
    Unknown,
}

/// The move of an organization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MoveView {
    /// `running`, `stopping`, `stopped` or `handed_over`, and `arrived` in the target until it has the release code.
    /// Later releases may add states.
    #[schema(value_type = String)]
    pub state: MoveState,
    /// When the organization stopped accepting changes, in Unix ms.
    pub began_at: Option<u64>,
    /// The ID of the cluster that the organization leaves.
    pub source: Option<String>,
    /// The ID of the cluster that takes it over, once that is known.
    pub target: Option<String>,
    /// Shows that the target has this move's snapshot. The source needs it for the handover.
    pub receipt: Option<String>,
    /// Shows that the source has given the organization up. Only in the response to a handover.
    pub release_code: Option<String>,
    /// When access was last revoked in the source, in Unix ms. Before the handover, the target needs a snapshot from
    /// after that. Afterward, repeat the revocation on the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_at: Option<u64>,
}

/// The handover of an organization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct HandoverBody {
    /// The target's `receipt`.
    pub receipt: String,
    /// Confirms that the target of an earlier handover is permanently gone, and never ran the organization.
    #[serde(default)]
    pub replace: bool,
}

/// The acceptance of an organization that has arrived.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AcceptanceBody {
    /// The `release_code` from the source's response to the handover.
    pub release_code: String,
}
