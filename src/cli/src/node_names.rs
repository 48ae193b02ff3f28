//! Resolves the names of cluster members.

use peat_gateway_api_types::{ClusterView, NodeView};
use peat_gateway_client::requests;

use crate::fields::field;
use crate::{Context, Exit, Failure};

/// Resolves a node name or ID to the ID.
pub(super) async fn node_id(context: &Context, name: &str) -> Result<String, Failure> {
    if name.len() == 16 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(name.to_ascii_lowercase());
    }
    let cluster = context.client.send(requests::get_cluster()).await?.into_json();
    let ids: Vec<String> = (field!(ClusterView: nodes).items(&cluster).iter())
        .filter(|node| field!(NodeView: name).decode(node).as_deref() == Some(name))
        .filter_map(|node| field!(NodeView: node_id).decode(node))
        .collect();
    match ids.as_slice() {
        [id] => Ok(id.clone()),
        [] => Err(Failure::new(
            Exit::NotFound,
            format!("no member is named {name:?}; see `peat-gateway cluster status`"),
        )),
        several => Err(Failure::new(
            Exit::Rejected,
            format!(
                "several members are named {name:?}; specify one by ID: {}",
                several.join(", ")
            ),
        )),
    }
}
