//! API types for membership changes.

use peat_gateway_cluster::MembershipChanged;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of a membership change or a leadership transfer.
#[derive(Serialize, ToSchema)]
pub(crate) struct MembershipChangedView {
    /// The ID of the node that was added, promoted or removed; after a transfer, the leader's ID.
    pub(crate) node_id: String,
    /// The membership revision after the change, for use in the next change's `If-Match`.
    pub(crate) membership: u64,
}

impl From<MembershipChanged> for MembershipChangedView {
    fn from(changed: MembershipChanged) -> Self {
        Self { node_id: changed.node.to_string(), membership: changed.membership }
    }
}

/// A node to add to the cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewMember {
    /// The `host:port` of the new node's peer listener. The node must be running with `PEAT_BOOTSTRAP=wait`.
    pub(crate) peer_address: String,
    /// Keeps the node as a learner until it is promoted manually.
    #[serde(default)]
    pub(crate) learner_only: bool,
}

/// Options for promoting a learner.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Promotion {
    /// ID of a member that the promoted node replaces. That member is removed in the same change.
    #[serde(default)]
    pub(crate) replaces: Option<String>,
}

/// Options for removing a member.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Removal {
    /// Removes the member even if too few reachable voters would remain. Requires `reason`.
    #[serde(default)]
    pub(crate) force: bool,
    /// Why the removal is forced, 1 to 256 bytes; recorded in the audit log.
    #[serde(default)]
    pub(crate) reason: Option<String>,
}

/// The target of a leadership transfer.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Transfer {
    /// The ID of the voter to transfer leadership to. Default: the voter whose log is closest to the
    /// leader's.
    #[serde(default)]
    pub(crate) to: Option<String>,
}

/// The existing members through which this node joins a cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JoinRequest {
    /// The peer listener addresses of 1 to 16 members, as `host:port`.
    pub(crate) addresses: Vec<String>,
}
