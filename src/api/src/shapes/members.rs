//! The JSON of membership changes.

use peat_gateway_cluster::MembershipChanged;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of a membership change or a transfer of leadership.
#[derive(Serialize, ToSchema)]
pub(crate) struct MembershipChangedView {
    /// The id of the node that was added, promoted or removed; after a transfer, the leader's id.
    pub(crate) node_id: String,
    /// The membership's revision after the change, for the next change's `If-Match`.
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
    /// `host:port` of the new node's peer listener; the node runs there with `PEAT_BOOTSTRAP=wait`.
    pub(crate) peer_address: String,
    /// The node stays a learner until it is promoted by hand.
    #[serde(default)]
    pub(crate) learner_only: bool,
}

/// Options of a learner's promotion.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Promotion {
    /// Id of a member that the promoted node replaces. That member is removed in the same change.
    #[serde(default)]
    pub(crate) replaces: Option<String>,
}

/// Options of a member's removal.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Removal {
    /// Removes the member even if too few reachable voters remain. Needs `reason`.
    #[serde(default)]
    pub(crate) force: bool,
    /// Why the removal is forced, 1 to 256 bytes; stands in the audit log.
    #[serde(default)]
    pub(crate) reason: Option<String>,
}

/// The target of a transfer of leadership.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Transfer {
    /// The id of the voter that is to lead. Default: the voter whose log is closest to the
    /// leader's.
    #[serde(default)]
    pub(crate) to: Option<String>,
}

/// The existing members through which this node joins a cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JoinRequest {
    /// `host:port` of members' peer listeners, 1 to 16.
    pub(crate) addresses: Vec<String>,
}
