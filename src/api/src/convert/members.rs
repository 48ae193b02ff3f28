//! Conversions for membership changes.

use peat_gateway_api_types::MembershipChangedView;
use peat_gateway_cluster::MembershipChanged;

/// Describes the result of a membership change.
pub(crate) fn membership_changed_view(changed: MembershipChanged) -> MembershipChangedView {
    MembershipChangedView { node_id: changed.node.to_string(), membership: changed.membership }
}
