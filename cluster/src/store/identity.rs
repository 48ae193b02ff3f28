//! The IDs of the node and the cluster that a data directory belongs to.

use peat_gateway_proto::stored as proto;
use prost::Message;

use super::error::StoreError;

/// The format of the stored identity.
const IDENTITY_FORMAT: u32 = 1;

/// The node and the cluster that a data directory belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeIdentity {
    /// Randomly generated once. Never 0, and never reused for another directory.
    pub node_id: u64,
    /// `None` until the node belongs to a cluster.
    pub cluster_id: Option<[u8; 16]>,
}

impl NodeIdentity {
    pub(super) fn to_stored(self) -> proto::NodeIdentity {
        proto::NodeIdentity {
            format: IDENTITY_FORMAT,
            node_id: self.node_id,
            cluster_id: self.cluster_id.map_or(Vec::new(), |id| id.to_vec()).into(),
        }
    }

    pub(super) fn from_stored(bytes: &[u8]) -> Result<Self, StoreError> {
        let invalid =
            |reason: &str| StoreError::Decode { what: "identity", reason: reason.to_owned() };
        let stored = proto::NodeIdentity::decode(bytes).map_err(StoreError::decode("identity"))?;
        if stored.node_id == 0 || stored.format != IDENTITY_FORMAT {
            return Err(invalid("it has no node ID or an unsupported format"));
        }
        let cluster_id = match stored.cluster_id.len() {
            0 => None,
            16 => stored.cluster_id[..].try_into().ok(),
            _ => return Err(invalid("its cluster ID is not 16 bytes long")),
        };
        Ok(Self { node_id: stored.node_id, cluster_id })
    }
}
