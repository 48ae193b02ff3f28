//! A snapshot's header: the cluster and the position that its rows belong to.

use peat_gateway_proto::stored as proto;
use peat_gateway_state::codec;

use super::format::FORMAT;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::view::{Position, View, cluster_version};
use crate::wire::stored::{
    log_id_from_stored, log_id_to_stored, stored_membership_from_stored,
    stored_membership_to_stored,
};

/// Builds the snapshot header for a view, without the row count.
pub(super) fn header_of(core: &Core, view: &View) -> Result<proto::SnapshotHeader, StoreError> {
    let position = view.position();
    let cluster_id = core.identity().cluster_id.map_or(Vec::new(), |id| id.to_vec());
    Ok(proto::SnapshotHeader {
        format: FORMAT,
        cluster_id: cluster_id.into(),
        last_applied: position.applied.as_ref().map(log_id_to_stored),
        membership: Some(stored_membership_to_stored(&position.membership)),
        state_hash: codec::encode(&position.hash).into(),
        rows: 0,
        cluster_version: cluster_version(view)?.into(),
    })
}

/// Returns the position that a snapshot has once it is installed as `generation`.
pub(super) fn position_of(
    header: &proto::SnapshotHeader,
    generation: u64,
) -> Result<Position, StoreError> {
    let membership = stored_membership_from_stored(header.membership.clone().unwrap_or_default());
    Ok(Position {
        applied: header.last_applied.as_ref().map(log_id_from_stored),
        membership: membership.map_err(StoreError::decode("snapshot membership"))?,
        hash: codec::decode_exact(&header.state_hash)
            .map_err(StoreError::decode("snapshot state hash"))?,
        generation,
    })
}
