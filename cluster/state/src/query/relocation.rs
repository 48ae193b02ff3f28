//! Reads of organizations that move between clusters.

use std::collections::BTreeSet;

use super::{record, records};
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::record::{Relocation, RelocationPhase, Successor};
use crate::space::{ReadError, Reader, Space};

/// Returns an organization's move. The record of a handover outlives the organization.
pub fn relocation(reader: &dyn Reader, org: &OrgId) -> Result<Option<Relocation>, ReadError> {
    record(reader, Space::Cluster, &OwnedRow::Relocation.key(Some(org)))
}

/// Returns the moves of all organizations.
pub fn relocations(reader: &dyn Reader) -> Result<Vec<Relocation>, ReadError> {
    records(reader, Space::Cluster, &OwnedRow::Relocation.range(), usize::MAX)
}

/// Returns the organizations for which the leader must do nothing that is visible outside the cluster.
pub fn moving_organizations(reader: &dyn Reader) -> Result<BTreeSet<OrgId>, ReadError> {
    Ok(relocations(reader)?.into_iter().map(|one| one.org_id).collect())
}

/// Whether another cluster may continue an organization's audit chain, so that an entry here would fork it.
pub fn is_chain_closed(reader: &dyn Reader, org: &OrgId) -> Result<bool, ReadError> {
    Ok(relocation(reader, org)?.is_some_and(|one| one.phase != RelocationPhase::Stopping))
}

/// Returns the clusters that an organization has moved to, oldest first.
pub fn successors(reader: &dyn Reader, org: &OrgId) -> Result<Vec<Successor>, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::Successors.key(Some(org)))?.unwrap_or_default())
}

/// Returns the ID by which the destinations of an organization's sinks know a cluster.
pub fn known_as(
    reader: &dyn Reader,
    org: &OrgId,
    cluster_id: [u8; 16],
) -> Result<[u8; 16], ReadError> {
    let successor = successors(reader, org)?.into_iter().find(|one| one.cluster_id == cluster_id);
    Ok(successor.map_or(cluster_id, |one| one.known_as))
}
