//! Reads of formations and their known mesh nodes.

use super::{record, records, scan_records};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys;
use crate::record::{
    Formation, FormationStatus, LinkReport, LinkSettings, MeshIdOwner, Peer, SealedSecret,
};
use crate::space::{ReadError, Reader, Space};

/// Returns a formation.
pub fn formation(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Option<Formation>, ReadError> {
    record(reader, Space::Formation, &keys::formation(org, app))
}

/// Returns at most `limit` formations of an organization, ordered by ID, starting after `after`.
pub fn formations(
    reader: &dyn Reader,
    org: &OrgId,
    after: Option<&AppId>,
    limit: usize,
) -> Result<Vec<Formation>, ReadError> {
    let mut range = keys::organization_range(org);
    if let Some(last) = after {
        range = keys::after(range, &keys::formation(org, last));
    }
    records(reader, Space::Formation, &range, limit)
}

/// Returns the formations that the leader observes: the active ones of all organizations that aren't moving.
pub fn active_formations(reader: &dyn Reader) -> Result<Vec<Formation>, ReadError> {
    let mut active = Vec::new();
    let moving = super::moving_organizations(reader)?;
    let range = keys::full_range();
    scan_records(reader, Space::Formation, &range, false, &mut |_, formation: Formation| {
        if formation.status == FormationStatus::Active && !moving.contains(&formation.org_id) {
            active.push(formation);
        }
        true
    })?;
    Ok(active)
}

/// Returns all formations in the order in which an upgrade from version 4 assigns their slots.
///
/// At version 4, one active formation has the configured port, which becomes the port of the first slot. The state
/// doesn't record which one, so this is the oldest that has had a device, or else the oldest.
pub(crate) fn formations_in_slot_order(
    reader: &dyn Reader,
) -> Result<Vec<(OrgId, AppId)>, ReadError> {
    let mut ranked = Vec::new();
    for one in records::<Formation>(reader, Space::Formation, &keys::full_range(), usize::MAX)? {
        let range = keys::peer_range(&one.org_id, &one.app_id);
        let is_unused = records::<Peer>(reader, Space::Peer, &range, 1)?.is_empty();
        let rank = (one.status != FormationStatus::Active, is_unused, one.created_at);
        ranked.push((rank, (one.org_id, one.app_id)));
    }
    ranked.sort_unstable();
    Ok(ranked.into_iter().map(|(_, id)| id).collect())
}

/// Returns a formation's encrypted genesis.
pub fn genesis(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::Genesis, &keys::formation(org, app))
}

/// Returns the gateway's encrypted private key on the shared port, if a formation has ever used that port.
pub fn shared_port_key(reader: &dyn Reader) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::SharedPortKey, &keys::shared_port_key())
}

/// Returns the formation that owns a mesh ID.
pub fn mesh_id_owner(reader: &dyn Reader, mesh_id: &str) -> Result<Option<MeshIdOwner>, ReadError> {
    record(reader, Space::MeshId, &keys::mesh_id(mesh_id))
}

/// Returns one mesh node of a formation.
pub fn peer(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    peer_id: &str,
) -> Result<Option<Peer>, ReadError> {
    record(reader, Space::Peer, &keys::peer(org, app, peer_id))
}

/// Returns the mesh nodes of a formation by ID.
pub fn peers(reader: &dyn Reader, org: &OrgId, app: &AppId) -> Result<Vec<Peer>, ReadError> {
    records(reader, Space::Peer, &keys::peer_range(org, app), usize::MAX)
}

/// Returns the measurements of the links to a device, which are empty before its first report.
pub fn link_report(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
) -> Result<LinkReport, ReadError> {
    Ok(record(reader, Space::Peer, &keys::link_report(org, app, device))?.unwrap_or_default())
}

/// Returns the settings of a formation's links.
pub fn link_settings(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<LinkSettings, ReadError> {
    Ok(record(reader, Space::Peer, &keys::link_settings(org, app))?.unwrap_or_default())
}
