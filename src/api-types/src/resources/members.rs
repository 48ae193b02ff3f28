//! API types for membership changes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;

/// The result of a membership change or a leadership transfer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MembershipChangedView {
    /// The ID of the node that was added, promoted or removed; after a transfer, the leader's ID.
    pub node_id: String,
    /// The membership revision after the change, for use in the next change's `If-Match`.
    pub membership: u64,
}

/// A node to add to the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    /// The `host:port` of the new node's peer listener. The node must be running with `PEAT_BOOTSTRAP=wait`.
    pub peer_address: String,
    /// Keeps the node as a learner until it is promoted manually.
    #[serde(default, skip_serializing_if = "is_default")]
    pub learner_only: bool,
}

/// Options for promoting a learner.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Promotion {
    /// ID of a member that the promoted node replaces. That member is removed in the same change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// Options for removing a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Removal {
    /// Removes the member even if too few reachable voters would remain. Requires `reason`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub force: bool,
    /// Why the removal is forced, 1 to 256 bytes; recorded in the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The target of a leadership transfer.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    /// The ID of the voter to transfer leadership to. Default: the voter whose log is closest to the
    /// leader's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The existing members through which this node joins a cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinRequest {
    /// The peer listener addresses of 1 to 16 members, as `host:port`.
    pub addresses: Vec<String>,
}
