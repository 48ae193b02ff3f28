//! Conversions for encryption keys.

use peat_gateway_api_types::{KeysView, NodeKeysView, RewrapView};
use peat_gateway_control::keys::KeysStatus;

/// Describes the cluster's encryption keys.
pub(crate) fn keys_view(status: KeysStatus) -> KeysView {
    let nodes = status.nodes.into_iter().map(|(member, keys)| NodeKeysView {
        node_id: member.node_id.to_string(),
        name: member.name,
        keys,
    });
    KeysView {
        sealing: status.sealing,
        configured: status.configured,
        nodes: nodes.collect(),
        rewrap: status.rewrap.map(RewrapView::from),
        problems: status.problems,
    }
}
